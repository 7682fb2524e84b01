use api::functions::source::Runtime::{JavaScript, Python};

use super::*;
use crate::memory::pools::{Scans, pools};

/// Returns each pool's runtime, namespaces, expected sandboxes and size.
fn sizes(world: &World) -> Vec<(Runtime, u8, u8, u8)> {
    let all = pools(&world.state, &mut Scans::new()).into_iter();
    all.map(|pool| (pool.kind.runtime, pool.namespaces, pool.expected, pool.size))
        .collect()
}

fn imports(world: &World, scans: &mut Scans) -> Vec<&'static str> {
    pools(&world.state, scans)[0].imports.names().collect()
}

#[test]
fn only_source_code_functions_without_devices_get_a_sandbox_pool() {
    let world = nodes(1).deployed("env");
    let world = world.deployed(r#"javascript,"annotations":{"bramble.devices":"gpio"}"#);
    assert_eq!(sizes(&world), []);
    assert_eq!(sizes(&world.deployed("python")), [(Python, 0, 0, 3)]);
}

#[test]
fn a_pool_grows_with_the_namespaces_and_functions() {
    for (functions, namespaces, pool) in [
        (1, 1, (Python, 1, 1, 3)),
        (30, 30, (Python, 8, 8, 10)),
        (100, 2, (Python, 2, 7, 9)),
        (100, 5, (Python, 2, 7, 9)),
        (300, 30, (Python, 8, 16, 18)),
    ] {
        assert_eq!(sizes(&sleeping(functions, namespaces).0), [pool]);
    }
}

#[test]
fn a_class_finds_its_sandboxes_ready_and_leaves_the_pools_unchanged() {
    assert_eq!(sizes(&nodes(3).lesson(&[])), [(Python, 0, 10, 12)]);
    let pupils: Vec<_> = (0..30).map(|number| format!("pupil{number}")).collect();
    let mut world = nodes(3).lesson(&pupils.iter().map(String::as_str).collect::<Vec<_>>());
    for function in ["first", "second"] {
        for pupil in &pupils {
            world = world
                .does(program(&format!("{function}.{pupil}"), Python, "pass"))
                .settled();
            assert_eq!(sizes(&world), [(Python, 10, 10, 12)]);
        }
        assert_eq!(spreading::namespaces_per_node(&world), [10; 3]);
    }
}

#[test]
fn the_language_of_most_pupils_gets_the_pool_for_the_class() {
    let mut world = nodes(1).lesson(&["ada", "ben", "zoe"]);
    for number in 0..5 {
        world = world.does(program(&format!("f{number}.zoe"), JavaScript, "1"));
    }
    assert_eq!(sizes(&world), [(Python, 2, 10, 12), (JavaScript, 1, 1, 2)]);
    let world = world.does(program("f.ada", JavaScript, "1"));
    assert_eq!(sizes(&world), [(JavaScript, 2, 10, 12), (Python, 1, 1, 2)]);
}

#[test]
fn common_modules_are_imported_and_each_version_is_scanned_once() {
    let (mut world, names) = sleeping(20, 1);
    let mut scans = Scans::new();
    for (name, expected) in names.iter().zip([vec![], vec!["requests"]]) {
        world = world.does(program(&cached(name, 24), Python, "import requests"));
        assert_eq!(imports(&world, &mut scans), expected);
    }
    assert_eq!(scans.len(), 20);
    scans
        .values_mut()
        .for_each(|found| *found = ["numpy"].into_iter().collect());
    assert_eq!(imports(&world, &mut scans), ["numpy"]);
}

#[test]
fn a_job_finds_a_sandbox_for_each_core() {
    let world = nodes(4).does(program("primes", Python, "import bramble\nbramble.map(abs, [1])"));
    assert_eq!(sizes(&world), [(Python, 0, 0, 5)]);
    assert_eq!(imports(&world, &mut Scans::new()), ["bramble.map"]);
}
