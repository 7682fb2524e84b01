//! Test fixtures: gateways on loopback, a function with configurable responses, and an HTTP client.

#![allow(dead_code, reason = "each test file uses a part of it")]

mod bramble;
mod client;
mod listener;
mod replica;

pub(crate) use self::{bramble::*, client::*, replica::*};
