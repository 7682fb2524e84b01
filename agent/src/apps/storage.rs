//! The files of one copy.
//!
//! ```text
//! DISK/apps/BRAMBLE/APP-GENERATION/volumes/NAME   a volume
//! DISK/apps/BRAMBLE/APP-GENERATION/created/NAME   its marker, which proves that it was created (see `sent_files`)
//! DISK/apps/BRAMBLE/APP-GENERATION.part/          a copy that is being received or deleted
//! MEMORY/apps/GENERATION/                         read-only files of services, and the pipes of tools
//! ```

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use api::{
    Generation, Message,
    apps::{Mount, MountSource, Volume, sync::Order},
    message,
    text::hex,
};
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Mutex, Notify};

use super::{
    Shared,
    disks::Disks,
    reserve::{self, Reserve},
    sent_files::{write_file, write_files},
};
use crate::{
    engine::{
        EngineError,
        docker::{
            DockerEngine,
            apps::{Bind, Tool},
        },
        open_folder,
    },
    files::in_memory,
};

/// Returns a short hash of `value`.
pub(super) fn fingerprint(value: &impl Serialize) -> String {
    hex(&Sha256::digest(serde_json::to_vec(value).expect("our own types have string keys"))[..12])
}

pub(super) fn io_failed(error: io::Error) -> EngineError {
    EngineError::Failed {
        what: message!("apps.storage-failed", "failed to access the app's files"),
        source: Box::new(error),
    }
}

/// One copy of an app's volumes.
#[derive(Debug)]
pub(super) struct Storage {
    pub(super) copy: Generation,
    pub(super) engine: Arc<DockerEngine>,
    /// Held by whoever starts, stops or pauses the copy's containers, or fills the copy.
    pub(super) gate: Arc<Mutex<()>>,
    /// Requests a measurement of the volumes before the next regular one.
    pub(super) measure: Notify,
    disk: Option<String>,
    disks: Option<Disks>,
    state_dir: PathBuf,
    /// The copy's path on its disk.
    relative: PathBuf,
    memory: PathBuf,
    reserve: Arc<Reserve>,
    was_card_full: AtomicBool,
}

impl Storage {
    pub(super) fn new(shared: &Shared, engine: Arc<DockerEngine>, copy: Generation, order: &Order) -> Self {
        let config = &shared.config;
        Self {
            copy,
            engine,
            gate: Arc::default(),
            measure: Notify::new(),
            disk: order.disk.clone(),
            disks: shared.disks.clone(),
            state_dir: config.state_dir.clone(),
            relative: ["apps", &config.bramble, &format!("{}-{copy}", order.app)]
                .iter()
                .collect(),
            memory: in_memory(config.node).join("apps").join(copy.to_string()),
            reserve: shared.reserve.clone(),
            was_card_full: AtomicBool::new(false),
        }
    }

    fn disk(&self) -> Result<PathBuf, Message> {
        let Some(id) = &self.disk else {
            return Ok(self.state_dir.clone());
        };
        let path = self.disks.as_ref().and_then(|disks| disks.path(id));
        path.ok_or_else(|| {
            message!(
                "apps.disk-missing",
                "the USB disk with the app's volumes is not connected; plug it in again"
            )
        })
    }

    /// Returns the folder of the complete copy.
    pub(super) fn folder(&self) -> Result<PathBuf, Message> {
        let folder = self.disk()?.join(&self.relative);
        let is_complete = ["volumes", "created"].iter().all(|name| {
            folder
                .join(name)
                .symlink_metadata()
                .is_ok_and(|found| found.is_dir())
        });
        is_complete.then_some(folder).ok_or_else(|| message!("apps.volumes-missing", "the app's volumes are missing from its Pi, so it was not started; remove it and restore a backup"))
    }

