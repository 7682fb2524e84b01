//! Decides which source code and data files a node receives: those of the versions that it has to run.

use std::collections::BTreeSet;

use api::{FunctionName, NodeId, functions::source::SourceResponse, tasks::is_for_teacher};

use super::SourceVersion;
use crate::{functions::Function, state::State};

/// Returns the versions with source code of which `node` has a replica.
fn versions_on(state: &State, node: NodeId, function: &Function) -> BTreeSet<u64> {
    let replicas = state.replicas_of(&function.spec.name);
    let local = replicas.filter(|(_, replica)| replica.node == node && !replica.is_draining());
    let versions = local.map(|(_, replica)| replica.version);
    versions
        .filter(|version| function.source_of(*version).is_some())
        .collect()
}

/// Whether the replicas of `version` get the file at `path`. A task's old replicas never get its teacher's files either.
fn is_sent(state: &State, function: &Function, version: u64, path: &str) -> bool {
    let is_of_task = function.spec_of(version).is_some_and(|spec| state.is_task(spec));
    !(state.is_withheld(&function.spec.name, path) || is_of_task && is_for_teacher(path))
}

/// Returns the source code for the replicas of `version` on `node`. A node of the previous release names no version, and
/// gets its newest one without a fallback.
pub fn granted(
    state: &State,
    node: NodeId,
    name: &FunctionName,
    version: Option<u64>,
) -> Option<SourceResponse> {
    let function = state.function(name)?;
    let local = versions_on(state, node, function);
    let chosen = *version.map_or(local.last(), |version| local.get(&version))?;
    let respond = |code: &SourceVersion| {
        let lock = state.packages().lock_of(&code.source);
        let mut response = SourceResponse {
            version: code.version,
            source: code.source.as_ref().clone(),
            packages: lock.map(|(_, lock)| lock.targets.clone()),
            data: code.data_files(),
            fallback: None,
            is_rejected: false,
        };
        response
            .source
            .files
            .retain(|path, _| is_sent(state, function, chosen, path));
        response
            .data
            .retain(|path, _| is_sent(state, function, chosen, path));
        response
    };
    let mut response = respond(function.source_of(chosen)?);
    if let Some(code) = function
        .fallback_code()
        .filter(|_| version == Some(function.version))
    {
        response.fallback = Some(Box::new(respond(code)));
        response.is_rejected = function.active_fallback().is_some();
    }
    Some(response)
}

/// Returns the hashes of the data files that [`granted`] lists for `node`, or `None` if it runs none of the function's code.
pub fn granted_data<'a>(state: &'a State, node: NodeId, name: &FunctionName) -> Option<BTreeSet<&'a str>> {
    let function = state.function(name)?;
    let local = versions_on(state, node, function);
    let mut hashes = BTreeSet::new();
    for &version in &local {
        let fallback = function.fallback_code().filter(|_| version == function.version);
        for code in function.source_of(version).into_iter().chain(fallback) {
            let sent = code
                .data
                .iter()
                .filter(|(path, _)| is_sent(state, function, version, path));
            hashes.extend(sent.map(|(_, stored)| stored.file.sha256.as_str()));
        }
    }
    (!local.is_empty()).then_some(hashes)
}
