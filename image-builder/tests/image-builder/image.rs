//! Builds complete images from a minimal system instead of Debian, which takes seconds.

use std::{
    fs,
    io::Write,
    os::unix::fs::FileExt,
    path::Path,
    process::{Command, Stdio},
};

use image_builder::inspect::Image;

use crate::bench::{self, bench, bramble_image, build, text, try_build};

#[track_caller]
fn assert_identical(one: &Path, other: &Path) {
    let compared = Command::new("cmp").args([one, other]).output().unwrap();
    assert!(compared.status.success(), "{compared:?}");
}

#[test]
fn build_is_reproducible() {
    let bench = bench();
    let one = build(&bench, "one.img");
    // Build again at a later time (FAT timestamps have a two-second resolution) and with a stricter umask.
    std::thread::sleep(std::time::Duration::from_millis(2100));
    let other = bench.path().join("other.img");
    let output = Command::new("sh")
        .args(["-c", "umask 077; exec \"$@\"", "sh"])
        .args(bench::build_command(&bench, &other, &[]))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_identical(&one, &other);
}

#[test]
fn build_is_reproducible_across_file_systems() {
    let elsewhere = tempfile::tempdir_in("/dev/shm").unwrap();
    let bench = bench::bench_with(|root| {
        for number in 0..700 {
            fs::create_dir_all(root.join(format!("srv/{number}"))).unwrap();
        }
    });
    let one = build(&bench, "one.img");
    let other = elsewhere.path().join("other.img");
    let output = try_build(&bench, &other, &[]);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_identical(&one, &other);
}

#[test]
fn build_writes_metadata_files_beside_the_image() {
    let bench = bench();
    let packed = build(&bench, "bramble.img.xz");
    let image = bench.path().join("bramble.img");
    let size = fs::metadata(&image).unwrap().len();
    let manifest = fs::read(bench.path().join("bramble.img.rpi-imager-manifest")).unwrap();
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).unwrap();
    let entry = &manifest["os_list"][0];
    assert_eq!(entry["extract_size"], size);
    assert_eq!(entry["image_download_size"], fs::metadata(&packed).unwrap().len());
    assert_eq!(entry["url"], format!("file://{}", text(&packed)));
    let icon = entry["icon"].as_str().unwrap().strip_prefix("file://").unwrap();
    assert!(fs::read_to_string(icon).unwrap().starts_with("<svg "));
    assert_eq!(
        fs::read(bench.path().join("bramble.img.json")).unwrap(),
        fs::read(bench.path().join("bramble.img.rpi-imager-manifest")).unwrap()
    );
    let sum = fs::read_to_string(bench.path().join("bramble.img.sha256")).unwrap();
    assert!(sum.starts_with(entry["extract_sha256"].as_str().unwrap()) && sum.ends_with("  bramble.img\n"));
    let checked = Command::new("sha256sum")
        .args(["--check", "--quiet", "bramble.img.xz.sha256"])
        .current_dir(bench.path())
        .status()
        .unwrap();
    assert!(checked.success());
    let bill = fs::read_to_string(bench.path().join("bramble.img.spdx.json")).unwrap();
    assert!(bill.contains("pkg:deb/debian/small@1?arch=arm64&distro=debian-13"));
    assert!(
        fs::read_to_string(bench.path().join("bramble.img.bmap"))
            .unwrap()
            .contains(&format!(" {size} "))
    );
}

#[test]
fn password_from_stdin_is_stored_only_as_a_hash() {
    let (_bench, image) = bench::image();
    let customise = |password: &str| {
        let mut child = Command::new(env!("CARGO_BIN_EXE_bramble-image"))
            .args(["customise", text(&image), "--out", text(&image)])
            .args(["--admin-password-file", "-"])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        // Dropping the handle closes the program's standard input.
        child
            .stdin
            .take()
            .unwrap()
            .write_all(password.as_bytes())
            .unwrap();
        let outcome = child.wait_with_output().unwrap();
        (
            outcome.status.success(),
            String::from_utf8(outcome.stderr).unwrap(),
        )
    };
    let (outcome, stderr) = customise("short\n");
    assert!(!outcome && stderr.contains("at least 8 characters"), "{stderr}");
    let (outcome, stderr) = customise("correct horse\n");
    assert!(outcome && stderr.contains("sign in as admin"), "{stderr}");
    let shown = String::from_utf8(bramble_image(&["inspect", text(&image)]).stdout).unwrap();
    assert!(
        shown.contains("password      set\n") && shown.contains("first visit   none\n"),
        "{shown}"
    );
    let opened = Image::open(&image, false).unwrap();
    let written = opened.fat().unwrap().read("bramble.toml").unwrap();
    let written = String::from_utf8(written).unwrap();
    assert!(
        written.contains("$argon2id$") && !written.contains("correct horse"),
        "{written}"
    );
}

#[test]
fn wrong_settings_are_refused_before_anything_is_written() {
    let (bench, image) = bench::image();
    let out = bench.path().join("class.img");
    let output = bramble_image(&[
        "customise",
        text(&image),
        "--out",
        text(&out),
        "--country",
        "England",
    ]);
    assert!(!output.status.success() && !out.exists());
    assert!(String::from_utf8_lossy(&output.stderr).contains("two letters"));
}

