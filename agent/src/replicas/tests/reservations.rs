//! Tests that new replicas wait for stopping replicas to free their memory.

use super::*;

/// Sets the desired replicas. Each entry of `requests` is a replica number and its memory request in MiB.
fn order(world: &mut World, requests: &[(u64, u32)]) {
    let replica = |(number, mib): &(u64, u32)| {
        let desired = function(&format!(r#","requests":{{"memory":"{mib}Mi"}}"#));
        (ReplicaId(*number), desired)
    };
    world.order(&requests.iter().map(replica).collect::<Vec<_>>());
}

/// Creates a world with one ready replica, which reserves 600 of the node's 824 MiB.
fn crowded() -> World {
    let mut world = World::new();
    order(&mut world, &[(1, 600)]);
    world.reconcile();
    world.probe_result(R1, Ok(()));
    world
}

fn started(steps: &[Step]) -> Vec<u64> {
    let starts = steps.iter().filter(|step| matches!(step, Step::Start { .. }));
    starts.map(|step| step.replica().0).collect()
}

#[test]
fn new_replica_waits_for_a_stopping_replica_to_free_memory() {
    for agent_is_new in [false, true] {
        let mut world = crowded();
        if agent_is_new {
            world.replicas = Replicas::new(MEMORY);
        }
        order(&mut world, &[(2, 600)]);
        assert_eq!(world.reconcile(), []);
        let report = world.report(R2);
        assert_eq!(
            (report.phase, report.reason.as_str()),
            (Phase::Starting, "waiting for other replicas to free their memory")
        );

        world.wait(secs(2));
        let steps = world.replicas.steps(world.now);
        assert!(matches!(steps[..], [Step::Stop { .. }]), "{steps:?}");
        assert_eq!(world.reconcile(), [], "the old replica is still stopping");
        world.engine.run(&steps[0]);
        world.replicas.finish_step(&steps[0], Ok(()), world.now);
        assert_eq!(started(&world.reconcile()), [2]);
        assert_eq!(world.report(R2).reason, "");
    }
}

#[test]
fn only_replicas_that_fit_in_free_memory_start_immediately() {
    let mut world = crowded();
    order(&mut world, &[(2, 300), (3, 160), (4, 160), (5, 64)]);
    assert_eq!(started(&world.replicas.steps(world.now)), [3, 5]);
    assert_eq!(world.replicas.steps(world.now), []);
}

#[test]
fn new_replica_does_not_wait_for_memory_unless_another_is_stopping() {
    let mut world = crowded();
    order(&mut world, &[(1, 600), (2, 600)]);
    assert_eq!(
        started(&world.reconcile()),
        [2],
        "the leader may overcommit during an update"
    );

    let mut world = crowded();
    world.kill(R1, 137);
    order(&mut world, &[(2, 600)]);
    assert_eq!(started(&world.reconcile()), [2]);
}

#[test]
fn a_crashed_replica_keeps_its_memory_reservation() {
    let mut world = crowded();
    order(&mut world, &[(1, 600), (2, 200)]);
    world.reconcile();
    world.kill(R2, 1);
    world.observe();
    order(&mut world, &[(2, 200), (3, 200)]);
    world.wait(secs(1));
    assert_eq!(started(&world.reconcile()), [2]);
}
