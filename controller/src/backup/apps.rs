//! Writes apps and their volumes to a backup, and restores them while the backup is uploaded.

use std::time::Duration;

use api::{
    Message, Timestamp, message, v1,
    versioned::{Versioned, decode, encode},
};
use axum::body::Body;
use bytes::Bytes;
use cluster::{Action, BackupAction, backup::Changes};
use futures_util::StreamExt as _;
use serde::{Deserialize, Serialize};
use tokio::{sync::mpsc, time::timeout};

use super::{
    Backups,
    archive::{self, Parts, Reader},
    file::BadBackup,
    make::{Output, WAITING, pieces},
};
use crate::{apps::SavedApp, http::ApiError};

/// The first file of an archive, and the stream of records that follows it.
const MANIFEST: &str = "manifest.json";
pub(super) const RECORDS: &str = "records.jsonl";

/// How long an app stays paused for a receiver that accepts no data.
const STALL_LIMIT: Duration = Duration::from_secs(60);

/// The apps in a backup.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// The apps with their volumes, in the order of the archive.
    pub(super) apps: Vec<String>,
    /// The apps whose volumes were unavailable.
    skipped: Vec<String>,
}

impl Versioned for Manifest {
    const NAME: &'static str = "backup manifest";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// The content of `app.json`.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct AppFile(SavedApp);

impl Versioned for AppFile {
    const NAME: &'static str = "backup of an app";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

fn app_path(app: &str) -> String {
    format!("apps/{app}/app.json")
}

fn volumes_path(app: &str) -> String {
    format!("apps/{app}/volumes.tar")
}

/// The apps of a backup that is about to be created.
pub(super) struct Selection {
    apps: Vec<SavedApp>,
    pub(super) skipped: Vec<String>,
    /// How long the receiver has to decline the backup before any app is paused.
    pub(super) grace: Duration,
}

impl Selection {
    /// Whether the bramble has no apps.
    pub(super) fn is_empty(&self) -> bool {
        self.apps.is_empty()
    }

    /// Returns the first file of the archive.
    pub(super) fn manifest(&self, at: Timestamp) -> zeroize::Zeroizing<Vec<u8>> {
        let names = self.apps.iter().map(|app| app.name.clone());
        let manifest = Manifest {
            apps: names.filter(|name| !self.skipped.contains(name)).collect(),
            skipped: self.skipped.clone(),
        };
        archive::file(MANIFEST, &encode(&manifest), 0o600, at)
    }
}

fn count(apps: usize) -> Option<Message> {
    (apps > 0).then(|| message!("backup.count-apps", ["1 app", "{count} apps"], count = apps))
}

fn problem(app: &str, error: ApiError) -> Message {
    let (_, error) = error.into_parts();
    message!("backup.app-problem", "{app} ({error})", app, error)
}

async fn read<T: Versioned>(reader: &mut Reader<'_>, path: &str) -> Result<T, BadBackup> {
    decode(&reader.file(path).await?).map_err(|error| match error.is_newer() {
        true => BadBackup::Newer,
        false => BadBackup::Damaged,
    })
}

pub(super) async fn read_manifest(reader: &mut Reader<'_>) -> Result<Manifest, BadBackup> {
    read(reader, MANIFEST).await
}

pub(super) async fn read_app(reader: &mut Reader<'_>, name: &str) -> Result<SavedApp, BadBackup> {
    read(reader, &app_path(name)).await.map(|AppFile(app)| app)
}

impl Backups {
    /// Selects the apps for a backup. Fails if the volumes of any cannot be read, unless those are to be skipped.
    pub(super) fn select_apps(&self, skip_unavailable: bool) -> Result<Selection, ApiError> {
        let apps = self.apps.saved()?;
        let unavailable = apps.iter().filter_map(|app| {
            let error = self.apps.can_export(&app.name).err()?;
            Some((app.name.clone(), problem(&app.name, error)))
        });
        let (skipped, problems): (Vec<_>, Vec<_>) = unavailable.unzip();
        if skipped.is_empty() || skip_unavailable {
            return Ok(Selection {
                apps,
                skipped,
                grace: Duration::ZERO,
            });
        }
        Err(ApiError::conflict(message!(
            "backup.apps-unavailable",
            "the volumes of these apps cannot be read: {apps}; fix that, or download a backup without them",
            apps = Message::join(", ", problems)
        )))
    }

