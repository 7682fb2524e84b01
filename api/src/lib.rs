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
pub mod written;

pub mod any_case;
pub mod apps;
pub mod backup;
pub mod builds;
pub mod checksum;
pub mod clock;
pub mod devices;
pub mod doctor;
pub mod drafts;
pub mod event_triggers;
pub mod fit;
pub mod gateway;
pub mod health_check;
pub mod history;
pub mod https;
pub mod ids;
pub mod images;
pub mod jobs;
pub mod join;
pub mod light;
pub mod logs;
pub mod message;
pub mod names;
pub mod namespaces;
pub mod node;
pub mod openfaas;
pub mod packages;
pub mod portal;
pub mod power;
pub mod problems;
pub mod progress;
pub mod protection;
pub mod proxy;
pub mod runs;
pub mod sandboxes;
pub mod schedule;
pub mod secrets;
pub mod sensors;
pub mod settings;
pub mod shares;
pub mod source;
pub mod spec;
pub mod stack;
pub mod store;
pub mod streams;
pub mod suggest;
pub mod sync;
pub mod tasks;
pub mod templates;
mod tolerant;
pub mod topic;
pub mod totals;
pub mod units;
pub mod updates;
pub mod v1;
pub mod versioned;
pub mod words;
pub mod yaml;

pub use devices::{Device, Devices};
pub use ids::{FunctionName, Generation, NodeId, ReplicaId, Revision, SessionId};
pub use message::{Message, MessageId, ToMessage};
pub use namespaces::{Egress, Quota};
pub use node::{BoardDetails, NodeFacts, NodeVitals, Platform};
pub use spec::FunctionSpec;
pub use text;
pub use units::{Cpu, Memory, Timestamp};
