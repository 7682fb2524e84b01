//! App updates that can be undone (docs/internals/decisions/0044-apps.md).
//!
//! ```text
//! update:   Preparing ─► Stopping ─► Copying ─► new edition, on trial ─► healthy
//! rollback:              Stopping ─► earlier edition, on the earlier copy
//! ```
//!
//! An update first duplicates the app's volumes on the same disk, using the same node orders as a move. One command
//! then deploys the new [`Edition`] on the original volumes, and records the old edition and the duplicate as
//! [`Earlier`]. A rollback switches back to that edition and those volumes, also in one command. Using any other
//! [earlier copy](super::copies) takes the same steps as a rollback.

mod apply;
pub mod begin;
pub mod plan;
pub(super) mod view;

use std::collections::{BTreeMap, BTreeSet};

use api::{Generation, Reason, Timestamp, functions::images::ImageFacts, v1::ImageChange};
use serde::{Deserialize, Serialize};

use super::{App, Images, Location, Outline, Step};
use crate::{sealed::Sealed, state::State};

/// The replicated data about an app's updates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Updates {
    /// The update or rollback in progress.
    pub pending: Option<Pending>,
    /// The version that a rollback returns to.
    pub earlier: Option<Earlier>,
    /// Why the last update or rollback was abandoned, unless the app has been deployed since.
    pub failure: Option<Reason>,
}

impl Updates {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// The update in progress, with its step.
    pub fn incoming(&self) -> Option<(&Incoming, Step)> {
        let pending = self.pending.as_ref()?;
        Some((pending.update.as_ref()?, pending.step))
    }

    /// Whether the app has been updated, but has not been healthy yet.
    pub fn is_on_trial(&self) -> bool {
        self.earlier.as_ref().is_some_and(|earlier| earlier.is_on_trial)
    }

    /// The volume copy that a rollback restores.
    pub fn earlier_copy(&self) -> Option<Generation> {
        self.earlier.as_ref()?.copy
    }

    /// Whether the last update has failed if `service` exits.
    pub(super) fn must_keep_running(&self, service: &str) -> bool {
        self.earlier
            .as_ref()
            .is_some_and(|earlier| earlier.long_running.contains(service))
    }

    /// Returns what remains after a deployment that changes no image. It may turn a server into a one-shot service, but
    /// cannot make a failed update succeed that way.
    pub(super) fn after_deployment(&self) -> Self {
        let mut updates = Self {
            failure: None,
            ..self.clone()
        };
        if let Some(earlier) = updates.earlier.as_mut().filter(|earlier| !earlier.is_on_trial) {
            earlier.long_running.clear();
        }
        updates
    }

    /// Whether the app must be stopped for the step in progress.
    pub(super) fn needs_stop(&self) -> bool {
        self.pending
            .as_ref()
            .is_some_and(|pending| pending.step != Step::Preparing)
    }
}

/// Everything that determines what an app runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Edition {
    /// The encrypted definition.
    pub definition: Sealed,
    /// The non-confidential summary of the definition.
    pub outline: Outline,
    /// The pinned images.
    pub images: Images,
}

/// A service's image.
pub(super) struct Image<'a> {
    pub(super) name: &'a str,
    /// The digest, or the name if the image is not pinned.
    pub(super) id: &'a str,
}

impl<'a> Image<'a> {
    fn of(service: &str, outline: &'a Outline, images: &'a Images) -> Option<Self> {
        let name = &outline.services.get(service)?.image;
        let id = images.get(name).map_or(name, |facts| &facts.digest);
        Some(Self { name, id })
    }
}

impl Edition {
    pub(super) fn image(&self, service: &str) -> Option<Image<'_>> {
        Image::of(service, &self.outline, &self.images)
    }

    /// Returns the id of each service's image.
    pub(super) fn image_ids(&self) -> BTreeMap<&str, &str> {
        let services = self.outline.services.keys();
        services
            .filter_map(|service| Some((service.as_str(), self.image(service)?.id)))
            .collect()
    }

    /// Whether every service of `outline` has the same image in this edition.
    pub(super) fn has_images_of(&self, outline: &Outline, images: &Images) -> bool {
        outline.services.keys().all(|service| {
            let both = self.image(service).zip(Image::of(service, outline, images));
            both.is_some_and(|(own, other)| own.id == other.id)
        })
    }
}

/// An update or a rollback in progress.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pending {
    /// The revision at which the update or rollback started.
    pub id: u64,
    /// The current step.
    pub step: Step,
    /// The update, or `None` for a rollback.
    pub update: Option<Incoming>,
    /// The earlier copy to use, unless it is the one in [`Updates::earlier`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<Generation>,
}

/// A new edition of an app, which is deployed once the app's volumes have been copied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Incoming {
    /// The new edition.
    pub edition: Edition,
    /// Where the volumes are copied to, so that the update can be rolled back.
    pub copy: Location,
    /// Whether the update is abandoned if copying the volumes fails.
    pub is_copy_required: bool,
    /// What to do with the existing rollback version, [`Updates::earlier`].
    pub retention: Retention,
    /// The services that must not exit after the update.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub long_running: BTreeSet<String>,
    /// Whether the standby copy becomes an earlier copy if the volumes are not copied.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_standby_copy: bool,
}

/// How an update treats the existing rollback version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Retention {
    /// Replace the rollback version of a healthy app. Its copy is deleted unless copies are labelled.
    Replace,
    /// Replace the rollback version, but keep its volume copy.
    SetAside,
    /// Keep the existing rollback version. The volume copy that this update makes is kept too.
    Keep,
}

