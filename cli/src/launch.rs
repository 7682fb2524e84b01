//! Starts the right version of this program for a node: the newest working update, or else the original from
//! the card or the package.
//!
//! The original always starts first, chooses a version before opening anything else, and replaces itself with
//! that version, so systemd sees the same process. Rolling back therefore only requires a restart.
//!
//! The choice and the stored versions are in `agent::updates`.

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

/// The environment variable through which the original program passes [`Launched`] to the chosen one.
const LAUNCHED_VAR: &str = "BRAMBLE_LAUNCHED";

/// Name of the public key for updates, beside the program that came with the card or the package.
const KEY_FILE: &str = "update.pub";

/// The information passed to the chosen program. Later versions read it too, so fields may only be added.
#[derive(Debug, Serialize, Deserialize)]
struct Launched {
    version: Version,
    /// The version to roll back to, if this one is on trial.
    before: Option<Version>,
    /// The program that came with the card or the package.
    first: PathBuf,
}

fn launched() -> Option<Launched> {
    serde_json::from_str(&env::var(LAUNCHED_VAR).ok()?).ok()
}

/// Returns this program's description if it should run the node in `state`, and otherwise replaces the
/// process with the chosen version. `key` overrides the path of the public key for updates.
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
