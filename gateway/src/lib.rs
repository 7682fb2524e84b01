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

mod abandoned;
mod activity;
mod arrival;
mod backlog;
mod body;
mod choose;
mod counters;
mod delay;
mod deliver;
mod double_buffer;
mod drained_body;
mod gateway;
mod headers;
mod holding;
mod hop;
mod invoke;
mod jobs;
mod journey;
mod last_error;
mod limiter;
mod loading;
mod local;
mod metrics;
mod nested;
mod ordinary;
mod path;
pub mod policy;
mod pool;
mod private_errors;
mod protection;
mod remote;
mod request;
mod request_body;
mod responses;
mod retry;
mod runs;
mod sandbox;
mod table;
mod threads;
mod timeline;
mod tunnel;
mod waiting;

pub use activity::Activity;
pub use body::Body;
pub use counters::Demand;
pub use delay::Delay;
pub use drained_body::DrainedBody;
pub use gateway::{Gateway, GatewayConfig};
pub use headers::{
    Caller, FromFunction, FromOutside, OverHttps, is_cron_connector, remove_forwarded, remove_hop_by_hop,
};
pub use holding::Hold;
pub use jobs::{ItemResponse, JobCalls, NoResponse};
pub use nested::NestedCall;
pub use ordinary::{Admission, IDLE_TIMEOUT};
pub use path::HOP_PREFIX;
pub use protection::{Admitted, Recognise, denial_response};
pub use request_body::{RequestBody, Source as RequestSource};
pub use responses::{CRON_CONNECTOR_NOTICE, line_response, message_response, refuse_bad_host, text_response};
pub use runs::RunCall;
pub use sandbox::sandbox_data;
pub use threads::Threads;
pub use timeline::{HelperStep, Step};
pub use waiting::STATUS_SUFFIX;
