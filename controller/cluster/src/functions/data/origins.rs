//! Remembers which uploads console runs have superseded, so that `bramble up` does not send them again.

use std::collections::{BTreeMap, BTreeSet};

use api::functions::source::{DataFile, MAX_DATA_FILES};
use serde::{Deserialize, Serialize};

use super::earlier::Contents;
use crate::functions::{Function, source::SourceVersion};

/// The origins of a function's files, by path.
pub type Origins = BTreeMap<String, Origin>;

/// Where the contents of a file came from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The contents, or `None` if a run deleted the file. The record applies only while these are current, because
    /// saving source code changes files without updating it.
    pub file: Option<DataFile>,
    /// The hashes that the last upload may have had. Empty if `file` itself was uploaded.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub superseded: BTreeSet<String>,
}

/// Returns the hash of an empty file. An unrecorded upload is assumed to have been empty, as most data files start out.
fn empty_hash() -> String {
    DataFile::of(&[]).sha256
}

/// Returns the origin of the current contents of `path`, if it is known.
pub(crate) fn find<'a>(function: &'a Function, path: &str) -> Option<&'a Origin> {
    let origin = function.earlier_files.origins.get(path)?;
    (origin.file == function.source.as_ref()?.file(path)).then_some(origin)
}

/// Returns the superseded uploads of each file that runs have changed, or may have changed without a record.
pub(crate) fn superseded(function: &Function) -> BTreeMap<String, BTreeSet<String>> {
    let mut uploads = BTreeMap::new();
    let Some(current) = &function.source else {
        return uploads;
    };
    let filled = current.data.iter().filter(|(_, stored)| stored.file.bytes > 0);
    uploads.extend(filled.map(|(path, _)| (path.clone(), BTreeSet::from([empty_hash()]))));
    if current.by_run
        && let Some(saved) = function.sources().rfind(|saved| !saved.by_run)
    {
        let changed = saved
            .source
            .files
            .iter()
            .filter(|(path, text)| current.source.files.get(*path) != Some(*text));
        uploads.extend(changed.map(|(path, text)| {
            (
                path.clone(),
                BTreeSet::from([DataFile::of(text.as_bytes()).sha256]),
            )
        }));
    }
    for path in function.earlier_files.origins.keys() {
        uploads.extend(find(function, path).map(|origin| (path.clone(), origin.superseded.clone())));
    }
    uploads.retain(|_, hashes| !hashes.is_empty());
    uploads
}

/// Returns the origins of `files` after they have been uploaded.
pub(super) fn uploaded(files: Contents) -> Origins {
    let origin = |file| Origin {
        file,
        superseded: BTreeSet::new(),
    };
    files
        .into_iter()
        .map(|(path, file)| (path, origin(file)))
        .collect()
}

/// Returns the origins of `files` after a run has written them, or after they have been restored.
pub(super) fn written(function: &Function, current: &SourceVersion, files: Contents) -> Origins {
    let (mut known, mut origins) = (superseded(function), Origins::new());
    for (path, file) in files {
        let mut superseded = known.remove(&path).unwrap_or_default();
        if superseded.is_empty() || find(function, &path).is_none() {
            superseded.insert(current.file(&path).map_or_else(empty_hash, |file| file.sha256));
        }
        origins.insert(path, Origin { file, superseded });
    }
    origins
}

/// Removes the origins that no longer apply, and limits those of deleted files.
pub(super) fn prune(origins: &mut Origins, current: Option<&SourceVersion>) {
    let (empty_hash, mut deleted) = (empty_hash(), 0..MAX_DATA_FILES);
    origins.retain(|path, origin| {
        let was_uploaded = origin.superseded.iter().any(|hash| *hash != empty_hash);
        current.is_some_and(|current| current.file(path) == origin.file)
            && (origin.file.is_some() || (was_uploaded && deleted.next().is_some()))
    });
}
