//! Tests image builds that have to create the Debian system first. Short shell scripts replace the real tools.

use std::{
    env, fs,
    fs::File,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use tempfile::TempDir;

use crate::bench::{bench, build_command, text};

/// A stub for mmdebstrap. It outputs the fixture's minimal system, or an empty archive for a kernel layer.
const MMDEBSTRAP: &str = "#!/bin/sh\ncd \"$(dirname \"$0\")/..\" && echo >>calls\n\
    [ -z \"$OUT\" ] || exec tar --create --file \"$OUT\" --files-from /dev/null\n\
    while [ \"$1\" != trixie ]; do shift; done\ncat system.tar >\"$2\"\n";

/// Creates a fixture folder with stub tools, using the given script for `arch-test`.
fn tools(arch_test: &str) -> TempDir {
    let bench = bench();
    for (name, script) in [
        ("mmdebstrap", MMDEBSTRAP),
        ("arch-test", arch_test),
        ("qemu-aarch64-static", ""),
        ("depmod", ""),
    ] {
        let path = bench.path().join("tools").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, script).unwrap();
        fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
    }
    bench
}

/// Builds an image without `--base`, so Debian is built or taken from the cache.
fn build(bench: &TempDir, out: &Path, extra_args: &[&str]) -> Output {
    let cache = bench.path().join("cache");
    let mut args = build_command(bench, out, &["--cache", text(&cache)]);
    let base = args.iter().position(|arg| arg == "--base").unwrap();
    args.drain(base..base + 2);
    let path = format!("{}/tools:{}", bench.path().display(), env::var("PATH").unwrap());
    let mut command = Command::new(&args[0]);
    command
        .args(&args[1..])
        .args(extra_args)
        .env("PATH", path)
        .output()
        .unwrap()
}

fn calls(bench: &TempDir) -> usize {
    fs::read(bench.path().join("calls")).map_or(0, |calls| calls.len())
}

/// Returns the cached layer whose name starts with `name`.
fn cached(bench: &TempDir, name: &str) -> PathBuf {
    let mut files = fs::read_dir(bench.path().join("cache")).unwrap().flatten();
    let file = files.find(|file| file.file_name().to_string_lossy().starts_with(name));
    file.unwrap().path()
}

#[test]
fn debian_system_is_cached_between_builds() {
    let bench = tools("#!/bin/sh\n");
    let out = bench.path().join("a.img");
    for extra_args in [&[][..], &[], &["--fresh"]] {
        let output = build(&bench, &out, extra_args);
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    assert_eq!(calls(&bench), 2 * 3);

    fs::remove_file(cached(&bench, "kernel-pi5")).unwrap();
    assert!(build(&bench, &out, &[]).status.success());
    assert_eq!(calls(&bench), 7, "only the missing layer is built");

    let system = cached(&bench, "system");
    let name = system.file_name().unwrap().to_str().unwrap();
    let other_build = File::create(system.with_file_name(format!(".{name}.part"))).unwrap();
    other_build.lock().unwrap();
    let output = build(&bench, &out, &["--fresh"]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && stderr.contains("is being written by another program"),
        "{stderr}"
    );
    assert_eq!(calls(&bench), 7);
}

#[test]
fn prerequisites_are_checked_before_debian_is_built() {
    let bench = tools("#!/bin/sh\n");
    let output = build(&bench, &bench.path().join("no/such/x.img"), &[]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && stderr.contains("no/such/x.img"),
        "{stderr}"
    );
    assert_eq!(calls(&bench), 0);

    let bench = tools("#!/bin/sh\n[ $1 != arm64 ]\n");
    let output = build(&bench, &bench.path().join("x.img"), &[]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && stderr.contains("scripts/dist-emulate"),
        "{stderr}"
    );
    assert_eq!(calls(&bench), 0);
}
