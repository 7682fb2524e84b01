//! The long tier's tests of this area, apart from those that share a file with tests of the gate.

mod doctor;
mod earlier_files;
mod nodes;
mod power;
mod show;
mod upkeep;