    /// Returns the folder, if it still has every volume that was created in it. Otherwise the app must not start, and the
    /// copy must not replace a standby copy or a backup.
    pub(super) fn intact_folder(&self) -> Result<PathBuf, Message> {
        let folder = self.folder()?;
        let names = |list: &str| {
            fs::read_dir(folder.join(list))
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.file_name())
        };
        // A link could make Docker mount any folder of the node.
        let is_missing = |name: &OsString| {
            let found = folder.join("volumes").join(name).symlink_metadata();
            !found.is_ok_and(|found| !found.is_symlink())
        };
        match names("created").chain(names("volumes")).find(is_missing) {
            Some(name) => Err(message!(
                "apps.volume-missing",
                "the volume {name} is missing, and an empty one would hide that; remove the app and restore a backup",
                name = name.display()
            )),
            None => Ok(folder),
        }
    }

    /// Returns the free space of the copy's disk.
    pub(super) fn free_bytes(&self) -> Option<u64> {
        let stats = rustix::fs::statvfs(self.disk().ok()?).ok()?;
        Some(stats.f_bavail.saturating_mul(stats.f_frsize))
    }

    /// Whether the card is too full for the app to run.
    pub(super) fn is_card_full(&self) -> bool {
        let was_full = self.was_card_full.load(Ordering::Relaxed);
        let room = self.reserve.room();
        let is_full = room.is_some_and(|room| reserve::is_reached(room, self.disk.is_none(), was_full));
        self.was_card_full.store(is_full, Ordering::Relaxed);
        is_full
    }

    /// Whether the copy is on a card that has run into its reserve.
    pub(super) fn is_full(&self) -> bool {
        self.disk.is_none() && self.is_card_full()
    }

    fn partial(&self) -> Result<PathBuf, EngineError> {
        Ok(self
            .disk()
            .map_err(EngineError::Refused)?
            .join(&self.relative)
            .with_added_extension("part"))
    }

    /// Returns an empty folder to fill, and then to pass to [`Self::complete`].
    pub(super) async fn begin(&self) -> Result<PathBuf, EngineError> {
        let partial = self.partial()?;
        self.remove(&partial).await?;
        private_folder(&partial).map_err(io_failed)?;
        Ok(partial)
    }

    /// Makes all changes to the copy's disk durable.
    async fn sync(&self) -> Result<(), EngineError> {
        let disk = self.disk().map_err(EngineError::Refused)?;
        let sync = tokio::task::spawn_blocking(move || Ok(rustix::fs::syncfs(fs::File::open(disk)?)?));
        sync.await
            .unwrap_or_else(|error| Err(io::Error::other(error)))
            .map_err(io_failed)
    }

    /// Makes a filled folder durable, and then makes it the copy.
    pub(super) async fn complete(&self, partial: PathBuf) -> Result<(), EngineError> {
        self.sync().await?;
        fs::rename(&partial, partial.with_extension("")).map_err(io_failed)?;
        self.sync().await?;
        self.folder().map(drop).map_err(EngineError::Refused)
    }

    /// Creates the copy without any volumes, unless it exists.
    pub(super) async fn create(&self) -> Result<(), EngineError> {
        if self.folder().is_ok() {
            return Ok(());
        }
        let partial = self.begin().await?;
        for name in ["volumes", "created"] {
            open_folder(&partial.join(name)).map_err(io_failed)?;
        }
        self.complete(partial).await
    }

    /// Deletes the copy.
    pub(super) async fn delete(&self) -> Result<(), EngineError> {
        self.engine.remove_tools(Some(self.copy)).await?;
        self.engine.remove_app_resources(Some(self.copy)).await?;
        let partial = self.partial()?;
        self.remove(&partial).await?;
        // A half-deleted copy must not look complete.
        let complete = partial.with_extension("");
        if complete.exists() {
            fs::rename(complete, &partial).map_err(io_failed)?;
            self.sync().await?;
            self.remove(&partial).await?;
        }
        _ = fs::remove_dir_all(&self.memory);
        self.sync().await
    }

    async fn remove(&self, folder: &Path) -> Result<(), EngineError> {
        if !folder.exists() {
            return Ok(());
        }
        self.run_tool(
            "write",
            folder,
            "find . -mindepth 1 -delete",
            &self.scratch("write")?,
        )
        .await?;
        fs::remove_dir(folder).map_err(io_failed)
    }

    /// Returns an empty folder in memory, which the tool `name` sees as `/io`.
    pub(super) fn scratch(&self, name: &str) -> Result<PathBuf, EngineError> {
        self.renew(&self.memory.join(name))
    }

    fn renew(&self, folder: &Path) -> Result<PathBuf, EngineError> {
        _ = fs::remove_dir_all(folder);
        private_folder(&self.memory)
            .and_then(|()| private_folder(folder))
            .map_err(io_failed)?;
        Ok(folder.to_owned())
    }

    /// Runs a shell script in `folder`. Only the tool `write` can change it.
    pub(super) async fn run_tool(
        &self,
        name: &str,
        folder: &Path,
        script: &str,
        scratch: &Path,
    ) -> Result<(), EngineError> {
        let tool = Tool {
            copy: self.copy,
            name,
            script: &format!("exec 2>/io/errors; umask 022; cd /data; {script}"),
            binds: vec![
                Bind::new(folder, "/data", name != "write"),
                Bind::new(scratch, "/io", false),
            ],
        };
        if Box::pin(self.engine.run_tool(tool)).await? {
            return Ok(());
        }
        let errors = fs::read(scratch.join("errors")).unwrap_or_default();
        let error = String::from_utf8_lossy(&errors)
            .lines()
            .next()
            .unwrap_or("killed")
            .to_owned();
        Err(EngineError::Refused(message!(
            "apps.tool-failed",
            "failed to read or write the volumes: {error}",
            error
        )))
    }

    fn service_files(&self, service: &str) -> PathBuf {
        self.memory.join("services").join(service)
    }

    /// Whether [`Self::binds`] was called for the service since the machine or the app was started.
    pub(super) fn has_service_files(&self, service: &str) -> bool {
        self.service_files(service).exists()
    }

    pub(super) fn remove_service_files(&self) {
        _ = fs::remove_dir_all(self.memory.join("services"));
    }

    /// Writes a service's read-only files, and returns everything that it mounts.
    pub(super) fn binds(
        &self,
        service: &str,
        mounts: &[Mount],
        volumes: &BTreeMap<String, Volume>,
    ) -> Result<Vec<Bind>, EngineError> {
        let folder = self.folder().map_err(EngineError::Refused)?;
        let files = self.renew(&self.service_files(service))?;
        let bind = |(index, Mount { target, source }): (usize, &Mount)| {
            let path = files.join(index.to_string());
            match source {
                MountSource::Volume { name, read_only } => Ok(Bind {
                    copies_image: volumes
                        .get(name)
                        .is_some_and(|volume| !volume.no_copy && volume.file.is_none()),
                    ..Bind::new(folder.join("volumes").join(name), target, *read_only)
                }),
                MountSource::File(file) => write_file(&path, file).map(|()| Bind::new(path, target, true)),
                MountSource::Folder(files) => {
                    write_files(&path, files).map(|()| Bind::new(path, target, true))
                }
                MountSource::LocalTime => Ok(Bind::new("/etc/localtime", target, true)),
            }
        };
        let binds: Vec<_> = mounts
            .iter()
            .enumerate()
            .map(bind)
            .collect::<io::Result<_>>()
            .map_err(io_failed)?;
        // A node without a time zone uses UTC, as containers do.
        Ok(binds
            .into_iter()
            .filter(|bind| bind.source != Path::new("/etc/localtime") || bind.source.exists())
            .collect())
    }
}

fn private_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}
