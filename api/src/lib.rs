//! The types shared by both sides of every protocol.
//!
//! | Area | Modules |
//! | --- | --- |
//! | Basics | [`ids`], [`units`], [`mod@message`], [`words`], [`suggest`] |
//! | HTTP API | [`openfaas`], [`v1`], [`fit`], [`store`], [`portal`], [`gateway`], [`https`], [`logs`] |
//! | Functions | [`spec`], [`source`], [`packages`], [`images`], [`builds`], [`secrets`], [`devices`], [`schedule`], [`topic`] |
//! | Projects | [`stack`], [`templates`], [`tasks`] |
//! | Apps | [`apps`] |
//! | Namespaces | [`namespaces`], [`shares`], [`protection`] |
//! | Nodes | [`node`], [`sensors`], [`light`], [`power`], [`settings`], [`doctor`] |
//! | Between nodes | [`join`], [`sync`], [`totals`], [`history`], [`updates`], [`backup`], [`clock`] |
//! | Encodings | [`versioned`], [`checksum`], [`any_case`], [`yaml`], [`written`] |
//!
//! This crate has no I/O, clock or randomness, so that every other crate can depend on it. Decisions belong in the
//! `cluster` crate.

#![cfg_attr(not(test), warn(missing_docs))]

// First, because the others use its macros.
#[macro_use]
pub mod encoding;

pub mod access;
pub mod apps;
pub mod backup;
pub mod clocks;
pub mod doctor;
pub mod functions;
pub mod gateway;
pub mod history;
pub mod ids;
pub mod jobs;
pub mod leader;
pub mod lessons;
pub mod message;
pub mod names;
pub mod nodes;
pub mod packages;
pub mod problems;
pub mod protection;
pub mod queue;
pub mod runs;
pub mod settings;
pub mod streams;
pub mod suggest;
pub mod tasks;
pub mod units;
pub mod updates;
pub mod v1;
pub mod words;

pub use access::namespaces::{Egress, Quota};
pub use functions::spec::FunctionSpec;
pub use ids::{FunctionName, Generation, NodeId, ReplicaId, Revision, SessionId};
pub use message::{Message, MessageId, ToMessage};
pub use nodes::devices::{Device, Devices};
pub use nodes::facts::{BoardDetails, NodeFacts, NodeVitals, Platform};
pub use text;
pub use units::{Cpu, Memory, Timestamp};
