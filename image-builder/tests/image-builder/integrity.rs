//! Tests `check` and `inspect` on intact images, damaged file systems, invalid settings and files that are not images.

use std::{
    fs::{self, File},
    io::{Read, Seek, SeekFrom, Write},
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
    process::{Command, Output},
};

use image_builder::{fat::Window, holes, inspect::Image, release};

use crate::bench::{
    assert_refused, bramble_image, check, copy, image, image_without_slots, shared_build, text, write,
};

fn fsck(image: &Path) -> Output {
    let opened = Image::open(image, false).unwrap();
    let extracted = image.with_extension("fat");
    let mut partition = Window::new(&opened.file, opened.parts[0]);
    holes::copy(&mut partition, &mut File::create(&extracted).unwrap()).unwrap();
    Command::new("/usr/sbin/fsck.vfat")
        .arg("-n")
        .arg(&extracted)
        .output()
        .unwrap()
}

fn assert_fat_is_intact(image: &Path) {
    let output = fsck(image);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stdout)
    );
}

/// Overwrites the first partition, from the offset `at`.
fn damage(image: &Path, at: u64, bytes: &[u8]) {
    let opened = Image::open(image, true).unwrap();
    opened
        .file
        .write_all_at(bytes, opened.parts[0].start + at)
        .unwrap();
}

fn noise(length: usize) -> Vec<u8> {
    let mut state = 7_u32;
    let mut next = || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        state.to_le_bytes()[3]
    };
    (0..length).map(|_| next()).collect()
}

#[test]
fn boot_partition_passes_fsck_before_and_after_customising() {
    let (bench, image) = image();
    assert_fat_is_intact(&image);
    let class = bench.path().join("class.img");
    let output = bramble_image(&["customise", text(&image), "--out", text(&class)]);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_fat_is_intact(&class);
    assert_eq!(check(&class), (true, format!("{} is intact\n", class.display())));
    // Files have the image's fixed date, and the free cluster count is set.
    let offset = Image::open(&class, false).unwrap().parts[0].start;
    let listing = Command::new("mdir")
        .args(["-i", &format!("{}@@{offset}", class.display()), "::"])
        .env("TZ", "UTC")
        .output()
        .unwrap();
    let listing = String::from_utf8(listing.stdout).unwrap();
    assert_eq!(listing.matches("2025-12-01").count(), 8, "{listing}");
    let mut summary = [0; 4];
    File::open(&class)
        .unwrap()
        .read_exact_at(&mut summary, offset + 512 + 488)
        .unwrap();
    assert!((1..262_144).contains(&u32::from_le_bytes(summary)));
}

#[test]
fn flashing_with_the_block_map_works_on_a_card_with_old_data() {
    let (bench, image) = image();
    let map = fs::read_to_string(shared_build().join("bramble.img.bmap")).unwrap();
    let card = bench.path().join("card.img");
    let mut source = File::open(&image).unwrap();
    let mut target = File::create(&card).unwrap();
    let full = vec![0xff; 1 << 20];
    for _ in 0..source.metadata().unwrap().len().div_ceil(1 << 20) {
        target.write_all(&full).unwrap();
    }
    let mut written = 0;
    for range in map.lines().filter(|line| line.contains("<Range")) {
        let (head, blocks) = range.split_once("> ").unwrap();
        let blocks = blocks.split_once(' ').unwrap().0;
        let (first, last) = blocks.split_once('-').unwrap_or((blocks, blocks));
        let (first, last): (u64, u64) = (first.parse().unwrap(), last.parse().unwrap());
        source.seek(SeekFrom::Start(first * 4096)).unwrap();
        let mut bytes = Vec::new();
        let length = (last - first + 1) * 4096;
        (&mut source).take(length).read_to_end(&mut bytes).unwrap();
        target.write_all_at(&bytes, first * 4096).unwrap();
        written += length;
        let part = bench.path().join("part");
        fs::write(&part, bytes).unwrap();
        assert!(head.contains(&release::sum(&part).unwrap().1), "{range}");
    }
    assert!(written < 96 << 20, "{written} bytes of a small system");
    assert_fat_is_intact(&card);
    assert_eq!(check(&card), (true, format!("{} is intact\n", card.display())));
}

#[test]
fn built_image_is_a_sparse_file() {
    let metadata = fs::metadata(shared_build().join("bramble.img")).unwrap();
    assert!(
        metadata.len() > 300 << 20 && metadata.blocks() * 512 < 96 << 20,
        "{metadata:?}"
    );
}

