//! A node combines an agent, a gateway and, if the bramble chooses it, a controller with the portal.
//!
//! ```text
//! users ──► http ──────┬─ an app's name ───────► agent, and on to the app
//!                      ├─ /function/… ─────────► gateway
//!                      ├─ /kv/… ───────────────► leader, on behalf of local functions
//!                      └─ everything else ─────► controller, local or remote
//! nodes ──► node port ─┬─ /v1/invoke/… ────────► gateway
//!                      ├─ /v1/http/… ──────────► controller's router
//!                      ├─ /v1/images/… ────────► agent, or else controller
//!                      ├─ /v1/update ──────────► agent
//!                      ├─ /v1/self-test ───────► agent
//!                      └─ /v1/sync, /v1/raft/… ► controller
//! ```
//!
//! | Module | Purpose |
//! | --- | --- |
//! | `lifecycle` | assembles and runs the node; start reading here |
//! | `membership` | finds, joins and leaves brambles |
//! | `names` | publishes the `.local` names of the bramble and its apps |
//! | `control` | starts and stops the local controller |
//! | `http` | listeners, limits, routing and HTTPS |
//! | [`doctor`] | runs the self-test without a running node |
//! | [`card`] | settings and state on the SD card |
//! | `machine` | status lights, shutdown and systemd |
//! | [`traces`] | cleanup outside the node's directory |
//!
//! A node receives its network, engine and directory through [`NodeConfig`] and uses Tokio's clock, so tests can run
//! whole brambles in one process with simulated time.
//!
//! The design is crash-only: killing a node never stops a container, and restarting is the only recovery procedure.

#![cfg_attr(not(test), warn(missing_docs))]

pub mod card;
mod config;
mod control;
pub mod doctor;
mod http;
mod jobs;
mod lifecycle;
mod machine;
mod membership;
mod names;
pub mod traces;

pub use cluster::nodes::autopilot::controller_count_for as fitting_controllers;
pub use config::{NodeConfig, VirtualBoard};
pub use controller::Plugs;
pub use lifecycle::{ExitReason, run};
pub use traces::clear;
pub use transport::Network;