#[test]
fn imager_manifest_uses_the_given_url() {
    let bench = bench();
    let out = bench.path().join("bramble.img");
    let output = try_build(&bench, &out, &["--url", "https://school.example/pi"]);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let manifest = fs::read_to_string(bench.path().join("bramble.img.rpi-imager-manifest")).unwrap();
    assert!(
        manifest.contains("\"https://school.example/pi/bramble.img\""),
        "{manifest}"
    );
    assert!(manifest.contains("\"https://school.example/pi/bramble.img.icon.svg\""));
}

#[test]
fn combined_manifest_lists_every_image_in_the_folder() {
    let bench = bench();
    let combined = bench.path().join("bramble.rpi-imager-manifest");
    let offered = || -> Vec<String> {
        let manifest: serde_json::Value = serde_json::from_slice(&fs::read(&combined).unwrap()).unwrap();
        let urls = manifest["os_list"].as_array().unwrap().iter();
        urls.map(|entry| {
            entry["url"]
                .as_str()
                .unwrap()
                .rsplit_once('/')
                .unwrap()
                .1
                .to_owned()
        })
        .collect()
    };
    build(&bench, "two.img");
    assert_eq!(offered(), ["two.img"]);
    build(&bench, "one.img");
    build(&bench, "two.img");
    assert_eq!(offered(), ["one.img", "two.img"]);
    // Customising an image removes it from the manifest.
    let one = bench.path().join("one.img");
    for remaining in [1, 0] {
        let image = if remaining == 1 {
            &one
        } else {
            &bench.path().join("two.img")
        };
        let output = bramble_image(&["customise", text(image), "--out", text(image)]);
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        match remaining {
            1 => assert_eq!(offered(), ["two.img"]),
            _ => assert!(!combined.exists()),
        }
    }
}

#[test]
fn failed_build_leaves_the_output_folder_unchanged() {
    let bench = bench();
    let folder = bench.path().join("images");
    fs::create_dir_all(folder.join("my.work/precious")).unwrap();
    fs::write(folder.join("my.img"), "the one of last week").unwrap();
    let list_folder = || {
        let mut names: Vec<_> = fs::read_dir(&folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    };
    let out = folder.join("my.img");
    let system = bench.path().join("system.tar");
    let good = fs::read(&system).unwrap();
    fs::write(&system, "no tar file").unwrap();
    let failed = try_build(&bench, &out, &[]);
    let stderr = String::from_utf8_lossy(&failed.stderr);
    assert!(!failed.status.success() && stderr.contains("--fresh"), "{stderr}");
    assert_eq!(list_folder(), ["my.img", "my.work"]);
    assert_eq!(fs::read(&out).unwrap(), b"the one of last week");
    fs::write(&system, good).unwrap();
    assert!(try_build(&bench, &out, &[]).status.success());
    assert!(folder.join("my.work/precious").is_dir());
    assert!(fs::metadata(&out).unwrap().len() > 1 << 20);
    assert!(
        !list_folder().iter().any(|name| name.starts_with('.')),
        "{:?}",
        list_folder()
    );
}

#[test]
fn unsupported_compression_suffix_is_refused() {
    let bench = bench();
    let out = bench.path().join("bramble.img.gz");
    let output = try_build(&bench, &out, &[]);
    assert!(!output.status.success() && !out.exists());
    assert!(String::from_utf8_lossy(&output.stderr).contains(".img.xz"));
}

mod smoke {
    use super::*;

    #[test]
    fn customised_image_is_intact_and_has_the_requested_settings() {
        let (bench, image) = bench::image();
        let class = bench.path().join("class.img");
        let output = bramble_image(&[
            "customise",
            text(&image),
            "--out",
            text(&class),
            "--bramble",
            "class-4b",
            "--wifi",
            "School",
            "--wifi-password",
            "correct horse",
            "--country",
            "gb",
        ]);
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let shown = String::from_utf8(bramble_image(&["inspect", text(&class)]).stdout).unwrap();
        for line in [
            "bramble       class-4b",
            "join key      set",
            "Wi-Fi         School",
            "country       GB",
            "ssh           off",
        ] {
            assert!(
                shown.lines().any(|shown| shown == line),
                "no `{line}` in:\n{shown}"
            );
        }
        assert!(!shown.contains("correct horse"));
        let checked = bramble_image(&["check", text(&class)]);
        assert!(
            checked.status.success(),
            "{}",
            String::from_utf8_lossy(&checked.stdout)
        );
        assert!(
            fs::read_to_string(bench.path().join("class.svg"))
                .unwrap()
                .contains("http://class-4b.local/")
        );
        // The source image is unchanged.
        let before = String::from_utf8(bramble_image(&["inspect", text(&image)]).stdout).unwrap();
        assert!(before.contains("join key      none") && before.contains("system (read only)\n"));
        // With only two partitions, the image looks like one from pi-gen.
        let file = fs::File::options().write(true).open(&image).unwrap();
        file.write_all_at(&[0; 32], 446 + 2 * 16).unwrap();
        let written = String::from_utf8(bramble_image(&["inspect", text(&image)]).stdout).unwrap();
        assert!(written.contains("system\n"), "{written}");
    }
}
