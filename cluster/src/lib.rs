//! The replicated state of a bramble, and every decision about it.
//!
//! ```text
//! Command ──► State::apply ──► Outcome            the same on every controller
//!                 │
//! State ──► plan, schedule, liveness, routes ──► Actions     on the leader, proposed as the next Commands
//!                 │
//! State + LeaderMemory ──► views ──► answers      on any controller
//! ```
//!
//! Pure: values in, values out. No I/O, no clock, no randomness, no threads: time is passed in as a [`Moment`] or a
//! timestamp, and the caller carries decisions out (docs/internals/decisions/0001-pure-core.md).
//!
//! - [`state`], [`command`], [`outcome`]: what is replicated, how it changes, and the results of commands (`apply`)
//! - [`capacity`], [`occupancy`], [`schedule`], [`mod@plan`]: capacity of nodes, placement of replicas, and the next changes
//! - [`mod@fit`]: what would become of a deployment, before it is made
//! - [`autoscale`], [`sleep`]: the number of replicas, by load and by its absence
//! - [`queue`], [`triggers`], [`topics`]: calls that run later, and functions that run by a schedule or for messages
//! - [`kv`]: what functions keep
//! - [`backup`]: what a backup holds, and what restoring one does
//! - [`liveness`], [`sync`], [`memory`]: the leader's side of the sync protocol, and its unreplicated memory
//! - [`routes`], [`views`], [`lights`]: output for gateways, users and status lights
//! - [`power`]: shutting down and rebooting machines
//! - [`standstill`]: when nobody can lead, and what people are told then
//! - `replacing`: recognises a node whose card was flashed anew
//! - [`bootstrap`]: founding and joining a bramble, and what happens when two of them meet
//! - [`secrets`]: sealed secrets, and which nodes may have them
//! - [`mod@source`]: source code in place of images, its versions, and which nodes may have it
//! - [`totals`], [`rates`], [`usage`], [`history`]: invocation totals and rates, what functions use of their nodes, samples of the last hour
//! - [`namespaces`], [`permissions`]: namespaces, lessons, and who may change what
//! - [`sessions`], [`tokens`]: until when users and programs are signed in
//! - [`updates`]: in which order nodes get a new version of this program
//!
//! Not here: storing and replicating commands (the controller's `raft`), running anything (the agent).

#![cfg_attr(not(test), warn(missing_docs))]

pub mod access;
pub mod backup;
pub mod functions;
pub mod kv;
pub mod leader;
pub mod lessons;
pub mod nodes;
pub mod placement;
pub mod queue;
mod roles;
pub mod sealed;
pub mod settings;
pub mod state;
#[cfg(test)]
mod testing;
pub mod time;
pub mod updates;
pub mod views;

pub use access::AccessAction;
pub use backup::BackupAction;
pub use functions::FunctionAction;
pub use kv::KvAction;
pub use leader::LeaderAction;
pub use leader::memory::LeaderMemory;
pub use lessons::LessonAction;
pub use nodes::NodeAction;
pub use nodes::apply::recovering::Recovery;
pub use placement::PlacementAction;
pub use placement::plan::{Observed, Plan, plan};
pub use queue::QueueAction;
pub use settings::SettingsAction;
pub use state::State;
pub use state::action::Action;
pub use state::command::{Actor, Command};
pub use state::outcome::{Outcome, Refusal};
pub use time::Moment;
pub use updates::UpdateAction;
