//! Remembers the values that a function's secrets have had on this node, so that they are masked in its errors and logs.
//!
//! A replaced value is still in the log, and in the memory of running replicas. Both outlive the agent, so the values
//! are stored in memory beside the secrets, in one file per function, until the function is removed.

use std::{
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use api::{FunctionName, functions::secrets::SecretBytes};
use gateway::{Gateway, Mask, Masks};

use crate::{
    engine::publish_file,
    folders::{FunctionVersion, entries},
};

/// The size of the earlier values that are kept in addition to those that have just been replaced.
const EARLIER_BYTES: usize = 16 << 10;

/// The size that is counted for each value in addition to its length.
const OVERHEAD_BYTES: usize = 32;

fn directory(secrets_home: &Path) -> PathBuf {
    secrets_home.with_file_name("masks")
}

fn read(file: &Path) -> Vec<SecretBytes> {
    serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
}

fn mask(values: &[SecretBytes]) -> Option<Mask> {
    Some(Mask::new(values.iter().map(|value| &value.0)))
}

/// Returns the `current` values, followed by the most recent of the `known` ones.
fn merge(mut current: Vec<SecretBytes>, mut known: Vec<SecretBytes>) -> Vec<SecretBytes> {
    let size = |value: &SecretBytes| value.0.len() + OVERHEAD_BYTES;
    let mut room = EARLIER_BYTES + current.iter().map(size).sum::<usize>();
    known.retain(|value| {
        let is_kept = room > 0 && !current.contains(value);
        if is_kept {
            room = room.saturating_sub(size(value));
        }
        is_kept
    });
    current.append(&mut known);
    current
}

/// Masks the `current` values of the secrets of `function`. Call this before replicas can read them.
pub(super) fn add(
    secrets_home: &Path,
    masks: &Masks,
    function: &FunctionName,
    current: Vec<SecretBytes>,
) -> io::Result<()> {
    let directory = directory(secrets_home);
    let file = directory.join(function.to_string());
    let values = merge(current, read(&file));
    masks.set(function, mask(&values));
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    publish_file(&file, &serde_json::to_vec(&values)?)
}

/// Masks the values that an earlier agent has stored.
pub(crate) fn load(secrets_home: &Path, masks: &Masks) {
    for entry in fs::read_dir(directory(secrets_home))
        .into_iter()
        .flatten()
        .flatten()
    {
        if let Some(function) = entry.file_name().to_str().and_then(|name| name.parse().ok()) {
            masks.set(&function, mask(&read(&entry.path())));
        }
    }
}

/// Forgets the values of removed functions, whenever the routes change. A function whose secrets are still here may
/// have a replica that is shutting down.
pub(crate) async fn forget_removed(secrets_home: PathBuf, gateway: Gateway) {
    let mut changes = gateway.changes();
    while changes.changed().await.is_ok() {
        let routes = gateway.routes();
        for function in gateway.masks().functions() {
            let name = function.to_string();
            let is_removed = routes.leader.is_some() && !routes.functions.contains_key(&function);
            let is_own = |folder: &PathBuf| {
                FunctionVersion::of_folder(folder).is_some_and(|owner| owner.function == function)
            };
            if is_removed && !entries(&secrets_home).iter().any(is_own) {
                gateway.masks().set(&function, None);
                _ = fs::remove_file(directory(&secrets_home).join(name));
            }
        }
    }
}
