//! The portal, in a real browser against a real demo: what people see, press and wait for.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(clippy::print_stdout, reason = "clicks, seconds and bytes are printed")]

mod about;
mod backup;
mod before;
mod beginnings;
mod browser;
mod code;
mod first_minute;
mod german;
mod graphs;
mod images;
mod lessons;
mod lights;
mod live;
mod load;
mod manage;
mod mending;
mod newcomer;
mod pages;
mod people;
mod run;
mod safety;
mod settings;
mod show;
mod spec;
mod standstill;
mod updates;
mod visit;
mod warnings;
