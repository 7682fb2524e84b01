//! The data plane on every node: receives invocations and forwards them to replicas.
//!
//! ```text
//!                  ┌──────────── Gateway of the node that was asked ─────────────┐
//! client ─► invoke() ─► route table ─► the less busy of two ready replicas ──┬── here: the replica's own address
//!                                                                            └── there: one mutual-TLS hop
//!                                                                                  │
//!                  ┌──────────── Gateway of that node ───────────┐                 │
//!                  replica ◄── its own address ◄── invoke_hop() ◄──────────────────┘
//! ```
//!
//! Calls involve neither Raft nor the leader. The route table is in memory, and the agent replaces it when the leader
//! sends a new one. Bodies stream in both directions with back-pressure, and are never fully buffered, logged or
//! written to disk.
//!
//! The `ordinary` module parses typical requests and hyper parses the rest; both then take the same path. `choose`
//! selects a replica, and `retry` decides what happens after a failure. `policy` has the decisions about calls that
//! are nested, abandoned or waiting for a load.
//!
//! The `node` crate owns the listeners, `cluster` decides which replicas exist, and `agent` starts them.

#![cfg_attr(not(test), warn(missing_docs))]

mod accept;
mod attempts;
mod body;
mod caller;
mod config;
mod connections;
mod controllers;
mod count;
mod delay;
mod gateway;
mod headers;
mod job_times;
mod jobs;
mod path;
pub mod policy;
mod request;
mod responses;
mod route;
mod runs;
mod send;
mod table;
mod this_node;
mod timeline;
mod wake;

pub use accept::{
    confine::confine_data,
    ordinary::{Admission, IDLE_TIMEOUT},
    private_errors::hidden_error,
    protection::{Admitted, Recognise},
    threads::Threads,
};
pub use body::{
    Body,
    drained_body::DrainedBody,
    request_body::{RequestBody, Source as RequestSource},
};
pub use caller::{Caller, FromFunction, FromOutside, OverHttps};
pub use config::GatewayConfig;
pub use count::{
    activity::Activity, counters::Demand, last_error::describe_failure, nested_call::NestedCall,
};
pub use delay::Delay;
pub use gateway::Gateway;
pub use headers::{is_cron_connector, remove_forwarded, remove_hop_by_hop};
pub use jobs::{ItemResponse, JobCalls, NoResponse};
pub use path::HOP_PREFIX;
pub use responses::{
    CRON_CONNECTOR_NOTICE, denial_response, line_response, message_response, refuse_bad_host, text_response,
};
pub use runs::RunCall;
pub use timeline::{HelperStep, Step};
pub use wake::{holding::Hold, waiting::STATUS_SUFFIX};
