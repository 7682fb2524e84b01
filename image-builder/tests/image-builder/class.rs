//! Helpers for the `customise` tests. Their images have only a partition table and a FAT partition, so they need no root.

use std::{
    fs,
    fs::File,
    io::{Seek, SeekFrom, Write},
    path::Path,
    process::{Command, Output},
};

use image_builder::{fat, inspect::Image, layout, overlay};
use tempfile::TempDir;

/// Creates a folder with an uncustomised `bramble.img`.
pub(crate) fn folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    image(&folder.path().join("bramble.img"), &overlay::settings());
    folder
}

/// Creates an image whose only file is `bramble.toml`.
pub(crate) fn image(path: &Path, settings: &str) {
    image_with(path, &[("bramble.toml", settings)]);
}

/// Creates an image with these files.
pub(crate) fn image_with(path: &Path, files: &[(&str, &str)]) {
    let mut file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(path)
        .unwrap();
    let parts = layout::plan(layout::MIB, layout::MIB);
    file.set_len(parts[3].end()).unwrap();
    file.seek(SeekFrom::Start(0)).unwrap();
    file.write_all(&layout::table(&parts)).unwrap();
    let card = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(card.path().join(name), text).unwrap();
    }
    fat::make(path, parts[0], card.path()).unwrap();
}

/// Runs `bramble-image customise` in the folder, splitting `args` at spaces.
pub(crate) fn customise(folder: &TempDir, args: &str) -> Output {
    command(folder, args).output().unwrap()
}

pub(crate) fn command(folder: &TempDir, args: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bramble-image"));
    command
        .arg("customise")
        .args(args.split_whitespace())
        .current_dir(folder)
        .env_remove("BRAMBLE_WIFI_PASSWORD")
        .env_remove("BRAMBLE_ACCESS_POINT_PASSWORD")
        .env_remove("BRAMBLE_JOIN_KEY");
    command
}

/// Asserts that the command succeeded, and returns its standard error.
#[track_caller]
pub(crate) fn expect_success(output: &Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{stderr}");
    stderr
}

/// Asserts that the command failed, and returns its standard error.
#[track_caller]
pub(crate) fn expect_failure(output: &Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "not refused: {stderr}");
    stderr
}

/// Reads `bramble.toml` from an image in the folder.
#[track_caller]
pub(crate) fn read_settings(folder: &TempDir, name: &str) -> String {
    let opened = Image::open(&folder.path().join(name), false).unwrap();
    let fat = opened.fat().unwrap();
    String::from_utf8(fat.read("bramble.toml").unwrap()).unwrap()
}

/// Lists the boot files of an image in the folder.
pub(crate) fn files(folder: &TempDir, name: &str) -> Vec<String> {
    let opened = Image::open(&folder.path().join(name), false).unwrap();
    let files = opened.fat().unwrap().files().unwrap();
    files.into_iter().map(|(name, _)| name).collect()
}

/// Fills an image's boot partition, leaving `left` bytes free.
pub(crate) fn fill(folder: &TempDir, name: &str, left: usize) {
    let opened = Image::open(&folder.path().join(name), true).unwrap();
    let fat = opened.fat().unwrap();
    let free = usize::try_from(fat.free().unwrap()).unwrap();
    fat.write("full", &vec![1; free - left]).unwrap();
    fat.close().unwrap();
}

/// Returns the line of `bramble.toml` that sets `key`, or an empty string.
pub(crate) fn line(text: &str, key: &str) -> String {
    text.lines()
        .find(|line| line.starts_with(&format!("{key} =")))
        .unwrap_or_default()
        .to_owned()
}

pub(crate) fn names(folder: &TempDir) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}
