//! Tests how measured memory and kills change a node's account.

use super::*;
use crate::engine::{Exhausted, Measured};

/// Measures R1 at `mib` for some `seconds`, and returns the MiB that are then reserved.
fn measure(world: &mut World, mib: u32, has_worked: bool, seconds: u64) -> u64 {
    let measured = Measured {
        peak: Memory::from_mib(mib),
        ..Measured::default()
    };
    let worked = BTreeSet::from_iter(has_worked.then_some(R1));
    for _ in 0..seconds {
        world.wait(secs(1));
        world
            .replicas
            .record_peaks(&[(R1, measured)].into(), &worked, world.now);
    }
    reserved_mib(world)
}

fn reserved_mib(world: &World) -> u64 {
    world.replicas.memory_report(world.now).account.reserved.bytes() >> 20
}

#[test]
fn idle_reservation_gives_up_its_peak_but_has_it_during_a_call() {
    let mut world = World::with_r1_ready();
    assert_eq!(measure(&mut world, 340, true, 1), 340);
    assert_eq!(measure(&mut world, 1, false, 290), 340);
    assert_eq!(measure(&mut world, 1, false, 20), 64);
    assert!(world.replicas.memory_report(world.now).peaks.is_empty());

    world.set_called(true);
    assert_eq!(reserved_mib(&world), 340, "the call may need as much again");
    world.set_called(false);
    assert_eq!(measure(&mut world, 1, true, 1), 64);
}

#[test]
fn idle_reservation_is_charged_what_it_still_holds() {
    let mut world = World::with_r1_ready();
    measure(&mut world, 340, true, 1);
    assert_eq!(measure(&mut world, 200, false, 900), 200);
}

#[test]
fn only_a_kill_on_a_full_node_reduces_its_capacity() {
    for (exhausted, is_reduced) in [(Exhausted::Node, true), (Exhausted::Limit, false)] {
        let mut world = World::with_r1_ready();
        let exit = ExitInfo {
            code: 137,
            out_of_memory: true,
            exhausted,
            memory_limit: Some(Memory::from_mib(600)),
            ..ExitInfo::default()
        };
        world.engine.kill(R1, exit);
        world.observe();
        assert_eq!(
            world.replicas.memory_report(world.now).kills.is_some(),
            is_reduced
        );
    }
}
