//! Chooses the sandboxes that nodes keep ready. Each agent reduces their number to fit its free memory.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use api::functions::sandboxes::{Pool, SandboxKind};

use crate::{placement::guests::is_crowded, state::State};

/// The sizes of a node's pools, from the most widely used kind downwards.
const SIZES: [u8; 4] = [3, 1, 1, 1];

/// The sizes while a lesson is open. With four nodes, thirty pupils can each start a function at once.
const LESSON_SIZES: [u8; 4] = [8, 2, 1, 1];

/// The number of functions at which a sandbox kind gets a lesson-sized pool even without a lesson.
const MANY_FUNCTIONS: usize = 30;

/// The pool size for a sandbox kind with more functions than fit in memory. Each namespace needs a sandbox before it
/// can recycle one.
const CROWDED_SIZE: u8 = 16;

/// Returns the pools for the source code functions and classes in `state`. Closed classes need none.
///
/// Kinds are ranked by how many pupils use them, and then by namespaces, so that one user cannot displace the others.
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
    let mut sizes = if has_class { LESSON_SIZES } else { SIZES };
    match ranked.first().map(|(_, (_, functions))| *functions) {
        Some(functions) if is_crowded(state, functions) => sizes[0] = CROWDED_SIZE,
        Some(MANY_FUNCTIONS..) => sizes[0] = LESSON_SIZES[0],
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
    fn only_source_code_without_devices_gets_a_pool() {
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
    fn a_lesson_has_a_pool_that_suits_its_first_function() {
        let world = bramble().current_node(1).lesson(&["zoe"]);
        assert_eq!(sizes(&world), [(Python, 8)]);
        assert_eq!(pools(&world.state), pools(&world.deployed("python.zoe").state));
    }

    #[test]
    fn a_teachers_function_does_not_take_the_pool_of_a_new_lesson() {
        let world = bramble().current_node(1).deployed("javascript").lesson(&[]);
        assert_eq!(sizes(&world), [(Python, 8), (JavaScript, 2)]);
    }

    #[test]
    fn the_largest_pool_follows_the_majority_of_pupils() {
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
