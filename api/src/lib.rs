//! The types shared by both sides of every protocol.
//!
//! Here: ids and units, the checked [`FunctionSpec`], a node's report on itself ([`node`]) and its announcement
//! before it joins ([`join`]), the sync protocol between agent and leader ([`sync`], [`totals`]), the OpenFaaS JSON
//! as clients write it ([`openfaas`]) and how it is read ([`any_case`]), Bramble's own `/api/v1/` JSON ([`v1`]), the
//! function store ([`store`]), replicas' logs ([`logs`]), secrets ([`secrets`]), source code in place of images
//! ([`source`]), templates for new functions ([`templates`]), builds of images ([`builds`]), devices for functions
//! ([`devices`]), the limits of namespaces ([`namespaces`]), settings of all gateways ([`gateway`]), orders to machines ([`power`]),
//! backups ([`backup`]), updates ([`updates`]), schedules and MQTT filters ([`schedule`], [`topic`]),
//! stack files ([`stack`], [`yaml`]), the question whether a deployment fits ([`fit`]), names that were probably meant ([`suggest`]),
//! text files in any encoding ([`text`]), their checksums on a card ([`checksum`]), and the envelope that gives every stored or sent
//! value a version ([`versioned`]).
//!
//! May touch: nothing. No I/O, no clock, no randomness, so that every other crate can depend on it.
//!
//! Not here: decisions about any of it (the `cluster` crate).

#![cfg_attr(not(test), warn(missing_docs))]

// First, because the others use its macros.
#[macro_use]
pub mod written;

pub mod any_case;
pub mod backup;
pub mod builds;
pub mod checksum;
pub mod devices;
pub mod fit;
pub mod gateway;
pub mod https;
pub mod ids;
pub mod images;
pub mod join;
pub mod light;
pub mod logs;
pub mod message;
pub mod namespaces;
pub mod node;
pub mod openfaas;
pub mod portal;
pub mod power;
pub mod schedule;
pub mod secrets;
pub mod sensors;
pub mod settings;
pub mod shares;
pub mod source;
pub mod spec;
pub mod stack;
pub mod store;
pub mod suggest;
pub mod sync;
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
