//! The environment variables that configure the density benchmark.

use std::{env, path::PathBuf, str::FromStr};

use tests::demo::{Demo, DemoBuilder, program};

fn variable<T: FromStr>(name: &str) -> Option<T> {
    let value = env::var(name).ok()?.parse();
    Some(value.unwrap_or_else(|_| panic!("{name} is invalid")))
}

/// Returns a builder for a demo that runs the `bramble` program under test.
pub(crate) fn measured() -> DemoBuilder {
    Demo::builder().program(&variable("BRAMBLE_BENCH_PROGRAM").unwrap_or_else(program))
}

/// Returns a builder for a demo that runs the earlier release in `BRAMBLE_RELEASED`, if that variable is set.
pub(crate) fn released() -> Option<DemoBuilder> {
    Some(Demo::builder().program(&variable::<PathBuf>("BRAMBLE_RELEASED")?))
}

pub(crate) fn seconds(default: u32) -> u32 {
    variable("BRAMBLE_BENCH_SECONDS").unwrap_or(default)
}

/// Returns the numbers of namespaces to spread the functions over.
pub(crate) fn layouts() -> Vec<usize> {
    variable("BRAMBLE_BENCH_NAMESPACES").map_or(vec![1, 30], |count| vec![count])
}
