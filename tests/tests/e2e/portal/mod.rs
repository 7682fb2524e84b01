//! The portal in a real browser, against a real demo.
//!
//! Starting a browser and a demo costs more than most checks do, so the checks of one page run as steps of one test.

mod about;
mod apps;
mod backup;
mod before;
mod beginner;
mod beginnings;
mod browser;
mod class;
pub(crate) mod code;
mod controls;
mod data;
mod doctor;
mod editor;
mod first_minute;
mod german;
mod graphs;
mod help;
mod images;
mod lights;
mod live;
mod load;
mod manage;
mod mending;
mod newcomer;
mod overview;
mod packages;
mod pages;
mod people;
mod plans;
mod preview;
mod race;
mod run;
mod safety;
mod settings;
mod setup;
mod show;
mod spec;
mod standstill;
mod timeline;
mod trouble;
mod updates;
pub(crate) mod visit;
mod warnings;
