//! Tests the real binary. Slow tests are in the separate `limits` test binary.

#![allow(clippy::unwrap_used, reason = "tests")]

mod builtin;
mod examples;
mod network;
#[path = "../support/programs.rs"]
#[allow(
    dead_code,
    unreachable_pub,
    reason = "each test program uses its own part of this"
)]
mod programs;
mod runtimes;
#[path = "../support/servers.rs"]
#[allow(unreachable_pub, reason = "shared test support code")]
mod servers;
#[path = "../support/mod.rs"]
mod support;
mod tools;
