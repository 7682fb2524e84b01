//! API responses about source code and its versions.

use std::sync::Arc;

use api::{FunctionName, v1};

use crate::{
    functions::{
        data::origins,
        source::{SourceVersion, changes},
    },
    state::State,
};

/// Returns the current source code of the function `name`, or `None` if it runs an image.
pub fn source(state: &State, name: &FunctionName) -> Option<v1::FunctionSource> {
    let function = state.function(name)?;
    let current = function.source.as_ref()?;
    let summary = |version: &SourceVersion| v1::SourceVersion {
        version: version.version,
        at: version.at.to_rfc3339(),
        by: version.by.to_string(),
        bytes: version.source.bytes(),
        by_run: version.by_run,
    };
    Some(v1::FunctionSource {
        runtime: current.source.runtime,
        version: current.version,
        files: current.source.files.clone(),
        data: current.data_files(),
        superseded: origins::superseded(function),
        versions: function
            .sources()
            .rev()
            .map(|version| summary(&version))
            .collect(),
    })
}

/// Lists the earlier files of the function `name`.
pub fn earlier_files(state: &State, name: &FunctionName) -> Option<v1::EarlierFiles> {
    let function = state.function(name)?;
    let exists = |path: &str| function.source.iter().any(|current| current.file(path).is_some());
    let sets = function.earlier_files.sets.iter().rev().map(|stored| {
        let set = &stored.set;
        let absent = set
            .restored()
            .into_iter()
            .filter(|(path, file)| file.is_none() && exists(path));
        v1::EarlierFileSet {
            id: stored.id,
            at: stored.at.to_rfc3339(),
            by: stored.by.to_string(),
            cause: set.cause,
            sentence: set.sentence().into(),
            files: set
                .present()
                .map(|(path, file)| (path.clone(), file.clone()))
                .collect(),
            absent: absent.map(|(path, _)| path).collect(),
            bytes: set.bytes(),
        }
    });
    Some(v1::EarlierFiles {
        sets: sets.collect(),
        removed_early: function.earlier_files.removed_early,
    })
}

/// Returns one version of the source code of the function `name`, if it is still stored.
pub fn source_version(state: &State, name: &FunctionName, version: u64) -> Option<v1::SavedSource> {
    let found = find(state, name, version)?;
    Some(v1::SavedSource {
        runtime: found.source.runtime,
        version,
        files: found.source.files.clone(),
        at: found.at.to_rfc3339(),
        by: found.by.to_string(),
    })
}

/// Returns a unified diff from version `since` to `version`. `since` defaults to the preceding version. Returns `None`
/// if either version is no longer stored.
pub fn source_changes(
    state: &State,
    name: &FunctionName,
    version: u64,
    since: Option<u64>,
) -> Option<String> {
    let after = find(state, name, version)?;
    let before = match since {
        Some(since) => Some(find(state, name, since)?),
        None => state
            .function(name)?
            .sources()
            .rfind(|earlier| earlier.version < version),
    };
    Some(changes(
        before.as_ref().map(|before| before.source.as_ref()),
        &after.source,
    ))
}

fn find(state: &State, name: &FunctionName, version: u64) -> Option<Arc<SourceVersion>> {
    let function = state.function(name)?;
    function.source.as_ref()?;
    function.sources().find(|found| found.covers(version))
}
