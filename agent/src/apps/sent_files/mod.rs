//! Writes the files that were sent with a Compose file, and copies them into volumes.

mod marker;
mod plan;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use api::apps::{File, Files, Model, Mount, MountSource, Volume};

use super::{
    file_ops::{Entries, STAGING},
    host::Host,
    storage::{Storage, io_failed},
};
use crate::engine::{EngineError, create_readable_dir};
use marker::Marker;
use plan::Update;

fn read_marker(host: &impl Host, folder: &Path, name: &str) -> io::Result<Option<Marker>> {
    match host.read(&folder.join("created").join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => Ok(Some(Marker::parse(&text?))),
    }
}

impl<H: Host> Storage<H> {
    /// Creates new volumes, and copies changed files into existing volumes.
    ///
    /// # Errors
    /// Fails if a volume that was created earlier is now missing.
    pub(super) async fn prepare_volumes(
        &self,
        volumes: &BTreeMap<String, Volume>,
    ) -> Result<(), EngineError> {
        self.update_volumes(volumes, |update| !update.is_current()).await
    }

    /// Adds file paths to volume markers that hold only hashes. This is possible only while the app's model
    /// still contains the files that a marker describes.
    pub(super) async fn upgrade_markers(
        &self,
        volumes: &BTreeMap<String, Volume>,
    ) -> Result<(), EngineError> {
        self.update_volumes(volumes, |update| {
            update.is_current() && update.marker.as_ref().is_some_and(Marker::lacks_paths)
        })
        .await
    }

    async fn update_volumes(
        &self,
        volumes: &BTreeMap<String, Volume>,
        is_due: fn(&Update<'_>) -> bool,
    ) -> Result<(), EngineError> {
        let folder = self.intact_folder().map_err(EngineError::Refused)?;
        let mut updates = Vec::new();
        for (name, volume) in volumes {
            let paths = volume.files.keys().chain(&volume.empty_folders);
            if name.contains('/') || !paths.chain([name]).all(|path| is_safe(path)) {
                return Err(io_failed(io::ErrorKind::InvalidFilename.into()));
            }
            let marker = read_marker(&*self.host, &folder, name).map_err(io_failed)?;
            updates.extend(Some(Update { name, volume, marker }).filter(is_due));
        }
        // Do not return early if a power cut left a staging folder behind, because the operations below remove it.
        if updates.is_empty() && self.host.kind(&folder.join(STAGING)).is_none() {
            return Ok(());
        }
        let paths: BTreeSet<_> = updates.iter().flat_map(Update::paths_to_inspect).collect();
        let entries = if paths.is_empty() {
            Entries::new()
        } else {
            H::inspect(self, &folder, paths).await?
        };
        self.execute(&folder, &plan::operations(&updates, &entries)).await
    }

    /// Returns the container paths of the first few uploaded files whose latest version was not copied into a volume.
    pub(super) fn skipped_files(&self, model: &Model) -> Vec<String> {
        let (folder, mut files) = (self.folder(), BTreeSet::new());
        for Mount { target, source } in model.services.values().flat_map(|service| &service.mounts) {
            if let (MountSource::Volume { name, .. }, Ok(folder)) = (source, &folder)
                && let Ok(Some(marker)) = read_marker(&*self.host, folder, name)
            {
                files.extend(marker.skipped.iter().map(|path| format!("{target}{path}")));
            }
        }
        files.into_iter().take(5).collect()
    }
}

/// Whether the relative `path` stays inside its base folder. The check is needed because this bramble has not validated
/// an app model that comes from a backup.
pub(super) fn is_safe(path: &str) -> bool {
    !path.contains(char::is_control) && path.split('/').all(|part| !matches!(part, "" | "." | ".."))
}

/// Writes a file that every user in a container can read. Other users on the node cannot reach the file, because its
/// parent folder is private.
pub(super) fn write_file(path: &Path, file: &File) -> io::Result<()> {
    fs::write(path, &file.content)?;
    fs::set_permissions(
        path,
        Permissions::from_mode(if file.executable { 0o755 } else { 0o644 }),
    )
}

pub(super) fn write_files(folder: &Path, files: &Files) -> io::Result<()> {
    create_readable_dir(folder)?;
    for (path, file) in files {
        if !is_safe(path) {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        Path::new(path)
            .ancestors()
            .skip(1)
            .try_for_each(|parent| create_readable_dir(&folder.join(parent)))?;
        write_file(&folder.join(path), file)?;
    }
    Ok(())
}
