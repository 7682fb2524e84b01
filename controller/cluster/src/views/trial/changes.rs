//! Says what an update has changed. It names variables, labels and annotations, but never their values.

use std::collections::{BTreeMap, BTreeSet};

use api::{FunctionSpec, Message, message, packages::REQUIREMENTS_FILE};

use crate::functions::{Function, fallback::Fallback, source::SourceVersion};

/// The maximum number of names of one kind.
const MAX_NAMES: usize = 5;

/// Returns a sentence about the differences between `fallback` and the latest version, if there are any.
pub(super) fn since(fallback: &Fallback, function: &Function) -> Option<Message> {
    let mut changes = Vec::from_iter(image(fallback, function));
    if let Some((old, new)) = function
        .older_sources
        .get(&fallback.version)
        .zip(function.source.as_ref())
    {
        changes.extend(files(old, new));
    }
    changes.extend(settings(&fallback.spec, &function.spec));
    (!changes.is_empty()).then(|| {
        let changes = Message::join(", ", changes);
        message!("status.changed", "What changed: {changes}.", changes)
    })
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
    let more = (keys.len() > MAX_NAMES).then_some("…");
    let shown = Vec::from_iter(keys.iter().copied().take(MAX_NAMES).chain(more));
    (!keys.is_empty()).then(|| (keys.len(), shown.join(", ")))
}

fn image(fallback: &Fallback, function: &Function) -> Option<Message> {
    let (before, image) = (&fallback.spec.image, &function.spec.image);
    if before != image {
        return Some(message!(
            "status.changed-image-name",
            "the image (from {before} to {image})",
            before,
            image
        ));
    }
    let (old, new) = function.image_of(fallback.version).zip(function.image.as_ref())?;
    (new.problem.is_none() && old.digest != new.digest).then(|| message!("status.changed-image", "the image"))
}

fn files(old: &SourceVersion, new: &SourceVersion) -> impl Iterator<Item = Message> + use<> {
    let mut texts = changed_keys(&old.source.files, &new.source.files);
    let packages = texts.remove(REQUIREMENTS_FILE);
    let changes = [
        (!texts.is_empty()).then(|| message!("status.changed-code", "the code")),
        packages.then(|| message!("status.changed-packages", "the packages")),
        (old.data_files() != new.data_files()).then(|| message!("status.changed-files", "the data files")),
    ];
    changes.into_iter().flatten()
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
