//! Chooses the sandboxes that nodes keep ready. A node's agent keeps fewer sandboxes if it has too little free memory.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::{
    functions::sandboxes::{Pool, SandboxKind},
    memory::tuning::{CROWDED_POOL_SIZE, FIT_PER_NODE, LESSON_POOL_SIZES, MANY_FUNCTIONS, POOL_SIZES},
};

use crate::state::State;

/// Returns the sandbox pools for the source code functions and classes in `state`. Closed classes need none.
///
/// Sandbox kinds are ranked by how many pupils use them, and then by how many namespaces do, so that one user cannot
/// take over the pools.
pub fn pools(state: &State) -> Vec<Pool> {
    let mut uses: BTreeMap<SandboxKind, (BTreeSet<&str>, usize)> = BTreeMap::new();
    let mut active = BTreeSet::new();
    let functions = state.functions().iter();
    for (name, function) in functions.filter(|(name, _)| !state.is_in_closed_class(name.namespace())) {
        if let Some(kind) = SandboxKind::of(&function.spec, state.egress(&function.spec)) {
            let (namespaces, functions) = uses.entry(kind).or_default();
            namespaces.insert(name.namespace());
            *functions += 1;
            active.insert(name.namespace());
        }
    }
    let open = || state.lessons().iter().filter(|(_, lesson)| !lesson.is_closed);
    let has_class = open().next().is_some();
    for (code, _) in open() {
        // Pupils who have not written anything yet will probably start with Python.
        let pupils = state.pupils(code).map(|(namespace, _)| namespace);
        let (namespaces, _) = uses.entry(SandboxKind::for_lessons()).or_default();
        namespaces.extend(pupils.filter(|namespace| !active.contains(namespace)));
    }
    let mut ranked: Vec<_> = uses.into_iter().collect();
    ranked.sort_by_cached_key(|(kind, (namespaces, functions))| {
        let pupils = namespaces.iter().filter(|name| state.is_in_lesson(name)).count();
        let is_expected = has_class && *kind == SandboxKind::for_lessons();
        Reverse((pupils, is_expected, namespaces.len(), *functions))
    });
    let mut sizes = if has_class { LESSON_POOL_SIZES } else { POOL_SIZES };
    match ranked.first().map(|(_, (_, functions))| *functions) {
        Some(functions) if functions > FIT_PER_NODE * state.nodes().len() => sizes[0] = CROWDED_POOL_SIZE,
        Some(MANY_FUNCTIONS..) => sizes[0] = LESSON_POOL_SIZES[0],
        _ => {}
    }
    ranked
        .into_iter()
        .zip(sizes)
        .map(|((kind, _), size)| Pool { kind, size })
        .collect()
}

#[cfg(test)]
mod tests {
    use api::functions::source::Runtime::{self, JavaScript, Python};

    use super::*;
    use crate::testing::{World, bramble};

    fn sizes(world: &World) -> Vec<(Runtime, u8)> {
        pools(&world.state)
            .iter()
            .map(|pool| (pool.kind.runtime, pool.size))
            .collect()
    }

    #[test]
    fn only_source_code_functions_without_devices_get_a_sandbox_pool() {
        let world = bramble().current_node(1).deployed("env");
        let world = world.deployed(r#"javascript,"annotations":{"bramble.devices":"gpio"}"#);
        assert_eq!(sizes(&world), []);
        assert_eq!(sizes(&world.deployed("python")), [(Python, 3)]);
    }

    #[test]
    fn the_pool_grows_with_the_number_of_functions() {
        for (functions, size) in [(29, 3), (30, 8), (41, 16)] {
            let world = (0..functions).fold(bramble().current_node(1), |world, number| {
                world.deployed(&format!(r#"f{number},"image":"bramble/python""#))
            });
            assert_eq!(sizes(&world), [(Python, size)]);
        }
    }

    #[test]
    fn new_lesson_gets_a_python_sandbox_pool_in_advance() {
        let world = bramble().current_node(1).lesson(&["zoe"]);
        assert_eq!(sizes(&world), [(Python, 8)]);
        assert_eq!(pools(&world.state), pools(&world.deployed("python.zoe").state));
    }

    #[test]
    fn new_lesson_gets_the_largest_sandbox_pool() {
        let world = bramble().current_node(1).deployed("javascript").lesson(&[]);
        assert_eq!(sizes(&world), [(Python, 8), (JavaScript, 2)]);
    }

    #[test]
    fn language_used_by_most_pupils_gets_the_largest_sandbox_pool() {
        let mut world = bramble().current_node(1).lesson(&["ada", "ben", "zoe"]);
        for number in 0..5 {
            world = world.deployed(&format!(r#"f{number}.zoe,"image":"bramble/javascript""#));
        }
        assert_eq!(sizes(&world), [(Python, 8), (JavaScript, 2)]);
        assert_eq!(
            sizes(&world.deployed("javascript.ada")),
            [(JavaScript, 8), (Python, 2)]
        );
    }
}
