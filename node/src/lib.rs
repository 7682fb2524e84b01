//! One node: a process (or a part of one, in tests) that composes agent, gateway and, where the bramble wants one,
//! controller and portal.
//!
//! ```text
//! people ──► http     ──┬─ /function/… ──► gateway
//!                       ├─ /kv/… ────────► the leading controller, for functions on this node (kv)
//!                       └─ the rest ─────► controller's router, here or passed on (pass_on)
//! nodes  ──► node port ─┬─ /v1/invoke/… ─► gateway
//!                       ├─ /v1/http/… ───► controller's router
//!                       ├─ /v1/images/… ─► agent, else controller
//!                       ├─ /v1/update ───► agent
//!                       └─ /v1/sync, /v1/raft/… ─► controller
//! ```
//!
//! A node is given its network, engine and directory ([`NodeConfig`]), and has tokio's clock: whole brambles run in one
//! process on a clock of their own (`tests/src/in_process.rs`).
//!
//! Crash-only: killing it never stops a container, and starting again is the one way to recover.

#![cfg_attr(not(test), warn(missing_docs))]

pub mod card;
mod config;
mod control;
mod http;
mod lifecycle;
mod machine;
mod membership;
pub mod traces;

pub use cluster::nodes::autopilot::fitting as fitting_controllers;
pub use config::{NodeConfig, VirtualBoard};
pub use controller::Plugs;
pub use lifecycle::{End, run};
pub use traces::clear;
pub use transport::Network;
