//! Test fixtures: a minimal stand-in for the Debian system, and images built from it.

use std::{
    fs::{self, File},
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    process::{Command, Output},
};

use image_builder::{ext4, inspect::Image, layout};
use tempfile::TempDir;

/// Creates a temporary folder with stub programs and a minimal system.
pub(crate) fn bench() -> TempDir {
    bench_with(|_| ())
}

/// Like [`bench`], but first calls `add_files` with the system's root.
pub(crate) fn bench_with(add_files: impl FnOnce(&Path)) -> TempDir {
    let bench = tempfile::tempdir().unwrap();
    let root = bench.path().join("system");
    for (path, content) in [
        ("boot/firmware/bootcode.bin", "firmware"),
        ("boot/firmware/overlays/README", "x"),
        ("etc/os-release", "ID=debian\nVERSION_ID=\"13\"\n"),
        (
            "var/lib/dpkg/status",
            "Package: small\nStatus: install ok installed\nVersion: 1\n",
        ),
    ] {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    add_files(&root);
    for program in [
        "bramble",
        "bramble-firstboot",
        "builtin/fwatchdog",
        "builtin/functions",
    ] {
        let path = bench.path().join("dist/arm64").join(program);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, program).unwrap();
    }
    let tar = Command::new("tar")
        .args(["--create", "--file"])
        .arg(bench.path().join("system.tar"))
        .arg("--directory")
        .arg(&root)
        .arg(".")
        .status()
        .unwrap();
    assert!(tar.success());
    bench
}

/// Runs `bramble-image` and returns its output.
pub(crate) fn bramble_image(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_bramble-image"))
        .args(arguments)
        .output()
        .unwrap()
}

/// Converts a path to a command-line argument.
pub(crate) fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Returns the command line that builds an image from the fixture folder `bench`. The image's files must be owned by
/// root, so the command uses fakeroot for other users.
pub(crate) fn build_command(bench: &TempDir, out: &Path, extra_args: &[&str]) -> Vec<String> {
    let (base, dist) = (bench.path().join("system.tar"), bench.path().join("dist"));
    let is_root = fs::metadata("/proc/self").unwrap().uid() == 0;
    let mut args = if is_root { vec![] } else { vec!["fakeroot", "--"] };
    args.extend([env!("CARGO_BIN_EXE_bramble-image"), "build", "--arch", "arm64"]);
    args.extend(["--base", text(&base), "--dist", text(&dist), "--out", text(out)]);
    args.extend(["--slot-size", "8"]);
    args.extend(extra_args);
    args.into_iter().map(str::to_owned).collect()
}

/// Tries to build an image from the fixture folder `bench`.
pub(crate) fn try_build(bench: &TempDir, out: &Path, extra_args: &[&str]) -> Output {
    let args = build_command(bench, out, extra_args);
    Command::new(&args[0]).args(&args[1..]).output().expect(
        "images are built by root or with fakeroot: run the tests as root, or apt-get install fakeroot",
    )
}

/// Builds an image from the fixture folder `bench`.
pub(crate) fn build(bench: &TempDir, name: &str) -> PathBuf {
    let out = bench.path().join(name);
    let built = try_build(bench, &out, &[]);
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    out
}

/// Returns the folder with `bramble.img`, built from [`bench`]. Tests must not change anything in it.
///
/// Building takes seconds, so all test processes share the result. It is built again when this test program or
/// `bramble-image` changes.
pub(crate) fn shared_build() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("shared-image");
    fs::create_dir_all(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let lock = File::create(folder.with_extension("lock")).unwrap();
    lock.lock().unwrap();

    let programs = [
        std::env::current_exe().unwrap(),
        env!("CARGO_BIN_EXE_bramble-image").into(),
    ];
    let identity = programs.map(|program| {
        let file = fs::metadata(program).unwrap();
        (file.len(), file.modified().unwrap())
    });
    let (identity, built_by) = (format!("{identity:?}"), folder.join("built-by"));
    if fs::read_to_string(&built_by).ok().as_ref() != Some(&identity) {
        _ = fs::remove_dir_all(&folder);
        fs::create_dir(&folder).unwrap();
        let built = try_build(&bench(), &folder.join("bramble.img"), &[]);
        assert!(
            built.status.success(),
            "{}",
            String::from_utf8_lossy(&built.stderr)
        );
        // Write this marker last, so that an interrupted build is not reused.
        fs::write(built_by, identity).unwrap();
    }
    folder
}

/// Returns a new fixture folder with its own copy of the shared image. The test may change that copy.
pub(crate) fn image() -> (TempDir, PathBuf) {
    let bench = bench();
    let image = bench.path().join("bramble.img");
    copy(&shared_build().join("bramble.img"), &image);
    (bench, image)
}

/// Copies an image without reading or writing its holes, which `fs::copy` would fill.
pub(crate) fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp")
        .arg("--sparse=always")
        .args([from, to])
        .status();
    assert!(copied.unwrap().success());
}

/// Runs `bramble-image check`, and returns whether it passed along with its output.
pub(crate) fn check(image: &Path) -> (bool, String) {
    let output = bramble_image(&["check", text(image)]);
    let report = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(report).unwrap())
}

/// Asserts that checking the image fails with a message containing `expected`.
pub(crate) fn assert_refused(image: &Path, expected: &str) {
    let (passed, report) = check(image);
    assert!(
        !passed && report.contains(expected),
        "no `{expected}` in:\n{report}"
    );
    assert!(!report.contains("panicked"), "{report}");
}

/// Writes a file to the first partition.
pub(crate) fn write(image: &Path, name: &str, content: &[u8]) {
    let opened = Image::open(image, true).unwrap();
    opened.fat().unwrap().write(name, content).unwrap();
}

/// Writes a file to any folder of the first partition.
pub(crate) fn write_nested(image: &Path, path: &str, content: &[u8]) {
    let file = image.with_extension("file");
    fs::write(&file, content).unwrap();
    let copied = Command::new("mcopy")
        .args(["-o", "-i", &format!("{}@@{}", image.display(), layout::START)])
        .args([text(&file), &format!("::{path}")])
        .status();
    assert!(copied.unwrap().success());
}

/// Returns an image without A/B system slots. `partitions` is 3 for a layout with a data partition, or 2 for pi-gen's
/// layout.
pub(crate) fn image_without_slots(partitions: usize) -> (TempDir, PathBuf) {
    let (bench, image) = image();
    let opened = Image::open(&image, true).unwrap();
    let root = bench.path().join("root");
    let unpacked = Command::new("unsquashfs")
        .args([
            "-offset",
            &opened.parts[1].start.to_string(),
            "-dest",
            text(&root),
            text(&image),
        ])
        .output();
    assert!(unpacked.unwrap().status.success());
    let system = layout::Partition {
        start: opened.parts[3].end(),
        ..opened.parts[3]
    };
    opened.file.set_len(system.end()).unwrap();
    ext4::make(&image, system, &root, "bramble-root", 2).unwrap();
    let table = layout::table(&[opened.parts[0], system, opened.parts[3]][..partitions]);
    opened.file.write_all_at(&table, 0).unwrap();
    write(&image, "config.txt", b"gpu_mem=16\n");
    write(&image, "cmdline.txt", b"root=PARTUUID=5049434c-02 ro\n");
    let stamp = format!(
        "version 0.6.0\nsystem-sha256 {}\n",
        ext4::sum(&image, system).unwrap()
    );
    match partitions {
        3 => write(&image, "bramble-image.txt", stamp.as_bytes()),
        _ => opened.fat().unwrap().remove("bramble-image.txt").unwrap(),
    }
    (bench, image)
}
