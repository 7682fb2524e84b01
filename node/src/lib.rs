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

mod alone;
mod ask;
mod caller;
mod candidate;
pub mod card;
#[cfg(test)]
mod card_files;
mod card_password;
mod client_stream;
mod config;
mod connections;
mod discovery;
mod home;
mod http;
mod https;
mod identity_copy;
mod join_handler;
mod kv;
mod lights;
mod listener;
mod meanwhile;
mod meetings;
mod member;
mod member_keeper;
mod metrics;
mod node;
mod node_port;
mod outside;
mod pass_on;
mod power;
mod presence;
mod raft_peers;
mod running;
mod search;
mod service;
mod store;
pub mod traces;
mod trouble;

pub use cluster::nodes::autopilot::fitting as fitting_controllers;
pub use config::{NodeConfig, VirtualBoard};
pub use controller::Plugs;
pub use node::{End, clear, run};
pub use transport::Network;
