//! The environment variables that configure the density benchmark.

use std::{
    env,
    path::{Path, PathBuf},
    str::FromStr,
};

use tests::demo::{self, Demo, DemoBuilder};

fn variable<T: FromStr>(name: &str) -> Option<T> {
    let value = env::var(name).ok()?.parse();
    Some(value.unwrap_or_else(|_| panic!("{name} is invalid")))
}

/// Resolves a path from the repository's root, where `make` runs.
pub(crate) fn in_repository(path: impl AsRef<Path>) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

fn path(name: &str) -> Option<PathBuf> {
    env::var_os(name).map(in_repository)
}

/// Returns the `bramble` program under test.
pub(crate) fn program() -> PathBuf {
    path("BRAMBLE_BENCH_PROGRAM").unwrap_or_else(demo::program)
}

/// Returns a builder for a demo that runs the program under test.
pub(crate) fn measured() -> DemoBuilder {
    Demo::builder().program(&program())
}

/// Returns a builder for a demo that runs the earlier program in `BRAMBLE_RELEASED`, if that variable is set.
pub(crate) fn released() -> Option<DemoBuilder> {
    Some(Demo::builder().program(&path("BRAMBLE_RELEASED")?))
}

pub(crate) fn image() -> Option<PathBuf> {
    path("BRAMBLE_BENCH_IMAGE")
}

pub(crate) fn seconds(default: u32) -> u32 {
    variable("BRAMBLE_BENCH_SECONDS").unwrap_or(default)
}

pub(crate) fn rounds(default: usize) -> usize {
    variable("BRAMBLE_BENCH_ROUNDS").unwrap_or(default)
}

pub(crate) fn namespaces() -> usize {
    variable("BRAMBLE_BENCH_NAMESPACES").unwrap_or(30)
}

pub(crate) fn seed() -> u64 {
    variable("BRAMBLE_BENCH_SEED").unwrap_or(1)
}
