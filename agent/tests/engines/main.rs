//! Tests the engines that run replicas: real processes, and containers on a real Docker.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test's helpers are tests too"
)]

mod docker;
mod process;
mod source_code;
