//! Lists a function's versions.

use std::sync::Arc;

use api::{FunctionName, v1};

use super::{
    changes::{Parts, between},
    trial,
};
use crate::{
    functions::{
        source::SourceVersion,
        versions::{Origin, history::Version, rollback::default_version},
    },
    leader::memory::LeaderMemory,
    state::State,
};

fn parts<'a>(version: &'a Version, stored: &'a [Arc<SourceVersion>]) -> Parts<'a> {
    Parts {
        spec: &version.spec,
        image: version.record.image.as_deref(),
        source: version.source(stored).map(|saved| &*saved.source),
        data: version.files.deployed.clone(),
    }
}

/// Lists the versions of the function `name`.
pub fn versions(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Option<v1::FunctionVersions> {
    let function = state.function(name)?;
    let (trial, stored) = (trial::of(state, memory, function), function.stored_code());
    let (mut all, mut latest) = (function.earlier_versions(), function.latest_version());
    latest.record.result = trial.result;
    all.push(latest);
    let view = |(index, version): (usize, &Version)| {
        let record = &version.record;
        let changes = all[..index].last().map_or_default(|old| {
            between(&parts(old, &stored), &parts(version, &stored), |path| {
                version.files.is_written(path)
            })
        });
        v1::FunctionVersion {
            number: record.number,
            at: record.at.to_rfc3339(),
            by: record.by.as_ref().map(ToString::to_string),
            from_folder: record.origin == Origin::Folder,
            restores: match record.origin {
                Origin::Rollback(number) => Some(number),
                _ => None,
            },
            result: record.result,
            image: version.spec.image.clone(),
            digest: record.image.as_ref().map(|facts| facts.digest.clone()),
            changes: changes.into_iter().map(Into::into).collect(),
        }
    };
    Some(v1::FunctionVersions {
        versions: all.iter().enumerate().rev().map(view).collect(),
        serving: trial.serving,
        previous: default_version(function),
    })
}
