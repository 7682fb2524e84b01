//! Finds the images whose files differ from their digests, and keeps them from starting. [`super::healing`] replaces them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use api::{
    Message, message,
    nodes::sensors::{Severity, Warning},
    problems::ProblemKind,
};
use bollard::{
    Docker,
    errors::Error,
    models::ImageInspect,
    query_parameters::{InspectImageOptions, ListImagesOptions},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tracing::warn;

use super::{arrivals::cleanup::is_intact, blocking, image_disk::ImageDisk, marks};
use crate::engine::{EngineError, docker::client::status};

/// The name of the [`Record`] in the node's state directory.
const FILE: &str = "image-checks.json";

/// The number of images that a warning names.
const MAX_NAMED: usize = 8;

/// The results that outlive the program.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// Whether the images that predate this record have been checked. They may never have been synced to the card.
    pub(super) has_checked_all: bool,
    /// The damaged images, by id.
    pub(super) damaged: BTreeMap<String, Damaged>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Damaged {
    pub(super) name: String,
    /// The digest of the lowest layer. Only images with the same one can share its files.
    base: String,
    pub(super) obstacle: Option<Obstacle>,
}

/// Why a damaged image is not replaced automatically.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Obstacle {
    /// No other Pi and no registry has it.
    LastCopy,
    /// Another program has added it or uses it.
    Foreign,
    /// It has been replaced too often.
    Repeated,
}

/// Why an image is checked. A precaution does not use up the one check after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Occasion {
    Precaution,
    Failure,
}

/// This node's knowledge of damaged images. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Damage(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// Without a file, results last only as long as the program.
    file: Option<PathBuf>,
    record: Mutex<Record>,
    /// The ids or names of the images that have failed to start.
    suspects: Mutex<BTreeSet<String>>,
    /// The lowest layers of the images that were damaged while this program ran. An image that could not be checked may
    /// keep such a layer, and a replacement would then reuse it.
    bases: Mutex<BTreeSet<String>>,
    /// The latest check of each image by this program. The lock is held during a check.
    checked: tokio::sync::Mutex<BTreeMap<String, Occasion>>,
    /// Held while the file is written.
    writing: tokio::sync::Mutex<()>,
    changed: Notify,
}

/// Notes that the node with this state directory is new, so that it does not check the images that it finds.
///
/// # Errors
/// The directory is not writable.
pub fn skip_first_check(state_dir: &Path) -> io::Result<()> {
    let record = Record {
        has_checked_all: true,
        ..Record::default()
    };
    fs::write(state_dir.join(FILE), serde_json::to_vec(&record)?)
}

fn base(image: &ImageInspect) -> String {
    let layers = image.root_fs.as_ref().and_then(|root| root.layers.as_ref());
    layers
        .and_then(|layers| layers.first().cloned())
        .unwrap_or_default()
}

/// Returns an image's name, or else its id.
fn name(image: &ImageInspect) -> String {
    let names = image.repo_tags.iter().chain(&image.repo_digests).flatten();
    let mut names = names.filter(|name| !marks::is_mark(name)).chain(&image.id);
    names.next().cloned().unwrap_or_default()
}

async fn find(docker: &Docker, image: &str) -> Result<Option<ImageInspect>, Error> {
    match docker.inspect_image(image, None::<InspectImageOptions>).await {
        Err(error) if status(&error) == Some(404) => Ok(None),
        found => found.map(Some),
    }
}

impl Damage {
    pub(super) fn open(state_dir: &Path) -> Self {
        let file = state_dir.join(FILE);
        let record = serde_json::from_slice(&fs::read(&file).unwrap_or_default());
        let record: Record = record.unwrap_or_default();
        Self(Arc::new(Inner {
            file: Some(file),
            bases: Mutex::new(record.damaged.values().map(|image| image.base.clone()).collect()),
            record: Mutex::new(record),
            ..Inner::default()
        }))
    }

    pub(super) fn record(&self) -> Record {
        self.0.record.lock().clone()
    }

    /// Changes the record, and saves it if necessary.
    pub(super) async fn update(&self, change: impl FnOnce(&mut Record)) {
        let _turn = self.0.writing.lock().await;
        let mut record = self.record();
        change(&mut record);
        if std::mem::replace(&mut *self.0.record.lock(), record.clone()) == record {
            return;
        }
        self.0.changed.notify_one();
        let Some(file) = self.0.file.clone() else { return };
        let save =
            move || durable::replace(&file, 0o600, |file| file.write_all(&serde_json::to_vec(&record)?));
        if let Err(error) = blocking(save).await {
            warn!(%error, "failed to save the list of damaged images");
        }
    }

    /// Waits for a new suspect, or a change to the record.
    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    pub(in super::super) fn is_known(&self, id: &str) -> bool {
        self.0.record.lock().damaged.contains_key(id)
    }

    /// Asks for a check of an image that has failed to start.
    pub(in super::super) fn suspect(&self, image: &str) {
        self.0.suspects.lock().insert(image.to_owned());
        self.0.changed.notify_one();
    }

    pub(super) fn next_suspect(&self) -> Option<String> {
        self.0.suspects.lock().pop_first()
    }

    /// Forgets an image that has been removed. It may return with the same id.
    pub(super) async fn forget(&self, id: &str) {
        self.0.checked.lock().await.remove(id);
        self.update(|record| _ = record.damaged.remove(id)).await;
    }

