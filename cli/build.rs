//! Embeds `fwatchdog` and `functions`, the two programs in the built-in function images, into the `bramble` binary.
//! This is needed because `cargo install` installs only that one binary.
//!
//! A build in this repository leaves the programs next to `bramble` instead, because `.cargo/config.toml` sets
//! `BRAMBLE_BUILTIN=apart`. `cargo install --git` does not read that file.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

fn main() {
    println!("cargo::rerun-if-env-changed=BRAMBLE_BUILTIN");
    if variable("CARGO_CFG_TARGET_OS") != "linux" {
        return;
    }
    let out = PathBuf::from(variable("OUT_DIR"));
    let mut files = String::new();
    if env::var("BRAMBLE_BUILTIN").as_deref() != Ok("apart") {
        let built = build(&out);
        for name in ["fwatchdog", "functions"] {
            files += &format!("({name:?}, include_bytes!({:?})),", built.join(name));
        }
    }
    fs::write(out.join("within.rs"), format!("&[{files}]")).expect("OUT_DIR can be written");
}

/// Builds `fwatchdog` and `functions`, and returns their directory. They are statically linked, because the images
/// contain no libraries.
fn build(out: &Path) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    println!("cargo::rerun-if-changed={}", root.join("functions").display());
    let (target, folder) = (variable("TARGET"), out.join("builtin"));
    let profile = match variable("PROFILE").as_str() {
        "release" => "release",
        _ => "dist-check",
    };
    // Pass on this target's flags to the nested build. Cargo separates flags with `0x1f`.
    let flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    let flags = [flags.as_str(), "-Ctarget-feature=+crt-static"].join("\u{1f}");
    let built = Command::new(variable("CARGO"))
        .args(["build", "--locked", "-p", "watchdog", "-p", "functions"])
        .args(["--profile", profile, "--target", &target, "--target-dir"])
        .arg(&folder)
        .current_dir(root)
        .env("CARGO_ENCODED_RUSTFLAGS", flags.trim_start_matches('\u{1f}'))
        .status()
        .expect("cargo can be started");
    assert!(
        built.success(),
        "the built-in functions could not be built; they need the static C library (Debian: libc6-dev, Fedora: glibc-static)"
    );
    folder.join(target).join(profile)
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_else(|_| panic!("cargo sets {name}"))
}
