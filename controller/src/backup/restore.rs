//! Reads a whole backup, and adds the items that its [plan](super::plan) selects.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Read, Seek as _, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
    sync::Arc,
};

use api::{
    FunctionName, Message, apps::sync::CARD_RESERVE, backup::MAGIC, encoding::versioned::decode, message, v1,
};
use axum::{body::Body, response::IntoResponse as _};
use bytes::Bytes;
use cluster::{
    Action, BackupAction, Command, State,
    backup::{self, DisplacedPupils, Item, Restoration},
    problems::Receiver,
    queue::QueuedCall,
    settings::{SavedSetting, sticks::StickBackups},
};
use futures_util::{StreamExt as _, stream};
use http::StatusCode;
use http_body_util::BodyExt as _;
use tokio::{io::AsyncWriteExt as _, sync::mpsc, task::spawn_blocking};
use zeroize::Zeroizing;

use super::{
    About, Backups, Record,
    apps::RECORDS,
    archive::Reader,
    file::{BadBackup, Content, Head, PassphraseKey, Sealer},
    plan::Plan,
    stick,
    wheels::{Files, all_hashes},
};
use crate::{
    http::ApiError,
    leader::VaultError,
    problems::URL_PURPOSE,
    settings::https::{GIVEN_PURPOSE, seal_chain},
    storage::seal_index,
};

/// The maximum size of a backup file. It allows for a full queue, a full state, and all Python wheels and data files in
/// base64. The storage limits for those files are counted again for each class, because a class may have reached them
/// before it was closed.
const MAX_BYTES: u64 = (512 << 20)
    + (2 + cluster::lessons::MAX_LESSONS as u64) * 3 / 2
        * (cluster::packages::limits::STORAGE_POOL + cluster::functions::data::POOL);

/// The size that is assumed for a file of unknown length.
const ASSUMED_BYTES: u64 = 512 << 20;

/// The maximum length of a line in a backup. One line can hold a function with all its source code and key-value data,
/// or a queued call's request.
const MAX_LINE: u64 = 16 << 20;

/// The maximum total size of the items restored by one Raft command. An item larger than this gets its own command.
const MAX_BATCH_BYTES: usize = 256 << 10;

/// The number of uploaded chunks that are buffered while waiting for writes to the SD card.
const BUFFERED_CHUNKS: usize = 4;

/// The number of queued calls that are stored concurrently. Each can be up to a megabyte.
const CONCURRENT_CALLS: usize = 16;

/// An iterator over a backup's records, each with its length in bytes.
pub(super) struct Records<R>(pub(super) BufReader<Content<R>>);

impl<R: Read> Records<R> {
    fn read(&mut self) -> Result<Option<(usize, Record)>, BadBackup> {
        let mut line = Zeroizing::new(Vec::new());
        let length = self.0.by_ref().take(MAX_LINE).read_until(b'\n', &mut line)?;
        if length == 0 {
            return Ok(None);
        }
        let record = decode(&line).map_err(BadBackup::from)?;
        Ok(Some((length, record)))
    }
}

impl<R: Read> Iterator for Records<R> {
    type Item = Result<(usize, Record), BadBackup>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

pub(super) fn records<'a>(
    file: &'a File,
    key: &PassphraseKey,
) -> Result<Records<BufReader<&'a File>>, BadBackup> {
    let mut file = BufReader::new(file);
    file.rewind()?;
    let head = Head::read(&mut file)?;
    Ok(Records(BufReader::new(head.open(key, file)?)))
}

/// A validated backup in memory. The bulky parts, namely queued calls' requests and Python wheels, stay in the file.
pub(super) struct Backup {
    pub(super) about: About,
    pub(super) records: Vec<Record>,
    calls: Vec<QueuedCall>,
    file: Option<(Arc<File>, PassphraseKey)>,
}

impl Backup {
    pub(super) fn without_records(about: About) -> Self {
        Self {
            about,
            records: Vec::new(),
            calls: Vec::new(),
            file: None,
        }
    }

    pub(super) async fn read(file: File, key: PassphraseKey) -> Result<Self, BadBackup> {
        let read = spawn_blocking(move || {
            let backup = read_backup(&file, &key)?;
            let file = Some((Arc::new(file), key));
            Ok(Self { file, ..backup })
        });
        read.await
            .unwrap_or_else(|error| Err(BadBackup::Io(io::Error::other(error))))
    }
}

