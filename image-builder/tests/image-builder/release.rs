//! Tests `make release` and the signing key. The checks are in `scripts/release-try`, which replaces the compilers with
//! stubs.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::Path,
    process::Command,
};

use crate::bench::bench;

/// Returns the command that runs one class of the script's tests.
fn release_try(class: &str) -> Command {
    let is_root = fs::metadata("/proc/self").unwrap().uid() == 0;
    let mut command = Command::new(if is_root { "env" } else { "fakeroot" });
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/release-try");
    command.arg(script).arg(class);
    command
}

fn assert_passes(command: &mut Command) {
    let output = command
        .output()
        .expect("run the tests as root, or install fakeroot");
    // Show the script's output, which lists any checks that it could not run.
    io::stdout().write_all(&output.stdout).unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn signing_key_is_required_for_releases_but_generated_for_images() {
    assert_passes(&mut release_try("Keys"));
}

#[test]
fn release_contains_every_download_and_no_stale_files() {
    assert_passes(&mut release_try("Contents"));
}

#[test]
fn release_containing_a_secret_or_wrong_public_key_is_rejected() {
    assert_passes(&mut release_try("Secrets"));
}

#[test]
fn release_can_be_built_with_the_real_image_builder() {
    let bench = bench();
    assert_passes(
        release_try("RealImage")
            .env("BRAMBLE_IMAGE", env!("CARGO_BIN_EXE_bramble-image"))
            .env("BASE", bench.path().join("system.tar")),
    );
}