/// The version of an app from before an update.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Earlier {
    /// The earlier edition. Its images are excluded from clean-up.
    pub edition: Edition,
    /// The volume copy that holds the data from before the update, if a copy was made.
    pub copy: Option<Generation>,
    /// The reason why the volumes were not copied, unless an admin chose to skip the copy.
    pub no_copy: Option<Reason>,
    /// When this version was replaced.
    pub replaced_at: Timestamp,
    /// When the app was last updated. This is later than `replaced_at` if a failed update was followed by another
    /// update.
    pub updated_at: Timestamp,
    /// Whether the app has yet to become healthy after the last update.
    pub is_on_trial: bool,
    /// The services that must not exit after the last update, even with code 0.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub long_running: BTreeSet<String>,
    /// If the last update put an earlier image back, the copy that this image last ran on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub matching_copy: Option<Generation>,
}

/// Whether an update copies the volumes first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Copying {
    /// The update is abandoned if copying the volumes fails.
    Required,
    /// The update continues even if copying the volumes fails.
    Preferred,
    /// The volumes are not copied. The reason is `None` if an admin chose to skip the copy.
    Skipped(Option<Reason>),
}

/// A change to an app's [`Updates`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Update {
    /// Start an update. If an update is already in progress, change the edition that it will deploy.
    Begin {
        /// The version to replace.
        replaces: u64,
        /// The new edition.
        edition: Box<Edition>,
        /// Whether to copy the volumes.
        copying: Copying,
        /// What to do with the existing rollback version.
        retention: Retention,
        /// The namespaces whose functions may connect to the app, if they change.
        namespaces: Option<BTreeSet<String>>,
        /// Whether a stopped app starts afterwards.
        starts: bool,
        /// The earlier copies to delete, to make room.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        give_up: BTreeSet<Generation>,
        /// The services that must not exit after the update.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        long_running: BTreeSet<String>,
        /// Whether the standby copy becomes an earlier copy if the volumes are not copied.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_standby_copy: bool,
    },
    /// Start a rollback.
    RollBack {
        /// The version to replace.
        replaces: u64,
    },
    /// Start switching to an earlier copy.
    UseCopy {
        /// The version to replace.
        replaces: u64,
        /// The earlier copy.
        copy: Generation,
    },
    /// Finish a step.
    Advance {
        /// The [`Pending::id`].
        id: u64,
        /// The step that is complete.
        done: Step,
    },
    /// Finish an update although copying the volumes has failed.
    SkipCopy {
        /// The [`Pending::id`].
        id: u64,
        /// The cause.
        reason: Reason,
    },
    /// Abandon the update or rollback.
    Cancel {
        /// The [`Pending::id`].
        id: u64,
        /// Why the update or rollback failed, or `None` if an admin cancelled it.
        failure: Option<Reason>,
    },
    /// Record that the updated app has become healthy, which ends its trial period.
    Healthy {
        /// The version that was healthy.
        version: u64,
    },
    /// Delete the rollback version and its volume copy.
    Forget,
}

impl App {
    /// Returns the app's current edition.
    pub fn edition(&self) -> Edition {
        Edition {
            definition: self.definition.clone(),
            outline: self.outline.clone(),
            images: self.images.clone(),
        }
    }

    /// Returns the images of the update in progress, or else the current images.
    pub fn latest_images(&self) -> &Images {
        let incoming = self.updates.incoming();
        incoming.map_or(&self.images, |(incoming, _)| &incoming.edition.images)
    }
}

/// Returns the services whose image would change, for the platform of the app's node, if `new` were deployed.
pub fn image_changes(state: &State, app: &App, new: &Edition) -> Vec<ImageChange> {
    let platforms = state
        .node(app.home.node)
        .map(|node| node.facts.platforms.as_slice());
    let platforms = platforms.unwrap_or_default();
    // Compare the images for this node's platform, because a tag's digest also changes when only another platform's
    // image is updated.
    let is_same = |old: &ImageFacts, new: &ImageFacts| {
        let variants = old.variant_for(platforms).zip(new.variant_for(platforms));
        match variants.map(|((_, old), (_, new))| (old, new)) {
            Some((old, new)) if old.content.is_some() && new.content.is_some() => old.content == new.content,
            Some((old, new)) if !old.ids.is_disjoint(&new.ids) => true,
            _ => old.digest == new.digest,
        }
    };
    let differs = |from: &String, to: &String| match app.images.get(from).zip(new.images.get(to)) {
        Some((old, new)) => !is_same(old, new),
        None => from != to,
    };
    let old = &app.outline.services;
    let changes = new.outline.services.iter().filter_map(|(service, outline)| {
        let to = &outline.image;
        let before = old.get(service).or_else(|| {
            // A new service with a new image may be a renamed service, so compare it with a service that was removed.
            let (_, removed) = old
                .iter()
                .find(|(name, _)| !new.outline.services.contains_key(*name))?;
            old.values().all(|old| differs(&old.image, to)).then_some(removed)
        });
        let from = &before?.image;
        differs(from, to).then(|| ImageChange {
            service: service.clone(),
            from: describe(from, &app.images),
            to: describe(to, &new.images),
        })
    });
    changes.collect()
}

pub(super) fn describe(image: &str, images: &Images) -> String {
    match images.get(image) {
        Some(facts) => format!("{image} ({:.12})", facts.digest.trim_start_matches("sha256:")),
        None => image.to_owned(),
    }
}
