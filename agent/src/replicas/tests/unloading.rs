//! Tests idle replicas that were unloaded (stopped to free their memory).

use super::*;

/// Creates a world in which replica `R1` became ready and was then stopped while idle.
pub(super) fn with_r1_stopped() -> World {
    let mut world = World::with_ready(sleeper());
    world.set_crowded(true);
    assert_eq!(world.reconcile(), [Step::Unload { replica: R1 }]);
    world.set_crowded(false);
    world
}

#[test]
fn sleeping_replica_stays_ready_while_a_call_restarts_it() {
    let mut world = with_r1_stopped();
    assert!(world.reconcile().is_empty());
    assert_eq!(world.phase(R1), Phase::Ready);
    assert_eq!(world.replicas.addresses(), [(R1, None)].into());
    assert_eq!(world.residence(), Residence::Unloaded);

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
    world.wait(secs(59));
    world.reconcile();
    world.now = world.replicas.due(world.now).unwrap();
    assert_eq!(world.phase(R1), Phase::Failing);
}

#[test]
fn agent_restart_does_not_wake_a_sleeping_replica() {
    let mut world = with_r1_stopped();
    world.replicas = Replicas::new(MEMORY);
    world.observe();
    assert_eq!(world.phase(R1), Phase::Ready);
    world.order(&[(R1, sleeper())]);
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
    assert!(
        renewable(&world).is_empty(),
        "it could not start without its code"
    );
    world.write_code("2\nrejected 1");
    assert_eq!(renewable(&world), [R1]);

    world.replicas.mark_outdated(R1);
    world.set_called(true);
    assert_eq!(world.reconcile(), []);
    assert!(world.replicas.watches_activity());
    world.set_called(false);
    assert_eq!(world.reconcile(), [Step::Unload { replica: R1 }]);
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

#[test]
fn call_that_arrives_during_a_pass_prevents_the_unload() {
    let mut world = World::with_ready(sleeper());
    world.set_crowded(true);
    assert_eq!(world.replicas.steps_with(world.now, |_| false), []);
    assert!(world.replicas.watches_activity());
}

#[test]
fn urgent_replica_waits_briefly_for_its_first_call() {
    let mut world = World::with_ready(sleeper());
    let advice = Advice {
        urgent: [R1].into(),
        ..Advice::default()
    };
    world.replicas.advise(Advice {
        app_memory: MEMORY,
        ..advice.clone()
    });
    assert_eq!(world.reconcile(), []);
    world.now = world.replicas.due(world.now).unwrap();
    assert_eq!(world.reconcile(), [Step::Unload { replica: R1 }]);
    world.replicas.advise(advice);
    assert_eq!(world.reconcile(), [], "the hint is out of date");
}

#[test]
fn replica_that_never_responds_gives_up_its_memory_and_stays_failing() {
    let mut world = World::new();
    world.order(&[(R1, sleeper())]);
    world.reconcile();
    world.set_crowded(true);
    assert_eq!(world.reconcile(), []);
    world.wait(secs(60));
    assert!(matches!(world.reconcile()[..], [Step::Stop { .. }]));
    world.wait(secs(60));
    assert_eq!(world.reconcile(), []);
    assert_eq!(world.phase(R1), Phase::Failing);
}

#[test]
fn adopted_replica_has_time_to_finish_its_handlers() {
    let mut world = World::with_ready(sleeper());
    world.replicas = Replicas::new(MEMORY);
    world.observe();
    world.order(&[(R1, sleeper())]);
    world.probe_result(R1, Ok(()));
    world.set_crowded(true);
    world.wait(secs(59));
    assert_eq!(world.reconcile(), []);
    world.now = world.replicas.due(world.now).unwrap();
    assert_eq!(world.reconcile(), [Step::Unload { replica: R1 }]);
}

#[test]
fn failed_unload_is_retried_later_without_blaming_the_function() {
    let mut world = World::with_ready(sleeper());
    world.set_crowded(true);
    let unload = world.start_step();
    world.fail(&unload);
    world.observe();
    assert_eq!(world.phase(R1), Phase::Ready);
    world.probe_result(R1, Ok(()));
    assert_eq!(world.reconcile(), []);
    assert!(world.replicas.addresses()[&R1].is_some());
    world.wait(secs(1));
    assert_eq!(world.reconcile(), [unload]);
}

#[test]
fn replica_that_worked_before_a_crash_takes_calls_again_on_a_full_node() {
    let mut world = World::with_ready(sleeper());
    world.kill(R1, 137);
    world.set_crowded(true);
    world.reconcile();
    assert_eq!(world.phase(R1), Phase::Failing);
    world.wait(secs(1));
    assert_eq!(world.reconcile(), []);
    assert_eq!(world.phase(R1), Phase::Ready);
    assert_eq!(world.replicas.addresses(), [(R1, None)].into());
}
