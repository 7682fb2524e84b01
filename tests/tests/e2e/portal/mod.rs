//! Tests the portal in a real browser, against a real demo.
//!
//! Starting a browser and a demo takes longer than most checks, so all checks for a page run as steps of a single test.

mod apps;
mod backup;
pub(crate) mod beginner;
mod browser;
mod class;
mod classwork;
pub(crate) mod code;
pub(crate) mod console;
pub(crate) mod data_files;
mod graphs;
pub(crate) mod home;
mod images;
mod lights;
mod long;
mod membership;
mod newcomer;
mod pages;
pub(crate) mod pictures;
mod preview;
mod safety;
mod settings;
mod setup;
mod standstill;
mod timeline;
mod updates;
pub(crate) mod visit;
