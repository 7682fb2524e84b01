//! Tests how functions share the memory of 1 GB Pis, on real containers.
//!
//! `BRAMBLE_HOST_PROGRAM` selects another `bramble` program.

mod lab;
mod long;
mod nested;
mod sharing;
