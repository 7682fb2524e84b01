//! Integration tests that run the real `fwatchdog` binary.

#![allow(clippy::unwrap_used, clippy::print_stderr, unreachable_pub, reason = "tests")]

mod command;
mod early_response;
mod files;
mod framing;
mod http;
mod lifecycle;
mod metrics;
mod names;
mod serializing;
mod servers;
mod settings;
mod slow_reader;
mod stale_connections;
mod streaming;
mod support;
mod unread_log;
