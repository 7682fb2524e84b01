//! Tests that run twice: with functions in Docker containers, and with functions as processes.

mod busy;
mod call_limits;
mod callbacks;
mod checks;
mod console;
pub(crate) mod contract;
mod demo_command;
mod demo_cpu;
mod demo_hosts;
mod forking;
mod log_floods;
mod out_of_memory;
pub(crate) mod packages;
mod parallel;
mod protection;
mod recycling;
mod sandbox_limits;
mod sandboxes;
mod streaming;
mod updates;
mod webhook;