#[test]
fn damaged_boot_partition_is_reported_without_a_panic() {
    let (bench, image) = image();
    let boot = {
        let mut sector = vec![0; 512];
        let opened = Image::open(&image, false).unwrap();
        opened
            .file
            .read_exact_at(&mut sector, opened.parts[0].start)
            .unwrap();
        sector
    };
    let number = |at: usize| u64::from(u32::from_le_bytes(boot[at..at + 4].try_into().unwrap()));
    let (table, tables) = (32 * 512, number(36) * 512);
    let root = table + 2 * tables;
    let folder = {
        let mut entries = vec![0; 1024];
        let opened = Image::open(&image, false).unwrap();
        let start = opened.parts[0].start;
        opened.file.read_exact_at(&mut entries, start + root).unwrap();
        let at = entries.windows(8).position(|name| name == b"A       ").unwrap();
        // Clusters are 1024 bytes long, and the root folder is in cluster 2.
        root + (u64::from(entries[at + 26]) - 2) * 1024
    };
    let damaged = bench.path().join("damaged.img");
    for (case, at, length) in [
        ("the first sector", 0, 510),
        ("the first table", table, 4096),
        ("both tables", table, usize::try_from(2 * tables).unwrap()),
        ("the root folder", root, 1024),
        ("the folder within", folder, 1024),
    ] {
        copy(&image, &damaged);
        damage(&damaged, at, &noise(length));
        let (passed, report) = check(&damaged);
        assert!(!passed && report.contains("partition"), "{case}: {report}");
        for command in ["check", "inspect"] {
            let output = bramble_image(&[command, text(&damaged)]);
            let report = String::from_utf8_lossy(&output.stderr).into_owned();
            assert!(
                output.status.code().is_some_and(|code| code < 2),
                "{command}, {case}: {report}"
            );
            assert!(!report.contains("panicked"), "{command}, {case}: {report}");
        }
    }
}

#[test]
fn invalid_settings_are_reported_with_a_line_number() {
    let (_bench, image) = image();
    write(
        &image,
        "bramble.toml",
        b"bramble = \"class\"\n[card]\ncountry = \"England\"\n",
    );
    assert_refused(&image, "bramble.toml, line 3:");
}

#[test]
fn upper_case_file_names_and_utf16_settings_are_accepted() {
    let (_bench, image) = image();
    let settings: Vec<u8> = "\u{feff}bramble = \"class-4b\"\r\n"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    write(&image, "bramble.toml", &settings);
    // Imitate a system that writes only upper-case names, with no long name or lower-case flag.
    let opened = Image::open(&image, true).unwrap();
    let start = opened.parts[0].start;
    let mut head = vec![0; 4 << 20];
    opened.file.read_exact_at(&mut head, start).unwrap();
    let mut changed = 0;
    for (at, name) in head
        .windows(11)
        .enumerate()
        .filter(|(_, name)| *name == b"CONFIG  TXT")
    {
        assert_eq!(name.len(), 11);
        opened.file.write_all_at(&[0], start + at as u64 + 12).unwrap();
        changed += 1;
    }
    assert_eq!(changed, 1);
    assert_eq!(check(&image), (true, format!("{} is intact\n", image.display())));
    let shown = String::from_utf8(bramble_image(&["inspect", text(&image)]).stdout).unwrap();
    assert!(shown.contains("bramble       class-4b\n"), "{shown}");
}

