//! What the tests of whole brambles are made of; the tests themselves are in `tests/`.
//!
//! - [`demo`], [`http_client`], [`following`]: real processes, started and asked as users do
//! - [`table`]: Pis with cards in them, powered on and off
//! - [`hosts`]: real processes on machines of their own, as far as the network goes
//! - [`reserved`]: addresses for programs that a test starts
//! - [`preload`]: stand-ins for parts of the system
//! - [`rogue`]: somebody who wants to be taken for a bramble
//! - [`docker`]: a Docker Engine of a test's own
//! - [`in_process`]: whole nodes in the test's own process, on a clock that the test moves
//! - [`linearizable`]: clients of the key-value store, and the check of what they saw
//! - [`loops`], [`plot`]: the loops by which a class makes replicas appear, and a picture of what happens
//! - [`browser`]: chromium, driven as a person would
//! - [`dashboard`]: the queries of the Grafana dashboard
//! - [`sim`]: one bramble in simulation

pub mod browser;
pub mod dashboard;
pub mod demo;
pub mod docker;
pub mod following;
pub mod hosts;
pub mod http_client;
pub mod in_process;
pub mod linearizable;
pub mod loops;
pub mod plot;
pub mod polling;
pub mod portal;
pub mod preload;
pub mod reserved;
pub mod rogue;
pub mod sim;
pub mod table;
