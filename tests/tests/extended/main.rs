//! Tests that only `make test-all` runs, because they take minutes or need programs that `cargo test` does not build.

mod arm;
mod blocked_switch;
mod browsers;
mod loops;
mod versions;