    /// Fails if the image `id` is damaged. It is checked only if it may share files with a damaged one.
    pub(in super::super) async fn admit(&self, docker: &Docker, id: &str) -> Result<(), EngineError> {
        if self.0.bases.lock().is_empty() {
            return Ok(());
        }
        if !self.is_known(id) {
            _ = Box::pin(self.check_if_related(docker, id)).await;
        }
        match self.0.record.lock().damaged.get(id) {
            Some(Damaged { name, .. }) => Err(EngineError::Refused(message!(
                "images.damaged",
                "the image {name} is damaged on this Pi; if it is not replaced automatically, remove the damaged images under Images or with `bramble image remove --damaged`, and push it again",
                name
            ))),
            None => Ok(()),
        }
    }

    /// Compares an image with its digests, unless this program has done so before. If it is damaged, also checks the
    /// images that may share its files.
    pub(super) async fn check(&self, docker: &Docker, image: &str, occasion: Occasion) -> Result<(), Error> {
        let mut result = Ok(());
        if let Some(image) = find(docker, image).await?
            && self.finds_damage(docker, image, occasion).await?
        {
            // The damage may be newer than their last check.
            self.0.checked.lock().await.clear();
            for other in docker.list_images(None::<ListImagesOptions>).await? {
                result = result.and(self.check_if_related(docker, &other.id).await);
            }
        }
        result
    }

    async fn check_if_related(&self, docker: &Docker, id: &str) -> Result<(), Error> {
        if let Some(image) = find(docker, id).await?
            && self.is_related(&image)
        {
            self.finds_damage(docker, image, Occasion::Precaution).await?;
        }
        Ok(())
    }

    fn is_related(&self, image: &ImageInspect) -> bool {
        self.0.bases.lock().contains(&base(image))
    }

    async fn finds_damage(
        &self,
        docker: &Docker,
        image: ImageInspect,
        occasion: Occasion,
    ) -> Result<bool, Error> {
        let (id, mut checked) = (image.id.clone().unwrap_or_default(), self.0.checked.lock().await);
        if checked.get(&id) >= Some(&occasion) || self.is_known(&id) {
            return Ok(false);
        }
        let (disk, bytes) = (
            ImageDisk::try_of(docker).await?,
            image.size.unwrap_or(0).unsigned_abs(),
        );
        // A check needs as much room as an export. A full card is no sign of damage.
        disk.check_export(bytes)
            .map_err(|_| io::Error::from(io::ErrorKind::StorageFull))?;
        let outcome = is_intact(docker, &id).await;
        // An image that cannot be checked is not tried again at each crash.
        if outcome.is_ok() || docker.ping().await.is_ok() {
            checked.insert(id.clone(), occasion);
        }
        let is_damaged = !outcome?;
        if is_damaged {
            self.0.bases.lock().insert(base(&image));
            let damaged = Damaged {
                name: name(&image),
                base: base(&image),
                obstacle: None,
            };
            self.update(|record| _ = record.damaged.insert(id.clone(), damaged))
                .await;
        }
        Ok(is_damaged)
    }

    /// Returns the warning about the damaged images that need a person.
    pub(in super::super) fn warning(&self) -> Option<Warning> {
        self.0.record.lock().warning()
    }
}

impl Record {
    fn warning(&self) -> Option<Warning> {
        let names = |obstacle| {
            let images = self
                .damaged
                .values()
                .filter(|image| image.obstacle == Some(obstacle));
            let mut names = Vec::from_iter(images.map(|image| image.name.as_str()));
            if names.len() > MAX_NAMED {
                names.splice(MAX_NAMED.., ["…"]);
            }
            (!names.is_empty()).then(|| names.join(", "))
        };
        // The first two also make repairs of the images that share their layers fail.
        let (sentence, fix): (Message, _) = if let Some(images) = names(Obstacle::LastCopy) {
            (
                message!(
                    "images.damaged-last-copy",
                    "These images are damaged, and no other Pi has them: {images}. They cannot start, and other images with the same layers cannot be repaired.",
                    images
                ),
                message!(
                    "images.damaged-last-copy-fix",
                    "Remove the damaged images under Images, or with `bramble image remove --damaged`. Then upload or build them again, or run `bramble image push`."
                ),
            )
        } else if let Some(images) = names(Obstacle::Foreign) {
            (
                message!(
                    "images.damaged-foreign",
                    "These images are damaged, but another program has added them or uses them: {images}. Images with the same layers cannot be repaired.",
                    images
                ),
                message!(
                    "images.damaged-foreign-fix",
                    "On that computer, remove their containers with `docker rm`, and the images with `docker image rm`."
                ),
            )
        } else {
            (
                message!(
                    "images.damaged-repeatedly",
                    "These images keep getting damaged, so they are no longer replaced automatically: {images}.",
                    images = names(Obstacle::Repeated)?
                ),
                message!(
                    "images.damaged-repeatedly-fix",
                    "The card may be failing. Download a backup, and replace the card. To try once more, run `bramble image remove --damaged`."
                ),
            )
        };
        Some(Warning::new(
            ProblemKind::ImageDamaged,
            Severity::Serious,
            sentence,
            fix,
        ))
    }
}