fn read_backup(file: &File, key: &PassphraseKey) -> Result<Backup, BadBackup> {
    let mut all = records(file, key)?;
    let about = match all.next().transpose()? {
        // New revisions continue from the backup's revision, so it must not be close to overflowing.
        Some((_, Record::About(about))) if about.revision.0 < 1 << 53 => about,
        _ => return Err(BadBackup::Damaged),
    };
    let mut backup = Backup::without_records(about);
    for record in all {
        match record? {
            (_, Record::Call { call, .. }) => backup.calls.push(call),
            (_, Record::WheelPiece(_)) => {}
            (_, record) => backup.records.push(record),
        }
    }
    Ok(backup)
}

/// Splits the items into batches of one Raft command each, preserving their order.
fn batches(items: impl IntoIterator<Item = (usize, Item)>) -> Vec<Vec<Item>> {
    let (mut parts, mut remaining) = (Vec::<Vec<Item>>::new(), 0);
    for (length, item) in items {
        match parts.last_mut().filter(|_| length <= remaining) {
            Some(batch) => {
                remaining -= length;
                batch.push(item);
            }
            None => {
                remaining = MAX_BATCH_BYTES.saturating_sub(length);
                parts.push(vec![item]);
            }
        }
    }
    parts
}

/// Returns a predicate for the queued calls that still need restoring. A call matches if it belongs to one of
/// `functions` and an earlier restore attempt has not already queued it.
fn missing_calls(state: &State, functions: BTreeSet<FunctionName>) -> impl Fn(&QueuedCall) -> bool + use<> {
    let identity = |call: &QueuedCall| (call.function.clone(), call.id.clone(), call.failed.clone());
    let queued: BTreeSet<_> = state.queue().calls().map(|(_, call, _)| identity(call)).collect();
    move |call| functions.contains(&call.function) && !queued.contains(&identity(call))
}

/// Checks that `free` bytes are enough to restore a backup of `length` bytes, or of [`ASSUMED_BYTES`] if the length is
/// unknown. Restoring needs twice the backup's size: once for the uploaded file, and once for the queued calls and
/// wheels extracted from it. It must also leave the card's reserve free.
fn check_free_space(length: Option<u64>, free: u64) -> Result<(), BadBackup> {
    let needed = length.unwrap_or(ASSUMED_BYTES).min(MAX_BYTES) * 2;
    disk_space::check(needed, CARD_RESERVE, free).map_err(|shortage| BadBackup::NoSpace {
        needed_mb: shortage.needed >> 20,
        free_mb: shortage.free >> 20,
    })
}

/// Creates an unlinked file, which disappears when it is closed or the power fails.
fn unlinked_file(folder: &Path) -> io::Result<File> {
    fs::create_dir_all(folder)?;
    let path = folder.join(format!("restore-{:016x}", fastrand::u64(..)));
    let mut options = File::options();
    let file = options
        .read(true)
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&path)?;
    fs::remove_file(path)?;
    Ok(file)
}

fn too_large() -> ApiError {
    let reason = message!(
        "backup.too-large",
        "the backup is larger than {max} MB",
        max = MAX_BYTES >> 20
    );
    ApiError::with_status(StatusCode::PAYLOAD_TOO_LARGE, reason)
}

impl Backups {
    /// Copies an archive's state records to a temporary file, in the format of a backup without apps. Returns the file
    /// and the random key that encrypts it.
    pub(super) async fn receive_records(
        &self,
        reader: &mut Reader<'_>,
    ) -> Result<(File, PassphraseKey), ApiError> {
        let mut key = PassphraseKey {
            salt: [0; 16],
            key: Zeroizing::default(),
        };
        getrandom::fill(&mut *key.key).map_err(|_| VaultError::Random)?;
        let (mut sealer, head) = Sealer::begin(&key, String::new(), String::new())?;
        let folder = self.dir.clone();
        let created =
            spawn_blocking(move || Ok((unlinked_file(&folder)?, disk_space::Space::at(&folder)?.free))).await;
        let created = created.unwrap_or_else(|error| Err(io::Error::other(error)));
        let (file, free) = created.map_err(BadBackup::Io)?;
        let (mut file, mut length) = (tokio::fs::File::from_std(file), 0);
        file.write_all(&head).await.map_err(BadBackup::Io)?;
        reader.start(RECORDS).await?;
        while let Some(lines) = reader.next(RECORDS).await? {
            length += lines.len() as u64;
            if length > MAX_BYTES {
                return Err(too_large());
            }
            check_free_space(Some(length), free)?;
            file.write_all(&sealer.add(&lines)).await.map_err(BadBackup::Io)?;
        }
        file.write_all(&sealer.finish()).await.map_err(BadBackup::Io)?;
        file.flush().await.map_err(BadBackup::Io)?;
        Ok((file.into_std().await, key))
    }

