//! Describes a Pi: its [`board`], its [`system`] (kernel, operating system, cores), its health ([`sensors`],
//! [`History`], [`measure_card`]), its problems ([`warnings()`]), the [`devices`] that programs could use, and its
//! [`light`]. The [`doctor`] judges the results of a self-test.
//!
//! Everything is read below a root directory, which is `/` on a real machine and a small tree of files in tests and
//! simulations. Reading never fails: unavailable values are absent, and machines other than Pis work too.
//!
//! May touch: files below `/proc`, `/sys`, `/etc` and `/run`, names below `/dev`, the kernel's system calls about
//! itself, LEDs and GPIO pins.
//!
//! Not here: the use of these facts (the agent reports them, the leader decides by them). Problems and lights have the
//! types of `api`.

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
pub use warnings::{Code, Known, Warning, warnings};

#[cfg(test)]
mod pi_5_tests;