    /// Writes the apps and the end of the archive. Returns `None` if the backup has failed.
    pub(super) async fn write_apps(
        &self,
        selection: Selection,
        out: &mut Output,
        at: Timestamp,
    ) -> Option<()> {
        out.wait(selection.grace).await?;
        for app in selection.apps {
            let (name, app) = (app.name.clone(), AppFile(app));
            out.write(&archive::file(&app_path(&name), &encode(&app), 0o600, at))
                .await?;
            // These copies are for people. A restore reads only `app.json`.
            let project = app.0.definition.project;
            let path = format!("apps/{name}/compose.yaml");
            out.write(&archive::file(&path, project.compose.as_bytes(), 0o600, at))
                .await?;
            for (path, file) in &project.files {
                let path = format!("apps/{name}/files/{path}");
                let mode = if file.executable { 0o700 } else { 0o600 };
                out.write(&archive::file(&path, &file.content, mode, at)).await?;
            }
            if !selection.skipped.contains(&name)
                && let Err(error) = self.write_volumes(&name, out, at).await
            {
                let text = message!(
                    "backup.volumes-failed",
                    "A backup failed while saving the volumes of {app}: {error}.",
                    app = name,
                    error
                );
                let note = Action::Backup(BackupAction::note(text, None, false));
                self.bramble.propose_and_log(note).await;
                return None;
            }
        }
        out.write(&archive::END).await
    }

    async fn write_volumes(&self, app: &str, out: &mut Output, at: Timestamp) -> Result<(), Message> {
        let volumes = self
            .apps
            .export(app)
            .await
            .map_err(|error| error.into_parts().1)?;
        let mut volumes = volumes.into_data_stream();
        let mut parts = Parts::new(volumes_path(app), at);
        loop {
            let (bytes, is_last) = match volumes.next().await {
                Some(Ok(piece)) => (parts.add(&piece), false),
                Some(Err(error)) => return Err(error.to_string().into()),
                None => (parts.flush(), true),
            };
            if !matches!(timeout(STALL_LIMIT, out.write(&bytes)).await, Ok(Some(()))) {
                return Err(message!(
                    "backup.receiver-stopped",
                    "the download was cancelled or stalled"
                ));
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Restores the records of an archive, and then each app that is missing.
    pub(super) async fn restore_archive(
        &self,
        user: &str,
        mut reader: Reader<'_>,
        confirmed: bool,
    ) -> Result<v1::Restored, ApiError> {
        let manifest = read_manifest(&mut reader).await?;
        let (file, key) = self.receive_records(&mut reader).await?;
        let (wanted, kept): (Vec<_>, Vec<_>) =
            manifest.apps.into_iter().partition(|app| self.apps.wants(app));
        let kept = kept.iter().map(|name| message!("backup.app", "app {name}", name));
        let apps = Changes {
            added: count(wanted.len()).into_iter().collect(),
            kept: kept.collect(),
        };
        let mut restored = self.restore(user, file, key, confirmed, apps).await?;
        restored.skipped_apps = manifest.skipped;
        restored.skipped_apps.retain(|app| self.apps.wants(app));
        let mut problems = Vec::new();
        for name in &wanted {
            match self.restore_app(user, &mut reader, name).await {
                Ok(Ok(warnings)) => restored.warnings.extend(warnings.into_iter().map(Into::into)),
                Ok(Err(error)) => problems.push(problem(name, error)),
                Err(error) => {
                    return Err(ApiError::bad_request(message!(
                        "backup.stopped-at-app",
                        "the app {name} and any apps after it were not restored: {error}",
                        name,
                        error
                    )));
                }
            }
        }
        if !problems.is_empty() {
            return Err(ApiError::conflict(message!(
                "backup.apps-not-restored",
                "everything was restored except these apps: {apps}; fix that, and restore the same file again",
                apps = Message::join(", ", problems)
            )));
        }
        reader.end().await?;
        Ok(restored)
    }

    /// Streams an app's volumes to its node, and returns any warnings. The outer error is the file's, and the inner one is
    /// the app's.
    async fn restore_app(
        &self,
        user: &str,
        reader: &mut Reader<'_>,
        name: &str,
    ) -> Result<Result<Vec<Message>, ApiError>, BadBackup> {
        let mut app = read_app(reader, name).await?;
        let warnings = self.apps.forget_lost_images(&mut app).await;
        let stream = volumes_path(name);
        reader.start(&stream).await?;
        let (give, take) = mpsc::channel(WAITING);
        let feed = async move {
            while let Some(bytes) = reader.next(&stream).await? {
                if give.send(bytes).await.is_err() {
                    return Ok(());
                }
            }
            // Without this end marker, the body fails and the app does not start.
            _ = give.send(Bytes::new()).await;
            Ok(())
        };
        let restore = self.apps.restore(user, app, Body::from_stream(pieces(take)));
        let (fed, restored) = tokio::join!(feed, restore);
        fed.map(|()| restored.map(|()| warnings))
    }
}
