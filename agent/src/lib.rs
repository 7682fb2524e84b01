//! The part of every node that reports, runs replicas and follows the leader's orders.
//!
//! ```text
//!                      ┌────────────── one node ──────────────────────────────────────────┐
//!   leader ◄── sync ──►│ replicas (what was ordered, shown, remembered) ──► plan ──► steps │
//!                      │     ▲ observe        ▲ answered                               │   │
//!                      │   engine.list      prober                      engine.run ◄───┘   │
//!                      │  (docker | process | fake)                                        │
//!                      └── routes and own replicas' addresses ──► gateway ─────────────────┘
//! ```
//!
//! Steps are decided without effects ([`plan`], [`replicas`]); the [`engine`]s and the reconciler carry them out
//! without choices of their own. Nothing is written to disk while it runs: containers carry labels, and the leader
//! knows the rest.
//!
//! [`images`] copies images from node to node, [`mod@logs`] reads the replicas' output, and [`secrets`] and [`sources`] give
//! replicas their secrets and their source code.
//!
//! [`updates`] brings other versions of this program, and chooses which one runs.
//!
//! The node's [`light`] shows the leader's signals, and those that only this node can know.
//!
//! [`mod@sticks`] brings backups to USB sticks, and finds updates on them.
//!
//! [`discovery`] finds other nodes on the network, before and after this one is part of a bramble.
//!
//! May touch: its engine, the replicas' health paths, the leader through `transport`, the node's gateway,
//! multicast DNS.
//!
//! Not here: placing replicas (the `cluster` crate), carrying invocations (`gateway`), detecting the board
//! (`hardware`).

#![cfg_attr(not(test), warn(missing_docs))]

mod agent;
pub mod backup;
mod config;
pub mod discovery;
pub mod engine;
pub mod files;
pub mod images;
mod leader;
pub mod machine;
mod publish;
pub mod replicas;
pub mod updates;

pub use agent::{Agent, AgentError, LeaveHandle};
pub use config::{AgentConfig, EngineConfig, VirtualBoard};
pub use discovery::{interfaces::OwnAddress, rejected_peers::RejectedPeers};
pub use leader::channels::LeaderNotice;
pub use leader::counts::Counts;
pub use leader::heartbeat::Heartbeat;
pub use leader::members::{BeforeStart, Members, OwnController, SavedMembers};
pub use machine::light::{NodeLight, Stage};
pub use machine::screen_message::ScreenMessage;
pub use replicas::Replicas;
pub use replicas::callers::Callers;
