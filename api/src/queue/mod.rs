//! The triggers of queued calls: schedules, MQTT topics and events.

pub mod events;
pub mod runs;
pub mod schedule;
pub mod topic;
