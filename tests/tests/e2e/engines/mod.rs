//! Tests that run twice: with functions in Docker containers, and with functions as processes.

mod busy;
mod call_files;
mod call_limits;
mod callbacks;
mod checks;
mod console;
pub(crate) mod contract;
mod demo_command;
mod demo_hosts;
mod fairness;
mod forking;
mod long;
pub(crate) mod packages;
mod parallel;
mod protection;
mod recycling;
mod sandbox_limits;
mod sandboxes;
mod steady;
mod streaming;
mod updates;
