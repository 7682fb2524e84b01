//! Integrates the node with the machine that it runs on: status lights, shutdown and systemd.

pub(crate) mod lights;
pub(crate) mod power;
pub(crate) mod systemd;
