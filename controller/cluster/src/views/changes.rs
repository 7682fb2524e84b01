//! Says what a version has changed. It names variables, labels and annotations, but never their values.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionSpec, Message,
    functions::{
        images::ImageFacts,
        source::{DataFiles, Source},
    },
    message,
    packages::REQUIREMENTS_FILE,
};

use crate::{
    functions::{Function, fallback::Fallback},
    lists::abridged,
};

/// The maximum number of names of one kind.
const MAX_NAMES: usize = 5;

/// What a version consists of.
pub(super) struct Parts<'a> {
    pub(super) spec: &'a FunctionSpec,
    pub(super) image: Option<&'a ImageFacts>,
    pub(super) source: Option<&'a Source>,
    pub(super) data: DataFiles,
}

/// Returns a sentence about the differences between `fallback` and the latest version, if there are any.
pub(super) fn since(fallback: &Fallback, function: &Function) -> Option<Message> {
    let old = (
        &fallback.spec,
        fallback.version,
        function.older_sources.get(&fallback.version),
    );
    let new = (&function.spec, function.version, function.source.as_ref());
    let [old, new] = [old, new].map(|(spec, version, saved)| Parts {
        spec,
        image: function.image_of(version).map(|facts| &**facts),
        source: saved.map(|saved| &*saved.source),
        data: saved.map_or_default(|saved| saved.data_files()),
    });
    let changes = between(&old, &new, |_| false);
    (!changes.is_empty()).then(|| {
        let changes = Message::join(", ", changes);
        message!("status.changed", "What changed: {changes}.", changes)
    })
}

/// Lists the differences between two versions, apart from those in the files that runs have written.
pub(super) fn between(old: &Parts<'_>, new: &Parts<'_>, is_written: impl Fn(&str) -> bool) -> Vec<Message> {
    let mut changes = Vec::from_iter(image(old, new));
    if let Some((before, after)) = old.source.zip(new.source) {
        let mut texts = changed_keys(&before.files, &after.files);
        let packages = texts.remove(REQUIREMENTS_FILE);
        let any_deployed = |paths: BTreeSet<&str>| !paths.into_iter().all(&is_written);
        let data = changed_keys(&old.data, &new.data);
        changes.extend(any_deployed(texts).then(|| message!("status.changed-code", "the code")));
        changes.extend(packages.then(|| message!("status.changed-packages", "the packages")));
        changes.extend(any_deployed(data).then(|| message!("status.changed-files", "the data files")));
    }
    changes.extend(settings(old.spec, new.spec));
    changes
}

/// Returns the keys whose values differ.
fn changed_keys<'a, T: PartialEq>(
    old: &'a BTreeMap<String, T>,
    new: &'a BTreeMap<String, T>,
) -> BTreeSet<&'a str> {
    let changed = old
        .keys()
        .chain(new.keys())
        .filter(|key| old.get(*key) != new.get(*key));
    changed.map(String::as_str).collect()
}

/// Returns the number and a short list of the keys whose values differ.
fn names(old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> Option<(usize, String)> {
    let keys = changed_keys(old, new);
    (!keys.is_empty()).then(|| (keys.len(), abridged(keys, MAX_NAMES)))
}

fn image(old: &Parts<'_>, new: &Parts<'_>) -> Option<Message> {
    let (before, image) = (&old.spec.image, &new.spec.image);
    if before != image {
        return Some(message!(
            "status.changed-image-name",
            "the image (from {before} to {image})",
            before,
            image
        ));
    }
    let (old, new) = old.image.zip(new.image)?;
    (new.problem.is_none() && old.digest != new.digest).then(|| message!("status.changed-image", "the image"))
}

fn settings(old: &FunctionSpec, new: &FunctionSpec) -> impl Iterator<Item = Message> + use<> {
    let changes = [
        (old.process != new.process).then(|| message!("status.changed-process", "the process")),
        names(&old.env, &new.env).map(|(count, names)| {
            message!(
                "status.changed-variables",
                ["the variable {names}", "the variables {names}"],
                count,
                names
            )
        }),
        (old.secrets != new.secrets).then(|| message!("status.changed-secrets", "the secrets")),
        (old.limits != new.limits || old.requests != new.requests)
            .then(|| message!("status.changed-resources", "the memory or CPU")),
        (old.constraints != new.constraints)
            .then(|| message!("status.changed-constraints", "the constraints")),
        (old.read_only_root != new.read_only_root)
            .then(|| message!("status.changed-read-only", "the read-only setting")),
        names(&old.labels, &new.labels).map(|(count, names)| {
            message!(
                "status.changed-labels",
                ["the label {names}", "the labels {names}"],
                count,
                names
            )
        }),
        names(&old.annotations, &new.annotations).map(|(count, names)| {
            message!(
                "status.changed-annotations",
                ["the annotation {names}", "the annotations {names}"],
                count,
                names
            )
        }),
    ];
    changes.into_iter().flatten()
}
