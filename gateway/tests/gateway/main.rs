//! Tests the gateway over real sockets. Tests that measure the whole process are in a separate program, `streaming`.

#![expect(clippy::unwrap_used, reason = "a failing test should show where it failed")]

mod abandoned;
mod arrival;
mod browser;
#[path = "../common/mod.rs"]
mod common;
mod connections;
mod counting;
mod credentials;
mod failures;
mod framing;
mod invoke;
mod latest;
mod limits;
mod nested;
mod obstacles;
mod protection;
mod scheduled;
mod serial;
mod timeline;
mod unloading;
mod uploads;
mod waiting;
