//! Tests when a replica is started without the engine's init process.

use super::*;

/// Waits for the next start, and returns whether it allows an init.
fn next_start(world: &mut World) -> bool {
    loop {
        if let [Step::Start { allows_init, .. }] = world.reconcile()[..] {
            return allows_init;
        }
        world.wait(secs(1));
    }
}

fn exit(world: &mut World, had_init: bool) {
    let exit = ExitInfo {
        code: 100,
        had_init,
        ..ExitInfo::default()
    };
    world.engine.kill(R1, exit);
    world.observe();
}

fn started() -> World {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    assert!(next_start(&mut world));
    world
}

#[test]
fn program_that_only_works_without_an_init_never_counts_as_failing() {
    let mut world = started();
    exit(&mut world, true);
    assert_eq!(world.phase(R1), Phase::Starting);
    assert!(!next_start(&mut world));
    world.probe_result(R1, Ok(()));
    assert_eq!((world.now, world.report(R1).restarts), (Now::ZERO, 0));
    exit(&mut world, false);
    assert!(!next_start(&mut world));
}

#[test]
fn init_returns_if_it_was_not_the_cause() {
    let mut world = started();
    exit(&mut world, true);
    assert!(!next_start(&mut world));
    exit(&mut world, false);
    assert_eq!(world.phase(R1), Phase::Failing);
    assert!(next_start(&mut world));
    world.probe_result(R1, Ok(()));
    exit(&mut world, true);
    assert_eq!(world.phase(R1), Phase::Failing);
    assert!(next_start(&mut world));
}