    /// Saves an uploaded backup to a temporary file on the SD card, because it may not fit in a small Pi's memory. The
    /// file stays encrypted.
    pub(super) async fn receive_backup(&self, length: Option<u64>, mut body: Body) -> Result<File, ApiError> {
        let (sender, mut receiver) = mpsc::channel::<Bytes>(BUFFERED_CHUNKS);
        let folder = self.dir.clone();
        let writer = spawn_blocking(move || -> Result<File, BadBackup> {
            let mut file = unlinked_file(&folder)?;
            let (free, mut received) = (disk_space::Space::at(&folder)?.free, 0);
            check_free_space(length, free)?;
            while let Some(chunk) = receiver.blocking_recv() {
                received += chunk.len() as u64;
                check_free_space(Some(received), free)?;
                file.write_all(&chunk)?;
            }
            file.rewind()?;
            Ok(file)
        });
        let mut length = 0;
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|_| BadBackup::Interrupted)?;
            let chunk = frame.into_data().unwrap_or_default();
            let prefix = &chunk[..chunk.len().min(MAGIC.len())];
            if length == 0 && !MAGIC.as_bytes().starts_with(prefix) {
                // Reject other files early. A large file uploaded by mistake, such as a video, would otherwise fill the
                // SD card.
                return Err(BadBackup::NotABackup.into());
            }
            length += chunk.len() as u64;
            if length > MAX_BYTES {
                return Err(too_large());
            }
            // A failed send means that the writer task has failed. Its error is returned below.
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
        drop(sender);
        let stored = writer
            .await
            .unwrap_or_else(|error| Err(io::Error::other(error).into()));
        Ok(stored?)
    }

    /// Adds the items of `plan` and their queued calls on behalf of `user`.
    pub(super) async fn restore(&self, user: &str, plan: Plan) -> Result<v1::Restored, ApiError> {
        let Plan {
            backup,
            items,
            warnings,
            restoration,
            ..
        } = plan;
        let state = self.bramble.state();
        let mut changes = backup::changes(&state, items.iter());
        let revision = backup.about.revision;
        let functions = backup::with_calls(&state, revision, items.iter());
        let adds_functions = !functions.is_empty();
        let is_missing = missing_calls(&state, functions);
        let calls = backup.calls.into_iter().filter(&is_missing).count();
        if calls > 0 {
            changes.added.push(message!(
                "backup.queued-calls",
                ["1 queued call", "{count} queued calls"],
                count = calls
            ));
        }
        let (files, hashes) = (Files::of(&items), all_hashes(&items));
        let images = backup.about.images.into_iter();
        let images = images
            .filter(|image| items.iter().any(|item| item.runs(image)))
            .collect();
        // Existing items stay out of the log, because they have their old passwords.
        let missing = items
            .into_iter()
            .filter(|item| !backup::already_exists(&state, item));
        let sized = missing.map(|item| (serde_json::to_vec(&item).map_or(0, |json| json.len()), item));
        let actions = batches(sized).into_iter();
        let actions: Vec<_> = actions
            .map(|items| Action::Backup(BackupAction::Restore { revision, items }))
            .collect();
        // Apply the actions to a copy of the state first, so that nothing changes if any of them is refused.
        let mut trial = State::clone(&state);
        drop(state);
        for action in &actions {
            let action = cluster::leader::admission::admit(&trial, &[], action.clone())?.action;
            let command = Command::by_user(user, self.bramble.clock.wall(), action);
            trial.apply(command).into_result()?;
        }
        drop(trial);
        if let Some(restoration) = restoration {
            self.track(user, restoration).await?;
        }
        // Whatever is selected, the backup may have the only intact copy of a file that is in use.
        let wanted = &hashes | &self.bramble.memory().lost_files;
        if let Some((file, key)) = backup.file.clone().filter(|_| !wanted.is_empty()) {
            self.store_wheels(file, key, wanted).await?;
        }
        let missing_files = self.unreadable(files).await.warning();
        for action in actions {
            self.bramble.change(user, action).await?;
        }
        let created = backup.about.at.to_rfc3339();
        if !changes.added.is_empty() {
            let (bramble, added) = (&backup.about.bramble, Message::join(", ", changes.added.clone()));
            let text = message!(
                "backup.restored",
                "A backup of {bramble} from {time} was restored: {added}.",
                bramble,
                time = created,
                added
            );
            let note = BackupAction::note(text, None, false);
            self.bramble.change(user, note).await?;
        }
        if let Some((file, key)) = backup.file.filter(|_| calls > 0) {
            self.requeue_calls(file, key, is_missing).await?;
        }
        if adds_functions {
            // An empty `Restore` command marks the restore as finished, so that restoring again does not queue the same
            // calls twice.
            let items = Vec::new();
            self.bramble
                .change(user, BackupAction::Restore { revision, items })
                .await?;
        }
        Ok(v1::Restored {
            bramble: backup.about.bramble,
            made: created,
            added: changes.added,
            kept: changes.kept,
            images,
            warnings: warnings
                .into_iter()
                .chain(missing_files)
                .map(Into::into)
                .collect(),
            ..v1::Restored::default()
        })
    }

    /// Records the progress of the restore into a new bramble. Until every controller can read it, an interrupted restore
    /// is resumed by selecting what is missing.
    async fn track(&self, user: &str, restoration: Restoration) -> Result<(), ApiError> {
        let is_known = self.bramble.state().restoration() == Some(restoration);
        if !is_known && self.bramble.controllers_are_current() {
            self.bramble
                .change(user, BackupAction::TrackRestoration { restoration })
                .await?;
        }
        Ok(())
    }

    /// Ends the `restoration` of a [`Plan`], once its apps have been restored too.
    pub(super) async fn finish(&self, user: &str, restoration: Option<Restoration>) -> Result<(), ApiError> {
        if restoration.is_some() {
            self.track(user, Restoration::Over).await?;
        }
        Ok(())
    }

    /// Converts a record to a state item, or returns `None` if it is not part of the state. A secret keeps its name, but
    /// is encrypted for the name under which it is restored.
    pub(super) fn item(
        &self,
        state: &State,
        displaced: &DisplacedPupils,
        record: Record,
    ) -> Result<Option<Item>, VaultError> {
        Ok(Some(match record {
            Record::Item(item) => item,
            Record::Secret { name, value } => {
                let value = self.vault.seal(state, &displaced.secret(&name), &value.0)?;
                Item::Secret { name, value }
            }
            Record::Sticks { salt, key } => Item::Setting(SavedSetting::Sticks(StickBackups {
                salt,
                key: self.vault.seal_for(state, stick::KEY_PURPOSE, &key.0)?,
                last: None,
            })),
            Record::Certificate(given) => Item::Setting(SavedSetting::Certificate(seal_chain(
                &self.vault,
                state,
                GIVEN_PURPOSE,
                given,
            )?)),
            Record::Receiver { format, url } => Item::Setting(SavedSetting::Receiver(Receiver {
                format,
                url: self.vault.seal_for(state, URL_PURPOSE, &url.0)?,
            })),
            Record::Heartbeat(url) => Item::Setting(SavedSetting::Heartbeat(self.vault.seal_for(
                state,
                URL_PURPOSE,
                &url.0,
            )?)),
            Record::PackageIndex(urls) => {
                let urls: Vec<String> = String::from_utf8_lossy(&urls.0)
                    .lines()
                    .map(str::to_owned)
                    .collect();
                Item::PackageIndex(seal_index(&self.vault, state, &urls)?)
            }
            Record::About(_) | Record::Call { .. } | Record::WheelPiece(_) => return Ok(None),
        }))
    }

    /// Queues each call in the backup `file` for which `is_missing` returns `true`.
    async fn requeue_calls(
        &self,
        file: Arc<File>,
        key: PassphraseKey,
        is_missing: impl Fn(&QueuedCall) -> bool + Send + 'static,
    ) -> Result<(), ApiError> {
        let (sender, receiver) = mpsc::channel::<(QueuedCall, Vec<u8>)>(CONCURRENT_CALLS);
        // The file has already been validated, so errors can be ignored.
        spawn_blocking(move || {
            let records = records(&file, &key).into_iter().flatten();
            for (_, record) in records.map_while(Result::ok) {
                if let Record::Call { call, request } = record
                    && is_missing(&call)
                    && sender.blocking_send((call, request.bytes().to_vec())).is_err()
                {
                    return;
                }
            }
        });
        let calls = stream::unfold(receiver, |mut receiver| async move {
            let call = receiver.recv().await?;
            Some((call, receiver))
        });
        let queued = calls.map(|(call, request)| self.queue.requeue(call, request));
        let outcomes: Vec<_> = queued.buffered(CONCURRENT_CALLS).collect().await;
        let lost = outcomes.iter().filter(|outcome| outcome.is_err()).count();
        match outcomes.into_iter().find_map(Result::err) {
            None => Ok(()),
            Some(error) => Err(ApiError::with_status(
                error.clone().into_response().status(),
                message!(
                    "backup.calls-not-restored",
                    [
                        "everything was restored except 1 queued call: {error}",
                        "everything was restored except {count} queued calls: {error}"
                    ],
                    error,
                    count = lost
                ),
            )),
        }
    }
}

#[cfg(test)]
mod tests;
