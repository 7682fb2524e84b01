//! The long tier's tests of this area, apart from those that share a file with tests of the gate.

mod about;
mod controls;
mod data;
mod deploying;
mod doctor;
mod editor;
mod first_minute;
mod german;
mod help;
mod joining;
mod live;
mod load;
mod manage;
mod mending;
mod overview;
mod packages;
mod people;
mod plans;
mod problems;
mod race;
mod run;
mod show;
mod spec;
mod term;
mod trouble;
mod warnings;
