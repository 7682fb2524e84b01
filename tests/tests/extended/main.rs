//! Tests that only `make test-all` runs, because they take minutes or need programs that `cargo test` does not build.

#![expect(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "tests print measurements and fail by panicking"
)]

mod arm;
mod blocked_switch;
mod browsers;
mod loops;
mod versions;
