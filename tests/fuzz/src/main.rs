//! libFuzzer's entry point. One program holds all targets, so that it is linked once; `FUZZ_TARGET` selects one.

#![no_main]

use std::{alloc::System, env, sync::LazyLock};

use cap::Cap;

/// Fails a fuzz target that allocates more than 64 MiB. libFuzzer's own allocation limit only works with a sanitizer.
#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, 64 << 20);

static TARGET: LazyLock<fn(&[u8])> = LazyLock::new(|| {
    let name = env::var("FUZZ_TARGET").unwrap_or_default();
    fuzz::target(&name).unwrap_or_else(|| panic!("there is no target `{name}`: run `make fuzz`"))
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| TARGET(input));
