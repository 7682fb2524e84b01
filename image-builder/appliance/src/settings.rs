//! Writes the card's configuration below `/run`, for the `apply` command of `bramble-firstboot`.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::symlink,
    path::Path,
};

use appliance::apply::Applied;
use durable::replace;

use crate::machine::make_parent;

/// The file that lists the configuration files written by the previous run.
const WRITTEN: &str = "run/bramble/applied";

/// The file that lists the problems in the card's settings. The node reads it along with its settings file.
const PROBLEMS: &str = "run/bramble/bramble.problems";

/// Writes the configuration files below `root`, and removes the files of settings that no longer exist. If one file
/// cannot be written, the others are still written.
pub(crate) fn write(root: &Path, applied: &Applied) -> io::Result<()> {
    let before = fs::read_to_string(root.join(WRITTEN)).unwrap_or_default();
    for path in before.lines().filter(|path| !applied.files.contains_key(*path)) {
        _ = fs::remove_file(root.join(path));
    }
    let paths: Vec<&str> = applied.files.keys().map(String::as_str).collect();
    let mut outcome = put(&root.join(WRITTEN), 0o644, &paths.join("\n"));
    outcome = put(&root.join(PROBLEMS), 0o600, &applied.problems_for_node()).and(outcome);
    for (path, (mode, content)) in &applied.files {
        outcome = put(&root.join(path), *mode, content).and(outcome);
    }
    for (path, target) in &applied.links {
        outcome = link(&root.join(path), target).and(outcome);
    }
    outcome
}

fn put(path: &Path, mode: u32, content: &str) -> io::Result<()> {
    make_parent(path)?;
    replace(path, mode, |file| file.write_all(content.as_bytes()))
}

pub(crate) fn link(path: &Path, target: &str) -> io::Result<()> {
    make_parent(path)?;
    _ = fs::remove_file(path);
    symlink(target, path)
}

#[cfg(test)]
mod tests {
    use appliance::apply::{CardInput, apply};

    use super::*;

    #[test]
    fn invalid_settings_are_reported_but_curly_quotes_are_tolerated() {
        let root = tempfile::tempdir().unwrap();
        let settings = "light = “disco”\n[card]\ncountry = \"England\"\n".into();
        let found = CardInput {
            files: [("bramble.toml".to_owned(), settings)].into(),
            ..CardInput::default()
        };
        write(root.path(), &apply(&found)).unwrap();
        let problems = fs::read_to_string(root.path().join(PROBLEMS)).unwrap();
        let problems: Vec<_> = problems.lines().collect();
        assert_eq!(problems.len(), 2, "{problems:?}");
        assert!(problems[0].contains("unknown light `disco`") && problems[1].contains("line 3: country"));
    }

    #[test]
    fn removing_a_setting_deletes_its_generated_file() {
        let root = tempfile::tempdir().unwrap();
        let settings = b"[card]\ntime_servers = \"ntp.example.org\"\n".to_vec();
        let found = CardInput {
            files: [("bramble.toml".to_owned(), settings)].into(),
            ..CardInput::default()
        };
        let file = root.path().join("run/systemd/timesyncd.conf.d/60-card.conf");
        write(root.path(), &apply(&found)).unwrap();
        assert!(file.exists());
        write(root.path(), &apply(&CardInput::default())).unwrap();
        assert!(!file.exists() && root.path().join("run/bramble/daemon.json").exists());
    }
}
