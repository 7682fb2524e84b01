//! Nodes: their hardware, and how they join and shut down.

pub mod bootloader;
pub mod devices;
pub mod facts;
pub mod join;
pub mod light;
pub mod power;
pub mod sensors;
