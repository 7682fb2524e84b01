//! Looks into the folders that a node's replicas have mounted.

use std::{
    fs,
    path::{Path, PathBuf},
};

use agent::files::sources;
use api::NodeId;

/// Returns the folders in `home` of a function such as `env.openfaas-fn`, oldest version first.
pub fn version_folders(home: &Path, function: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(home).into_iter().flatten().flatten();
    let mut folders = Vec::from_iter(entries.filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        let version: u64 = name.strip_prefix(function)?.strip_prefix('@')?.parse().ok()?;
        Some((version, entry.path()))
    }));
    folders.sort();
    folders.into_iter().map(|(_, folder)| folder).collect()
}

/// Returns the folder with the saved code of the function's newest version on `node`.
pub fn saved_code(node: NodeId, function: &str) -> Option<PathBuf> {
    let folder = version_folders(&sources::home(node), function).pop()?;
    let current = fs::read_to_string(folder.join("current")).ok()?;
    Some(folder.join(current.lines().next()?))
}
