//! Whole brambles, once with functions in containers on Docker and once as processes.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod callbacks;
mod contract;
mod demo_command;
mod log_floods;
mod streaming;
mod updates;
mod webhook;
