//! Existing images and printable cards are changed atomically, and keep their owner.

use std::{
    fs::{self, File},
    io::Write as _,
    os::unix::fs::{MetadataExt, chown},
};

use crate::class::{
    self, command, customise, expect_failure, expect_success, files, folder, image_with, line, read_settings,
};

const KEY: &str = "join_key = \"otter paper violet engine soup\"";

#[test]
fn settings_from_an_interrupted_write_are_recovered() {
    let folder = folder();
    image_with(
        &folder.path().join("cut.img"),
        &[("bramble.toml.new", &format!("{KEY}\n"))],
    );
    expect_success(&customise(&folder, "cut.img --out cut.img --country GB"));
    assert_eq!(line(&read_settings(&folder, "cut.img"), "join_key"), KEY);
    assert_eq!(
        files(&folder, "cut.img"),
        ["bramble-example.toml", "bramble.toml"]
    );
}

#[test]
fn settings_from_an_interrupted_write_survive_a_full_partition() {
    let folder = folder();
    let text = format!("{KEY}\n");
    image_with(&folder.path().join("cut.img"), &[("bramble.toml.new", &text)]);
    class::fill(&folder, "cut.img", 0);
    expect_failure(&customise(&folder, "cut.img --out cut.img --country GB"));
    assert_eq!(read_settings(&folder, "cut.img"), text);
}

#[test]
fn image_without_a_settings_file_is_refused_by_default() {
    let folder = folder();
    image_with(&folder.path().join("other.img"), &[("config.txt", "")]);
    let stderr = expect_failure(&customise(&folder, "other.img --out other.img"));
    assert!(
        stderr.contains("other.img is not a Bramble image; if it is one, use --anew"),
        "{stderr}"
    );
    expect_success(&customise(&folder, "other.img --out other.img --anew"));
    assert!(read_settings(&folder, "other.img").contains("join_key"));
}

#[test]
fn image_locked_by_another_process_is_not_changed() {
    let folder = folder();
    let image = File::open(folder.path().join("bramble.img")).unwrap();
    image.lock().unwrap();
    let before = read_settings(&folder, "bramble.img");
    let stderr = expect_failure(&customise(&folder, "bramble.img --out bramble.img"));
    assert!(
        stderr.contains("bramble.img is being written by another program"),
        "{stderr}"
    );
    assert_eq!(read_settings(&folder, "bramble.img"), before);
    // Unlock explicitly, because a process that another test is spawning may have inherited the descriptor.
    image.unlock().unwrap();
    expect_success(&customise(&folder, "bramble.img --out bramble.img"));
}

#[test]
fn image_is_unchanged_if_the_printable_card_cannot_be_written() {
    let folder = folder();
    let before = read_settings(&folder, "bramble.img");
    fs::create_dir_all(folder.path().join(".bramble.svg.part/in the way")).unwrap();
    expect_failure(&customise(&folder, "bramble.img --out bramble.img"));
    assert_eq!(read_settings(&folder, "bramble.img"), before);
}

#[test]
fn printable_card_belongs_to_the_user_even_if_root_writes_it() {
    let folder = folder();
    if fs::metadata("/proc/self").unwrap().uid() != 0 {
        _ = std::io::stderr().write_all(b"\nnot run: the owner of a drawing, which only root can change\n");
        return;
    }
    let drawing = folder.path().join("bramble.svg");
    let owner = || {
        let metadata = fs::metadata(&drawing).unwrap();
        (metadata.uid(), metadata.gid(), metadata.mode() & 0o777)
    };
    chown(folder.path(), Some(1234), Some(1235)).unwrap();
    expect_success(&customise(&folder, "bramble.img --out bramble.img"));
    assert_eq!(owner(), (1234, 1235, 0o600));
    chown(&drawing, Some(2345), Some(2346)).unwrap();
    expect_success(&customise(&folder, "bramble.img --out bramble.img"));
    assert_eq!(owner(), (2345, 2346, 0o600));
}

#[test]
fn unrelated_svg_is_overwritten_only_with_force() {
    let folder = folder();
    let unrelated = "<svg xmlns=\"http://www.w3.org/2000/svg\"><title>My cat</title></svg>";
    fs::write(folder.path().join("bramble.svg"), unrelated).unwrap();
    let stderr = expect_failure(&customise(&folder, "bramble.img --out bramble.img"));
    assert!(
        stderr.contains("bramble.svg") && stderr.contains("--force"),
        "{stderr}"
    );
    assert_eq!(
        fs::read_to_string(folder.path().join("bramble.svg")).unwrap(),
        unrelated
    );
    expect_success(&customise(&folder, "bramble.img --out bramble.img --force"));
    expect_success(&customise(&folder, "bramble.img --out bramble.img"));
}

#[test]
fn error_for_existing_output_suggests_customising_in_place() {
    let folder = folder();
    let customise = |args: [&str; 3]| command(&folder, "").args(args).output().unwrap();
    let stderr = expect_success(&customise(["bramble.img", "--out", "my class.img"]));
    assert!(stderr.contains("--like 'my class.img'"), "{stderr}");
    let stderr = expect_failure(&customise(["bramble.img", "--out", "my class.img"]));
    assert!(
        stderr.contains("bramble-image customise 'my class.img' --out 'my class.img' …"),
        "{stderr}"
    );
    assert!(
        stderr.contains("--force replaces it") && stderr.contains("no longer match"),
        "{stderr}"
    );
}
