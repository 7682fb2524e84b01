//! The agent runs on every node. It starts and stops replicas as the leader orders, and reports their state.
//!
//! ```text
//! leader ◄─► sync ── orders ──► replicas ──► plan ──► engine (docker, process or fake)
//!             │ ▲                │    ▲                 │
//!             │ └─── report ─────┤    └─ listings, probes ┘
//!             └─── routes ──► gateway ◄── replica addresses
//! ```
//!
//! | Module | Purpose |
//! | --- | --- |
//! | `leader` | syncs with the leader, and tracks the bramble's members |
//! | [`replicas`] | plans steps without I/O; executes them, and probes replicas |
//! | [`logs`] | keeps and serves the end of each function's log |
//! | [`runs`] | hosts console runs |
//! | [`apps`] | runs apps, moves their volumes and forwards their ports |
//! | [`engine`] | runs replicas as containers or processes |
//! | [`images`] | copies images between nodes, and removes unused ones |
//! | [`files`] | provides replicas with secrets and source code |
//! | [`machine`] | monitors the Pi, and drives its status light and screen |
//! | [`doctor`] | runs the self-test |
//! | [`discovery`] | finds other nodes on the network |
//! | [`updates`] | installs new versions, and selects the one to run |
//! | [`backup`] | saves backups to USB sticks, and finds updates on them |
//! | `migrate` | converts files on the card to today's shape |
//!
//! [`Agent`] connects these tasks with channels. Each channel that carries state has a single writer.
//!
//! The agent stores no records of its replicas: containers carry labels, and the leader knows the rest. It writes only
//! updates, backups, apps' volumes, the measured speed of the SD card and, at a planned stop, the invocation totals.
//!
//! Replicas are placed by the `cluster` crate, calls are forwarded by `gateway`, and boards are detected by `hardware`.

#![cfg_attr(not(test), warn(missing_docs))]

mod agent;
pub mod apps;
pub mod backup;
mod bounded;
mod config;
pub mod discovery;
pub mod doctor;
pub mod engine;
pub mod files;
mod folders;
pub mod images;
mod leader;
pub mod logs;
pub mod machine;
pub mod memory;
mod migrate;
mod polling;
mod publish;
pub mod replicas;
pub mod runs;
pub mod updates;

pub use agent::{Agent, AgentError, LeaveHandle};
pub use config::{AgentConfig, EngineConfig, VirtualBoard};
pub use discovery::{interfaces::OwnAddress, rejected_peers::RejectedPeers};
pub use leader::channels::{LeaderNotice, NameStatus};
pub use leader::counts::Counts;
pub use leader::heartbeat::Heartbeat;
pub use leader::members::{Members, OwnController, SavedCluster, SavedMembers};
pub use machine::clock::MachineClock;
pub use machine::light::{NodeLight, Stage};
pub use machine::screen_message::ScreenMessage;
pub use replicas::Replicas;
pub use replicas::callers::Callers;
