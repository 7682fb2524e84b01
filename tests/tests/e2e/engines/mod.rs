//! Whole brambles, once with functions in containers on Docker and once as processes.

mod callbacks;
mod contract;
mod demo_command;
mod log_floods;
mod streaming;
mod updates;
mod webhook;