/// Runs a debugfs request on the partition at index `part`.
fn debugfs(image: &Path, part: usize, request: &str) {
    let offset = Image::open(image, false).unwrap().parts[part].start;
    let output = Command::new("/usr/sbin/debugfs")
        .args([
            "-w",
            "-R",
            request,
            &format!("{}?offset={offset}", image.display()),
        ])
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn power_cut_errors_are_tolerated_only_on_the_writable_partition() {
    // Partitions are counted from 0. Only the last one is writable.
    for ((_bench, card), part, is_writable) in [
        (image(), 3, true),
        (image_without_slots(3), 1, false),
        (image_without_slots(3), 2, true),
        (image_without_slots(2), 1, true),
    ] {
        let fault = format!("partition {}: ", part + 1);
        // Inode 11 is lost+found, so clearing it makes e2fsck report an error.
        debugfs(&card, part, "clri <11>");
        assert_refused(&card, &fault);
        debugfs(&card, part, "feature +needs_recovery");
        if is_writable {
            // The error is tolerated, because the journal may hold the rest of an unfinished write.
            assert_eq!(check(&card), (true, format!("{} is intact\n", card.display())))
        } else {
            assert_refused(&card, &fault)
        }
    }
}

#[test]
fn data_partition_has_a_64_mib_journal() {
    let image = shared_build().join("bramble.img");
    let at = Image::open(&image, false).unwrap().parts[3].start;
    let mut dump = Command::new("/usr/sbin/dumpe2fs");
    let header = dump
        .args(["-h", &format!("{}?offset={at}", image.display())])
        .output();
    let header = String::from_utf8(header.unwrap().stdout).unwrap();
    let size = header.lines().find(|line| line.contains("ournal size:")).unwrap();
    assert!(size.ends_with(" 64M"), "{size}");
}

#[test]
fn unreadable_settings_are_not_shown_as_empty() {
    let (_bench, image) = image();
    // Break the file's chain at its first cluster, in both allocation tables.
    let offset = Image::open(&image, false).unwrap().parts[0].start;
    let output = Command::new("mshowfat")
        .args(["-i", &format!("{}@@{offset}", image.display()), "::bramble.toml"])
        .output()
        .unwrap();
    let output = String::from_utf8(output.stdout).unwrap();
    let first = output.split('<').nth(1).unwrap();
    let first: u64 = first.split(['-', '>']).next().unwrap().parse().unwrap();
    let mut header = [0; 40];
    let file = File::open(&image).unwrap();
    file.read_exact_at(&mut header, offset).unwrap();
    let table = u64::from(u16::from_le_bytes([header[14], header[15]])) * 512;
    let length = u64::from(u32::from_le_bytes(header[36..].try_into().unwrap())) * 512;
    for table in [table, table + length] {
        damage(&image, table + 4 * first, &[0; 4]);
    }
    let shown = String::from_utf8(bramble_image(&["inspect", text(&image)]).stdout).unwrap();
    assert!(
        shown.contains("to fix        bramble.toml cannot be read"),
        "{shown}"
    );
}

#[test]
fn inspect_shows_settings_written_by_raspberry_pi_imager() {
    let (_bench, image) = image();
    let shown = |image: &Path| String::from_utf8(bramble_image(&["inspect", text(image)]).stdout).unwrap();
    let before = shown(&image);
    assert!(before.contains("ssh           off\n"), "{before}");
    write(
        &image,
        "user-data",
        b"#cloud-config\ntimezone: Europe/Berlin\nusers:\n- name: pi\n  ssh_authorized_keys:\n    - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK6bDBEguIbC1Z3HuVD+EJJO/k9lGuxifmHL/jPp1sfp me@pc\n",
    );
    write(
        &image,
        "network-config",
        b"network:\n  version: 2\n  wifis:\n    wlan0:\n      regulatory-domain: \"DE\"\n      access-points:\n        \
        \"SchoolNet\":\n          password: \"correct horse\"\n",
    );
    let after = shown(&image);
    for line in [
        "Wi-Fi         SchoolNet",
        "country       DE",
        "time zone     Europe/Berlin",
        "ssh           on, with keys",
    ] {
        assert!(
            after.lines().any(|shown| shown == line),
            "no `{line}` in:\n{after}"
        );
    }
    assert!(
        !after.contains("to fix") && !after.contains("correct horse"),
        "{after}"
    );
}

#[test]
fn inspect_replaces_control_characters_in_its_output() {
    let (_bench, image) = image();
    write(
        &image,
        "bramble.toml",
        b"node_name = \"window\"\nlight = [\"gpio:17\", \"blinkt\"]\n[card]\nwifi = { ssid = \"a\\u001b[2Jb\\nc\" }\n",
    );
    let shown = String::from_utf8(bramble_image(&["inspect", text(&image)]).stdout).unwrap();
    for line in [
        concat!("version       ", env!("CARGO_PKG_VERSION")),
        "for           Raspberry Pi 3, 4, 400, 5, Zero 2 W and 2 B v1.2",
        "update key    none: this card rejects all updates; add a key with customise --update-key",
        "node name     window",
        "light         gpio:17, blinkt",
        "Wi-Fi         a\u{fffd}[2Jb\u{fffd}c",
    ] {
        assert!(
            shown.lines().any(|shown| shown == line),
            "no `{line}` in:\n{shown}"
        );
    }
}

#[test]
fn closed_output_pipe_is_not_an_error() {
    let (_bench, image) = image();
    for command in ["inspect", "check"] {
        let (reader, output) = std::io::pipe().unwrap();
        drop(reader);
        let result = Command::new(env!("CARGO_BIN_EXE_bramble-image"))
            .args([command, text(&image)])
            .stdout(output)
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&result.stderr);
        assert!(
            result.status.success() && stderr.is_empty(),
            "{command}: {stderr}"
        );
    }
}

#[test]
fn truncated_or_compressed_image_gets_a_specific_error() {
    let (bench, image) = image();
    let length = fs::metadata(&image).unwrap().len();
    let file = File::options().write(true).open(&image).unwrap();
    file.set_len(length - 1024 * 1024).unwrap();
    assert_refused(&image, "bramble.img is truncated: it ends at");
    assert_refused(bench.path(), "is a folder");
    let short = bench.path().join("short.img");
    fs::write(&short, "x").unwrap();
    assert_refused(&short, "too short");
    // Compression is detected from the contents, not the name.
    fs::write(&short, b"\xfd7zXZ\0 and so on").unwrap();
    assert_refused(&short, "is compressed; unpack it first: xz --decompress --keep");
}
