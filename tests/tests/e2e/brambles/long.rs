//! The long tier's tests of this area, apart from those that share a file with tests of the gate.

mod controllers;
mod lights;
