//! Builds the image list for the API.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    FunctionName, NodeId, Platform,
    functions::images::{ImageFacts, Reference, built_in},
    ids::DEFAULT_NAMESPACE,
    v1,
};

use super::{NodeImage, node_images};
use crate::{
    access::visibility::{is_limited, manages_namespace, may_view_listed},
    functions::Function,
    nodes::reports::Reports,
    state::State,
};

/// The image that a name in the list refers to.
#[derive(Debug, Default)]
struct Entry<'a> {
    digest: &'a str,
    platforms: BTreeSet<Platform>,
    size_bytes: u64,
    /// The platforms and content hashes that identify copies of this image.
    contents: BTreeSet<(&'a Platform, &'a str)>,
}

impl<'a> Entry<'a> {
    fn of(facts: &'a ImageFacts, images: &[NodeImage<'a>]) -> Self {
        let mut entry = Self {
            digest: &facts.digest,
            platforms: facts.variants.keys().cloned().collect(),
            ..Self::default()
        };
        for found in images.iter().filter(|found| facts.matches(found.image)) {
            entry.add(found);
        }
        let sizes = facts.variants.values().map(|variant| variant.size_bytes);
        entry.size_bytes = entry.size_bytes.max(sizes.max().unwrap_or(0));
        entry
    }

    fn add(&mut self, found: &NodeImage<'a>) {
        let image = found.image;
        self.platforms.insert(image.platform.clone());
        self.contents.insert((&image.platform, &image.content));
        self.size_bytes = self.size_bytes.max(image.size_bytes);
    }

    /// Whether this is the image that `facts` describes.
    fn matches(&self, facts: &ImageFacts, images: &[NodeImage<'_>]) -> bool {
        facts.digest == self.digest
            || images
                .iter()
                .any(|found| facts.matches(found.image) && self.has_copy(found))
    }

    fn has_copy(&self, found: &NodeImage<'_>) -> bool {
        let content = (&found.image.platform, found.image.content.as_str());
        self.contents.contains(&content)
    }
}

/// Lists by name all images that a node holds, that were pushed to the bramble, or that a function or app uses.
pub fn list(state: &State, reports: &Reports) -> Vec<v1::Image> {
    let images: Vec<NodeImage<'_>> = node_images(state, reports).collect();
    let entries = entries(state, &images);
    entries
        .iter()
        .map(|(name, entry)| view(state, &images, name, entry))
        .collect()
}

/// Like [`list`], but only what `user` may see. A limited user sees the built-in images and those that their namespaces run.
pub fn list_for(state: &State, reports: &Reports, user: &str) -> Vec<v1::Image> {
    let mut listed = list(state, reports);
    if is_limited(state, user) {
        let functions = state.functions().iter();
        // A function that is still waiting for its image does not count, because anyone can enter any name.
        let own = functions.filter(|(name, function)| {
            manages_namespace(state, user, name.namespace()) && !function.lacks_image()
        });
        let own: BTreeSet<_> = own
            .map(|(name, function)| (familiar_name(&function.spec.image), short_name(name)))
            .collect();
        listed.retain(|image| {
            let mut users = image.used_by.iter();
            image.built_in || users.any(|name| own.contains(&(image.name.clone(), name.clone())))
        });
    }
    for image in &mut listed {
        image.used_by.retain(|name| may_view_listed(state, user, name));
    }
    listed
}

/// Returns the list entry for the image `name`, and the image's id on each node that holds it.
pub fn copies(state: &State, reports: &Reports, name: &str) -> Option<(v1::Image, Vec<(NodeId, String)>)> {
    let images: Vec<NodeImage<'_>> = node_images(state, reports).collect();
    let entries = entries(state, &images);
    let (name, entry) = entries.get_key_value(name)?;
    let copies = images.iter().filter(|found| entry.has_copy(found));
    let copies = copies.map(|found| (found.node, found.image.id.clone())).collect();
    Some((view(state, &images, name, entry), copies))
}

fn entries<'a>(state: &'a State, images: &[NodeImage<'a>]) -> BTreeMap<String, Entry<'a>> {
    let mut entries: BTreeMap<String, Entry<'_>> = BTreeMap::new();
    for (name, facts) in state.pushed_images() {
        entries.insert(name.clone(), Entry::of(facts, images));
    }
    for found in images {
        for name in &found.image.names {
            if state.pushed_images().contains_key(name) {
                continue;
            }
            let entry = entries.entry(name.clone()).or_default();
            if entry.digest.is_empty() {
                entry.digest = &found.image.id;
            }
            entry.add(found);
        }
    }
    for function in state.functions().values() {
        if let Some(facts) = function.image.as_deref().filter(|facts| facts.problem.is_none()) {
            let entry = || Entry::of(facts, images);
            entries
                .entry(familiar_name(&function.spec.image))
                .or_insert_with(entry);
        }
    }
    for (name, facts) in state.apps().iter().flat_map(|(_, app)| &app.images) {
        entries
            .entry(familiar_name(name))
            .or_insert_with(|| Entry::of(facts, images));
    }
    // List the remaining images that Bramble put on a node by their id, such as one whose name now refers to a newer
    // image.
    for found in images.iter().filter(|found| found.image.brought.is_some()) {
        if !entries.values().any(|entry| entry.has_copy(found)) {
            let entry = entries.entry(found.image.id.clone()).or_default();
            entry.digest = &found.image.id;
            entry.add(found);
        }
    }
    entries
}

fn view(state: &State, images: &[NodeImage<'_>], name: &str, entry: &Entry<'_>) -> v1::Image {
    let holders = images.iter().filter(|found| entry.has_copy(found));
    let nodes: BTreeSet<String> = holders.map(|found| state.node_name(found.node)).collect();
    let users = state
        .functions()
        .iter()
        .filter(|(_, function)| uses(function, images, name, entry));
    let apps = state.apps().iter().filter(|(name, app)| {
        state
            .apps()
            .all_images(name, app)
            .any(|facts| entry.matches(facts, images))
    });
    v1::Image {
        digest: entry.digest.to_owned(),
        platforms: entry.platforms.iter().map(ToString::to_string).collect(),
        size_bytes: entry.size_bytes,
        nodes: nodes.into_iter().collect(),
        used_by: users
            .map(|(name, _)| short_name(name))
            .chain(apps.map(|(name, _)| format!("app/{name}")))
            .collect(),
        built_in: built_in(name).is_some(),
        name: name.to_owned(),
    }
}

/// Whether `function` runs this image. Compares the image that was pinned at deployment, or the image name if nothing
/// is pinned yet.
fn uses(function: &Function, images: &[NodeImage<'_>], name: &str, entry: &Entry<'_>) -> bool {
    let is_found = |facts: &&Arc<ImageFacts>| facts.problem.is_none();
    let by_name =
        function.image.iter().find(is_found).is_none() && familiar_name(&function.spec.image) == name;
    let mut pinned = function
        .image
        .iter()
        .chain(function.older_images.values())
        .filter(is_found);
    by_name || pinned.any(|facts| entry.matches(facts, images))
}

/// Returns a function's name, omitting the default namespace.
fn short_name(name: &FunctionName) -> String {
    if name.namespace() == DEFAULT_NAMESPACE {
        name.name().to_owned()
    } else {
        name.to_string()
    }
}

/// Returns an image's name as users write it. An invalid reference is returned unchanged.
pub(super) fn familiar_name(image: &str) -> String {
    image
        .parse::<Reference>()
        .map_or_else(|_| image.to_owned(), |reference| reference.to_string())
}
