//! What a card or disk says about the copies of volumes on it.
//!
//! The replicated state can forget a copy, in a recovery or with a reflashed card. Nodes therefore report the copies that
//! their orders do not name, and each copy has a label that describes it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::sync::Order;
use crate::{Generation, Message, Timestamp, encoding::versioned::Versioned, ids::is_dns_label, message};

/// The name of the label in a copy's folder.
pub const LABEL_FILE: &str = "label.json";

/// The header in which a node sends a copy's label along with its volumes.
pub const LABEL_HEADER: &str = "x-bramble-label";

/// The path prefix on the node-to-node port, followed by the id of a copy. `DELETE` removes the images from that copy's
/// label, so that others may run on it.
pub const LABELS_PREFIX: &str = "/v1/apps/labels/";

/// The maximum number of unknown copies in one report.
pub const MAX_REPORTED: usize = 128;

/// The description that is stored with a copy. Disks are not encrypted, so it must never hold variables or files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyLabel {
    /// The app's name.
    pub app: String,
    /// When the copy was made or, if the app has run on it, when these images first did.
    pub at: Timestamp,
    /// Whether the app has run on this very copy.
    pub has_run: bool,
    /// The images that last ran on the data, by service.
    pub images: BTreeMap<String, LabelImage>,
}

impl Versioned for CopyLabel {
    const NAME: &'static str = "label of a copy";
    const VERSION: u32 = 1;
}

/// An image in a [`CopyLabel`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LabelImage {
    /// The name in the Compose file.
    pub name: String,
    /// The digest, or the name of a built-in image.
    pub id: String,
}

impl std::fmt::Display for LabelImage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.id == self.name {
            f.write_str(&self.name)
        } else {
            write!(f, "{} ({:.12})", self.name, self.id.trim_start_matches("sha256:"))
        }
    }
}

impl CopyLabel {
    /// Returns the label for a copy on which `order` starts to run its app.
    pub fn of(order: &Order, at: Timestamp) -> Self {
        let services = order.model.iter().flat_map(|model| &model.services);
        let images = services.map(|(service, settings)| {
            let name = &settings.image;
            let id = order.images.get(name).map_or(name, |facts| &facts.digest);
            let (name, id) = (name.clone(), id.clone());
            (service.clone(), LabelImage { name, id })
        });
        Self {
            app: order.app.clone(),
            at,
            has_run: true,
            images: images.collect(),
        }
    }

    /// Whether every image that last ran on the data is among `ids`.
    pub fn ran_only(&self, ids: &[&str]) -> bool {
        self.images.values().all(|image| ids.contains(&image.id.as_str()))
    }

    /// Whether one of the `doubted` images would take the place of another that has used the data. `ids` has the image of
    /// each service that is to run.
    pub fn rules_out(&self, ids: &BTreeMap<&str, &str>, doubted: &BTreeSet<String>) -> bool {
        let has_run = |id: &str| self.images.values().any(|image| image.id == id);
        let is_one_gone = !self.ran_only(&Vec::from_iter(ids.values().copied()));
        ids.iter().any(|(service, id)| {
            // A service that the label lacks may have been renamed.
            doubted.contains(*id) && !has_run(id) && (self.images.contains_key(*service) || is_one_gone)
        })
    }

    /// Whether the label [rules out](Self::rules_out) the images of `order`.
    pub fn contradicts(&self, order: &Order) -> bool {
        let ordered = Self::of(order, self.at).images;
        let ids = ordered
            .iter()
            .map(|(service, image)| (service.as_str(), image.id.as_str()));
        self.rules_out(&ids.collect(), &order.doubted_images)
    }

    /// Lists the images.
    pub fn image_list(&self) -> String {
        Vec::from_iter(self.images.values().map(ToString::to_string)).join(", ")
    }

    /// Explains why an app does not run on a copy whose label contradicts its order.
    pub fn obstacle(&self) -> Message {
        message!(
            "apps.other-images",
            "the app was not started, because its data last ran with other images: {images}",
            images = self.image_list()
        )
    }
}

/// The folder of a copy: `apps/BRAMBLE/APP-GENERATION` on its card or disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyFolder {
    /// The id of the bramble that made the copy, unless it is this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bramble: Option<String>,
    /// The app's name.
    pub app: String,
    /// The id that the copy had when it was made.
    pub generation: Generation,
}

impl CopyFolder {
    /// Parses the name of a complete copy's folder.
    pub fn parse(bramble: Option<&str>, name: &str) -> Option<Self> {
        let (app, generation) = name.rsplit_once('-')?;
        let folder = Self {
            bramble: bramble.map(str::to_owned),
            app: app.to_owned(),
            generation: generation.parse().ok()?,
        };
        let is_valid = is_dns_label(app) && bramble.is_none_or(is_dns_label) && folder.name() == name;
        is_valid.then_some(folder)
    }

    /// Returns the last part of the folder's path.
    pub fn name(&self) -> String {
        format!("{}-{}", self.app, self.generation)
    }
}

/// A complete copy that a node's orders do not name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FoundCopy {
    /// The USB disk, or `None` for the SD card.
    pub disk: Option<String>,
    /// The copy's folder.
    pub folder: CopyFolder,
    /// The copy's label, if it has one.
    pub label: Option<CopyLabel>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_doubted_image_in_place_of_another_is_ruled_out() {
        let image = |id: &str| LabelImage {
            name: id.to_owned(),
            id: id.to_owned(),
        };
        let images = [
            ("db".to_owned(), image("db:17")),
            ("web".to_owned(), image("web:2")),
        ]
        .into();
        let label = CopyLabel {
            images,
            ..CopyLabel::default()
        };
        let doubted = ["db:16", "web:1", "extra:1"].map(str::to_owned).into();
        for (services, expected) in [
            (&[("db", "db:16"), ("web", "web:1")][..], true),
            (&[("db", "db:16"), ("web", "web:2")], true),
            (&[("db", "db:16")], true),
            (&[("renamed", "db:16"), ("web", "web:2")], true),
            (&[("db", "db:17"), ("web", "web:2"), ("extra", "extra:1")], false),
            (&[("db", "db:18"), ("web", "web:2")], false),
        ] {
            let ids = services.iter().copied().collect();
            assert_eq!(label.rules_out(&ids, &doubted), expected, "{services:?}");
            assert!(!CopyLabel::default().rules_out(&ids, &doubted));
        }
    }

    #[test]
    fn only_folders_of_complete_copies_are_parsed() {
        let folder = CopyFolder::parse(Some("0a1b"), "my-shop-1.25").unwrap();
        assert_eq!((folder.app.as_str(), folder.generation.number), ("my-shop", 25));
        for name in [
            "shop-1.25.part",
            "shop",
            "-1.2",
            "Shop-1.2",
            "shop-1.02",
            "lost+found",
        ] {
            assert_eq!(CopyFolder::parse(None, name), None, "{name}");
        }
        assert_eq!(CopyFolder::parse(Some(".."), "shop-1.2"), None);
    }
}
