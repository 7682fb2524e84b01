//! Describes a Pi: its [`board`], its [`system`] (kernel, operating system, cores), its health ([`sensors`],
//! [`History`], [`measure_card`]), its problems ([`warnings()`]), the [`devices`] that programs could use, and its
//! [`light`]. The [`doctor`] evaluates the results of a self-test.
//!
//! All paths are relative to a root directory, which is `/` on a real machine and a small file tree in tests and
//! simulations. Reading never fails. Unavailable values are omitted, so machines other than Pis work too.
//!
//! This crate reads `/proc`, `/sys`, `/etc` and `/run`, lists `/dev`, queries the kernel, and drives LEDs and GPIO
//! pins. The agent reports the results using the types in `api`, and the leader acts on them.

#![cfg_attr(not(test), warn(missing_docs))]

pub mod board;
pub mod devices;
pub mod doctor;
mod files;
mod history;
pub mod light;
pub mod revision;
pub mod sensors;
mod speed;
pub mod system;
mod warnings;

pub use board::Board;
pub use history::{Event, History};
pub use revision::Revision;
pub use sensors::{Readings, UsbDisk, sticks, usb_disks};
pub use speed::{CardSpeed, measure as measure_card};
pub use system::System;
pub use warnings::{Code, Warning, WarningContext, warnings};

#[cfg(test)]
mod pi_5_tests;
