//! Names the folders that replicas mount, and lists and removes folders that may not exist.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use api::{FunctionName, leader::sync::DesiredReplica};

/// One version of a function. Only its replicas see its folders, which have names like `env.openfaas-fn@5`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FunctionVersion {
    pub(crate) function: FunctionName,
    pub(crate) version: u64,
}

impl FunctionVersion {
    pub(crate) fn of(desired: &DesiredReplica) -> Self {
        Self {
            function: desired.spec.name.clone(),
            version: desired.version,
        }
    }

    /// Returns the version that `folder` belongs to.
    pub(crate) fn of_folder(folder: &Path) -> Option<Self> {
        let (function, version) = folder.file_name()?.to_str()?.split_once('@')?;
        Some(Self {
            function: function.parse().ok()?,
            version: version.parse().ok()?,
        })
    }

    /// Returns this version's folder in `home`.
    pub(crate) fn folder(&self, home: &Path) -> PathBuf {
        home.join(format!("{}@{}", self.function, self.version))
    }
}

/// Returns the paths in `folder`, or none if it cannot be read.
pub(crate) fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// Removes a folder with its contents, if it exists.
pub(crate) fn remove_folder(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
