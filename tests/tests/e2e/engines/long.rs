//! The long tier's tests of this area, apart from those that share a file with tests of the gate.

mod demo_cpu;
mod log_floods;
mod out_of_memory;
mod webhook;
