//! Formats the output of commands.

pub(super) mod human;
pub(super) mod out;
pub(super) mod table;
