//! Chooses the sandboxes that nodes keep ready. A node's agent keeps fewer sandboxes if it has too little free memory.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::{
    FunctionName,
    functions::{
        imports::Imports,
        sandboxes::{Pool, SandboxKind},
    },
    memory::tuning::{CLASS_SIZE, COMMON_IMPORT, FUNCTIONS_PER_SANDBOX, JOB_POOL, MAX_EXPECTED, POOLS},
};

use crate::state::State;

/// The imports of each function's source code, by name and version.
pub(crate) type Scans = BTreeMap<(FunctionName, u64), Imports>;

/// The demand for one kind of sandbox.
#[derive(Default)]
struct Demand<'a> {
    /// The namespaces of all functions, including those that must stay up.
    users: BTreeSet<&'a str>,
    /// The namespaces of the functions that may sleep.
    namespaces: BTreeSet<&'a str>,
    /// The number of functions that may sleep.
    functions: usize,
    /// The number of those that are handouts without replicas. A pupil works on one at a time.
    unopened: usize,
    /// The number of functions that may sleep and import each module.
    modules: BTreeMap<&'static str, usize>,
    has_jobs: bool,
}

/// Returns each node's pools. Only source code that is not in `scans` yet is read.
///
/// Kinds are ranked by how many pupils use them, and then by how many namespaces do, so that one user cannot take over
/// the pools.
pub(crate) fn pools(state: &State, scans: &mut Scans) -> Vec<Pool> {
    let known = std::mem::take(scans);
    let mut demands: BTreeMap<SandboxKind, Demand<'_>> = BTreeMap::new();
    for (name, function) in state.functions() {
        if let Some(kind) = SandboxKind::of(&function.spec, state.egress(&function.spec))
            && !state.is_in_closed_class(name.namespace())
            && (function.wanted > 0 || !state.is_task(&function.spec))
        {
            let demand = demands.entry(kind).or_default();
            demand.users.insert(name.namespace());
            let Some(code) = &function.source else { continue };
            let key = (name.clone(), code.version);
            let files = code.source.files.iter().filter(|(path, _)| path.ends_with(".py"));
            let found = files.flat_map(|(_, text)| Imports::scan(text).names());
            let imports = known.get(&key).copied().unwrap_or_else(|| found.collect());
            scans.insert(key, imports);
            demand.has_jobs |= imports.names().any(|module| module == Imports::JOBS);
            if state.idle_limit(&function.spec).is_some() {
                demand.namespaces.insert(name.namespace());
                demand.functions += 1;
                demand.unopened += usize::from(function.wanted == 0 && state.is_handout(name));
                for module in imports.names() {
                    *demand.modules.entry(module).or_default() += 1;
                }
            }
        }
    }
    let mut class = 0;
    for (code, _) in state.lessons().iter().filter(|(_, lesson)| !lesson.is_closed) {
        // Pupils who have not written anything yet will probably start with Python.
        let pupils = state.pupils(code).map(|(namespace, _)| namespace);
        let new = pupils.filter(|pupil| state.functions_in(pupil).all(|(_, own)| own.source.is_none()));
        let demand = demands.entry(SandboxKind::for_lessons()).or_default();
        demand.namespaces.extend(new);
        class = CLASS_SIZE;
    }
    let mut ranked: Vec<_> = demands.into_iter().collect();
    ranked.sort_by_cached_key(|(kind, demand)| {
        let pupils = demand.namespaces.iter().filter(|name| state.is_in_lesson(name));
        let is_for_class = class > 0 && *kind == SandboxKind::for_lessons();
        Reverse((pupils.count(), is_for_class, demand.users.len(), demand.functions))
    });

    let nodes = state.nodes().values().filter(|node| !node.cordoned).count();
    let share = |all: usize| MAX_EXPECTED.min(all.div_ceil(nodes.max(1)).try_into().unwrap_or(u8::MAX));
    let pools = ranked
        .into_iter()
        .zip(0..POOLS)
        .map(|((kind, mut demand), rank)| {
            let (namespaces, functions) = (demand.namespaces.len(), demand.functions);
            // The first pool also serves a class that has yet to join, and new functions that must stay up.
            let (least, spares) = if rank == 0 { (3, 2) } else { (0, 1) };
            let pupils = if rank == 0 { class * nodes.min(3) / 3 } else { 0 };
            let in_use = functions - demand.unopened;
            let expected = share(namespaces.max(pupils).max(in_use / FUNCTIONS_PER_SANDBOX));
            let common = functions.max(namespaces).div_ceil(COMMON_IMPORT);
            demand.modules.retain(|_, uses| *uses >= common);
            let jobs = demand.has_jobs.then_some(Imports::JOBS);
            Pool {
                kind,
                size: (expected + spares).max(if demand.has_jobs { JOB_POOL } else { least }),
                expected,
                // A large namespace spreads over all nodes, so any of them may have to take a second one.
                namespaces: share(namespaces).max(if namespaces > 1 { expected.min(2) } else { 0 }),
                imports: demand.modules.into_keys().chain(jobs).collect(),
            }
        });
    pools.collect()
}
