//! Updates that can be undone (docs/internals/decisions/0044-apps.md).
//!
//! ```text
//! update:   Preparing ─► Stopping ─► Copying ─► new edition, on trial ─► healthy
//! rollback:              Stopping ─► earlier edition, on the earlier copy
//! ```
//!
//! An update fills a new copy on the home's disk, with the orders of a move. One command then deploys the new [`Edition`] on
//! the home copy, and records the old edition and the new copy as [`Earlier`]. A rollback swaps both in one command too.

mod apply;
pub mod plan;
pub(super) mod view;

use std::{collections::BTreeSet, sync::Arc};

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

    /// The copy that a rollback returns to.
    pub fn earlier_copy(&self) -> Option<Generation> {
        self.earlier.as_ref()?.copy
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

/// An update or a rollback in progress.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pending {
    /// The revision at which the update or rollback started.
    pub id: u64,
    /// The current step.
    pub step: Step,
    /// The update, or `None` for a rollback.
    pub update: Option<Incoming>,
}

/// An edition that waits until the volumes have been copied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Incoming {
    /// The new edition.
    pub edition: Edition,
    /// The new copy.
    pub copy: Location,
    /// Whether the update is abandoned if the copy fails.
    pub is_copy_required: bool,
    /// How to treat [`Updates::earlier`].
    pub retention: Retention,
}

/// How an update treats the existing rollback version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Retention {
    /// Replace the rollback version, and delete its copy.
    Replace,
    /// Replace the rollback version, but keep its copy as unused volumes.
    SetAside,
    /// Keep the rollback version, and keep the new copy as unused volumes.
    Keep,
}

/// The version of an app from before an update.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Earlier {
    /// The earlier edition. Its images are excluded from clean-up.
    pub edition: Edition,
    /// The unused copy with its data, if one was made.
    pub copy: Option<Generation>,
    /// The reason why the volumes were not copied, unless an admin chose to skip the copy.
    pub no_copy: Option<Reason>,
    /// When it was replaced.
    pub replaced_at: Timestamp,
    /// When the app was last updated. This is later if that update followed a failed one.
    pub updated_at: Timestamp,
    /// Whether the app has yet to become healthy after the last update.
    pub is_on_trial: bool,
}

/// Whether an update copies the volumes first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Copying {
    /// The update is abandoned if the copy fails.
    Required,
    /// The update continues if the copy fails.
    Preferred,
    /// No copy is created. The reason is `None` if an admin chose to skip it.
    Skipped(Option<Reason>),
}

/// A change to an app's [`Updates`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Update {
    /// Start an update, or replace the edition of the update in progress.
    Begin {
        /// The version to replace.
        replaces: u64,
        /// The new edition.
        edition: Box<Edition>,
        /// Whether to copy the volumes.
        copying: Copying,
        /// How to treat the earlier version.
        retention: Retention,
        /// The namespaces whose functions may connect to the app, if they change.
        namespaces: Option<BTreeSet<String>>,
        /// Whether a stopped app starts afterwards.
        starts: bool,
    },
    /// Start a rollback.
    RollBack {
        /// The version to replace.
        replaces: u64,
    },
    /// Finish a step.
    Advance {
        /// The [`Pending::id`].
        id: u64,
        /// The step that is complete.
        done: Step,
    },
    /// Finish an update whose copy has failed.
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
        /// The cause, unless an admin cancelled it.
        failure: Option<Reason>,
    },
    /// End the trial.
    Healthy {
        /// The version that was healthy.
        version: u64,
    },
    /// Delete the earlier version and its copy.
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

    /// Returns the images of the app's current, incoming and earlier editions.
    pub(crate) fn all_images(&self) -> impl Iterator<Item = &Arc<ImageFacts>> {
        let incoming = self.updates.incoming().map(|(incoming, _)| &incoming.edition);
        let earlier = self.updates.earlier.as_ref().map(|earlier| &earlier.edition);
        let others = incoming.into_iter().chain(earlier);
        self.images
            .values()
            .chain(others.flat_map(|edition| edition.images.values()))
    }
}

/// Returns the services that would run another image on the app's node with `new`.
pub fn image_changes(state: &State, app: &App, new: &Edition) -> Vec<ImageChange> {
    let platforms = state
        .node(app.home.node)
        .map(|node| node.facts.platforms.as_slice());
    let platforms = platforms.unwrap_or_default();
    // A tag's digest also changes when only the image for another platform does.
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
            // A service with an unknown image may be a removed one under another name.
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

fn describe(image: &str, images: &Images) -> String {
    match images.get(image) {
        Some(facts) => format!("{image} ({:.12})", facts.digest.trim_start_matches("sha256:")),
        None => image.to_owned(),
    }
}
