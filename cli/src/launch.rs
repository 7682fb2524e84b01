//! Starts the right version of this program for a node: the newest working update, or else the original program that
//! came with the SD card or the package.
//!
//! The original program always starts first. Before opening anything else, it chooses a version and replaces itself
//! with that version, so systemd sees the same process. Rolling back therefore only requires a restart.
//!
//! The code that stores versions and chooses one is in `agent::updates`.

use std::{
    env, io,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use agent::updates::{Program, UpdateKey, VersionStore};
use anyhow::{Context, Result};
use api::{message, updates::Version};
use serde::{Deserialize, Serialize};

/// The environment variable in which the original program passes [`Launched`] to the version that it starts.
const LAUNCHED_VAR: &str = "BRAMBLE_LAUNCHED";

/// File name of the public key that verifies updates. The file is in the same folder as the originally installed
/// program.
const KEY_FILE: &str = "update.pub";

/// The information that the original program passes to the version that it starts. The two versions differ, so fields
/// may be added but never changed or removed.
#[derive(Debug, Serialize, Deserialize)]
struct Launched {
    version: Version,
    /// The version to roll back to, if the launched version is an update that is still on trial.
    before: Option<Version>,
    /// The program that came with the card or the package.
    first: PathBuf,
}

fn launched() -> Option<Launched> {
    serde_json::from_str(&env::var(LAUNCHED_VAR).ok()?).ok()
}

/// Chooses the program version for the node whose data is in `state`. If that is the running program, returns its
/// description. Otherwise replaces this process with the chosen version. `key` overrides the path of the public key for
/// updates.
pub(crate) fn newest(state: &Path, root: &Path, key: Option<PathBuf>) -> Result<Program> {
    let key = |first: &Path| UpdateKey::read(&key.unwrap_or_else(|| first.with_file_name(KEY_FILE)));
    if let Some(launched) = launched() {
        return Ok(Program {
            version: launched.version,
            fallback: launched.before,
            key: key(&launched.first),
        });
    }
    let first = env::current_exe().context("failed to find this program")?;
    let (version, key) = (Version::current(), key(&first));
    let stored = VersionStore::new(state, key.clone()).on_machine(root);
    while let Some(chosen) = stored.choose(version) {
        let launched = Launched {
            version: chosen.version,
            before: chosen.fallback,
            first: first.clone(),
        };
        let launched = serde_json::to_string(&launched).context("failed to describe the program")?;
        let failed = exec(&chosen.program, |command| command.env(LAUNCHED_VAR, launched));
        let problem = message!(
            "updates.trial-not-started",
            "could not be started: {error}",
            error = failed
        );
        if stored.abandon(chosen.version, problem).is_err() {
            break;
        }
    }
    Ok(Program {
        version,
        fallback: None,
        key,
    })
}

/// Restarts this process with the original program from the card or the package. Returns only on failure.
pub(crate) fn restart() -> io::Error {
    match launched().map_or_else(env::current_exe, |launched| Ok(launched.first)) {
        Ok(first) => exec(&first, |command| command.env_remove(LAUNCHED_VAR)),
        Err(error) => error,
    }
}

/// Replaces this process with `program`, keeping the arguments. Returns only on failure.
fn exec(program: &Path, configure: impl FnOnce(&mut Command) -> &mut Command) -> io::Error {
    let mut command = Command::new(program);
    configure(command.args(env::args_os().skip(1))).exec()
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command};

    use super::*;
    use crate::node::NodeArgs;

    /// Cards keep their original program and systemd units, so these texts must never change.
    #[test]
    fn original_program_of_any_card_can_start_this_one() {
        for arguments in [
            "node --settings /etc/bramble/bramble.toml",
            "node --state /var/lib/bramble --settings /run/bramble/bramble.toml --http [::]:8080 --http [::]:80 --sign /run/bramble/sign",
        ] {
            let command = NodeArgs::augment_args(Command::new("node"));
            command.try_get_matches_from(arguments.split(' ')).unwrap();
        }
        assert_eq!((LAUNCHED_VAR, KEY_FILE), ("BRAMBLE_LAUNCHED", "update.pub"));
        let text = r#"{"version":"2.0.0","before":"1.0.0","first":"/usr/bin/bramble"}"#;
        let launched: Launched = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&launched).unwrap(), text);
    }
}
