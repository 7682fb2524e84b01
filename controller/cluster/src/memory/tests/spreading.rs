use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use super::*;
use crate::placement::capacity;

pub(super) fn namespaces_per_node(world: &World) -> Vec<usize> {
    let nodes = world.state.nodes().keys();
    nodes
        .map(|node| capacity::room(&world.state, *node, |_| true).namespaces.len())
        .collect()
}

fn replicas_per_node(world: &World) -> [usize; 4] {
    [1, 2, 3, 4].map(|number| world.state.replicas_on(pi(number)).count())
}

/// Returns the order of first calls, if popularity follows Zipf's law with this exponent.
fn first_calls(names: &[String], exponent: i32) -> Vec<&String> {
    let random =
        |name: &String, salt: u8| BuildHasherDefault::<DefaultHasher>::default().hash_one((name, salt));
    let mut ranked: Vec<_> = names.iter().collect();
    ranked.sort_by_cached_key(|name| random(name, 0));
    let delay = |name: &String| -(random(name, 1) as f64 / u64::MAX as f64).ln();
    let mut calls: Vec<_> = ranked
        .into_iter()
        .zip(1_u32..)
        .map(|(name, rank)| (delay(name) * f64::from(rank).powi(exponent), name))
        .collect();
    calls.sort_by(|one, other| one.0.total_cmp(&other.0));
    calls.into_iter().map(|(_, name)| name).collect()
}

/// Wakes the functions in at most fifty plans.
fn woken(world: World, names: &[&String]) -> World {
    names
        .chunks(names.len().div_ceil(50))
        .fold(world, |world, names| {
            names
                .iter()
                .fold(world, |world, name| world.scaled(name, 1))
                .planned()
        })
}

#[test]
fn namespaces_keep_to_few_nodes_at_any_number_of_functions() {
    for (functions, exponent) in [(30, 0), (90, 1), (150, 0), (300, 0), (300, 1), (1000, 1)] {
        for namespaces in [1, 5, 30] {
            let (world, names) = sleeping(functions, namespaces);
            let world = woken(world, &first_calls(&names, exponent));
            let (pairs, replicas) = (namespaces_per_node(&world), replicas_per_node(&world));
            let context = format!("{functions} in {namespaces}: {pairs:?}, {replicas:?}");
            assert_eq!(replicas.iter().sum::<usize>(), functions, "{context}");
            assert!(pairs.iter().sum::<usize>() <= namespaces + 3, "{context}");
            assert!(
                pairs.iter().all(|count| *count <= namespaces.div_ceil(4)),
                "{context}"
            );
            assert!(replicas.iter().all(|count| *count >= functions / 6), "{context}");
        }
    }
}

#[test]
fn a_single_namespace_uses_all_nodes_from_its_first_calls() {
    let (world, names) = sleeping(200, 1);
    assert_eq!(
        replicas_per_node(&woken(world, &first_calls(&names, 0)[..8])),
        [2; 4]
    );
}

#[test]
fn functions_that_fit_together_can_all_stay_loaded() {
    for namespaces in [1, 5, 30] {
        let (world, names) = sleeping(120, namespaces);
        assert_eq!(replicas_per_node(&woken(world, &first_calls(&names, 0))), [30; 4]);
    }
}

#[test]
fn the_only_namespace_in_use_overflows_to_idle_nodes() {
    let (world, names) = sleeping(300, 5);
    let world = woken(world, &names.iter().step_by(5).collect::<Vec<_>>());
    assert_eq!(replicas_per_node(&world), [30, 30, 0, 0]);
}

#[test]
fn the_replicas_of_one_function_leave_the_node_of_their_namespace() {
    let (world, names) = sleeping(30, 5);
    assert_eq!(replicas_per_node(&world.scaled(&names[0], 4).planned()), [1; 4]);
}
