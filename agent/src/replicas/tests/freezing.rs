//! Tests that idle replicas are frozen, and that nothing delays resuming them.

use std::{cell::RefCell, future::pending};

use futures_util::FutureExt as _;

use super::*;
use crate::replicas::{handles::SharedReplicas, reconciler::thaw_all};

const FREEZE: Step = Step::Freeze { replica: R1 };
const THAW: Step = Step::Thaw { replica: R1 };

/// Creates a world in which R1 is due to be frozen.
fn with_r1_idle() -> World {
    let mut world = World::with_ready(sleeper());
    world.wait(secs(29));
    assert_eq!(world.reconcile(), []);
    world.wait(secs(1));
    world
}

#[test]
fn frozen_replica_resumes_once_without_orders_or_a_listing() {
    for is_adopted in [false, true] {
        let mut world = with_r1_idle();
        assert_eq!(world.reconcile(), [FREEZE]);
        if is_adopted {
            world.replicas = Replicas::new(MEMORY);
        }
        assert_eq!(world.reconcile(), []);
        assert_eq!(world.phase(R1), Phase::Ready);
        assert!(world.replicas.is_held(R1) && world.replicas.running().is_empty());

        world.replicas.mark_engine_lost();
        world.set_called(true);
        assert_eq!(world.replicas.steps(world.now), [THAW]);
        assert!(world.replicas.is_held(R1));
        world.replicas.finish_step(&THAW, Ok(()), world.now);
        assert_eq!(world.replicas.steps(world.now), []);
        assert!(!world.replicas.is_held(R1) && !world.replicas.needs_listing(R1));
        assert!(world.replicas.running().contains_key(&R1));
    }
}

#[test]
fn replica_keeps_serving_if_its_freeze_hangs_or_fails() {
    let mut world = with_r1_idle();
    assert_eq!(world.start_step(), FREEZE);
    world.replicas.record_ping(Some(world.now));
    world.wait(secs(1));
    world.replicas.steps(world.now);
    assert!(!world.replicas.is_held(R1));

    world.replicas.record_ping(None);
    world.fail(&FREEZE);
    world.wait(secs(60));
    assert_eq!(world.reconcile(), []);
    assert_eq!(world.phase(R1), Phase::Ready);
}

#[test]
fn shutdown_resumes_other_replicas_even_if_one_hangs() {
    let mut world = World::new();
    world.order(&[R1, R2, ReplicaId(3)].map(|replica| (replica, sleeper())));
    world.reconcile();
    world.engine.run(&FREEZE);
    world.engine.run(&Step::Freeze { replica: R2 });
    let restarted = SharedReplicas::new(MEMORY);
    restarted.lock().observe(world.engine.list(), world.now);
    let thawed = &RefCell::new(Vec::new());
    let thaw = |replica| async move {
        if replica == R1 {
            pending::<()>().await;
        }
        thawed.borrow_mut().push(replica);
    };
    _ = thaw_all(&restarted, thaw).now_or_never();
    assert_eq!(*thawed.borrow(), [R2]);
}
