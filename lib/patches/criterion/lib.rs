//! Nothing, in place of the crate that porcupine-rs depends on and uses only in its own benchmarks.
