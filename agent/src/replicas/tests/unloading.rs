//! Tests idle replicas that were unloaded (stopped to free their memory).

use super::*;

/// Creates a world in which replica `R1` became ready and was then stopped while idle.
pub(super) fn with_r1_stopped() -> World {
    let mut world = World::new();
    world.order(&[(R1, function(r#","labels":{"com.openfaas.scale.zero":"true"}"#))]);
    world.reconcile();
    world.probe_result(R1, Ok(()));
    world.engine.run(&Step::Unload { replica: R1 });
    world.observe();
    world.set_called(false);
    world
}

#[test]
fn sleeping_replica_stays_ready_while_a_call_restarts_it() {
    let mut world = with_r1_stopped();
    assert!(world.reconcile().is_empty());
    assert_eq!(world.phase(R1), Phase::Ready);
    assert_eq!(world.replicas.addresses(), [(R1, None)].into());
    assert!(world.replicas.may_sleep().is_empty());

    world.set_called(true);
    assert!(matches!(&world.reconcile()[..], [Step::Start { .. }]));
    for _ in 0..9 {
        world.probe_result(R1, Err("nothing listens on port 8080"));
    }
    assert!(world.reconcile().is_empty(), "a slow start should be tolerated");
    assert_eq!(world.phase(R1), Phase::Ready);
    assert_eq!(
        world.replicas.addresses(),
        [(R1, None)].into(),
        "the replica has not responded yet"
    );

    world.probe_result(R1, Ok(()));
    assert!(world.replicas.addresses()[&R1].is_some());
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 0));
}

#[test]
fn replica_that_cannot_wake_is_reported_as_failing() {
    let mut world = with_r1_stopped();
    world.set_called(true);
    world.reconcile();
    world.kill(R1, 1);
    world.observe();
    assert_eq!(world.phase(R1), Phase::Failing);
    assert!(world.replicas.addresses().is_empty());

    let mut world = with_r1_stopped();
    world.set_called(true);
    world.reconcile();
    world.probe_result(R1, Err("nothing listens on port 8080"));
    world.now = world.replicas.due(world.now).unwrap();
    assert_eq!(world.phase(R1), Phase::Failing);
}

#[test]
fn agent_restart_does_not_wake_a_sleeping_replica() {
    let mut world = with_r1_stopped();
    world.replicas = Replicas::new(MEMORY);
    world.observe();
    assert_eq!(world.phase(R1), Phase::Ready);
    world.order(&[(R1, function(r#","labels":{"com.openfaas.scale.zero":"true"}"#))]);
    world.set_called(false);
    assert!(world.reconcile().is_empty());
    assert_eq!(world.phase(R1), Phase::Ready);
}

#[test]
fn leader_can_remove_or_wake_a_sleeping_replica() {
    let mut world = with_r1_stopped();
    world.order(&[]);
    assert!(matches!(&world.reconcile()[..], [Step::Stop { .. }]));

    let mut world = with_r1_stopped();
    world.order(&[(R1, env())]);
    world.set_called(false);
    assert!(matches!(&world.reconcile()[..], [Step::Start { .. }]));
}

#[test]
fn replica_stays_ready_while_its_runtime_is_replaced() {
    let mut world = World::new();
    let source = Some(1);
    world.order(&[(R1, DesiredReplica { source, ..env() }), (R2, env())]);
    let renewable =
        |world: &World| -> Vec<_> { world.replicas.renewable().map(|(replica, _)| replica).collect() };
    world.reconcile();
    assert!(renewable(&world).is_empty());
    world.probe_result(R1, Ok(()));
    world.probe_result(R2, Ok(()));
    assert_eq!(renewable(&world), [R1]);

    world.engine.run(&Step::Unload { replica: R1 });
    world.observe();
    world.set_called(false);
    let start = world.replicas.steps(world.now).remove(0);
    // The engine removes the old container before it creates the new one.
    let grace = Duration::ZERO;
    for step in [&Step::Stop { replica: R1, grace }, &start] {
        world.engine.run(step);
        world.observe();
        assert_eq!(
            (world.phase(R1), world.replicas.addresses()[&R1]),
            (Phase::Ready, None)
        );
        assert!(renewable(&world).is_empty());
    }
    world.replicas.finish_step(&start, Ok(()), world.now);
    world.observe();
    world.probe_result(R1, Ok(()));
    assert!(world.replicas.addresses()[&R1].is_some());
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 0));
}
