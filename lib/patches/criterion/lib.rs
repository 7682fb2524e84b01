//! An empty stub for `criterion`, which porcupine-rs depends on but uses only in its own benchmarks.
