//! The long tier's tests of this area, apart from those that share a file with tests of the gate.

mod broken_ipv6;
mod idle;
mod interfaces;
mod leases;
mod link_local;
mod partition;
mod rogue;
mod under_fire;
