//! Tests freezing, stopping and resuming idle replicas.

use std::time::{Duration, Instant};

use agent::engine::{Engine, State, Step, cpu_group::CpuGroup};
use api::{Cpu, Memory};
use bollard::query_parameters::StopContainerOptionsBuilder;

use super::{
    invoke, sh,
    world::{R1, R2, desired, start, stop, with_docker},
};

#[test]
fn a_frozen_replica_responds_again_after_thawing() {
    with_docker(async |world| {
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        let address = world.ready(R1).await;
        for _ in 0..2 {
            world.run(Step::Freeze { replica: R1 }).await;
        }
        assert_eq!(world.state(R1).await, State::Frozen { address });
        let call = tokio::spawn(invoke(address, b""));
        // Inspecting the container serves as a delay. A replica that was not frozen would respond within that time.
        world.inspect(R1).await;
        assert!(!call.is_finished(), "the replica was not frozen");
        for _ in 0..2 {
            world.run(Step::Thaw { replica: R1 }).await;
        }
        assert_eq!(call.await.unwrap().0, 200);
        assert_eq!(world.ready(R1).await, address);
    });
}

#[test]
fn restarted_agent_resumes_replicas_frozen_by_cgroup_or_docker_pause() {
    with_docker(async |world| {
        for replica in [R1, R2] {
            world
                .run(start(replica, desired("env", "bramble/env:latest", "")))
                .await;
            world.ready(replica).await;
        }
        world.run(Step::Freeze { replica: R1 }).await;
        // This is how an agent without write access to control groups freezes a container.
        let id = world.list().await[&R2].run.clone();
        world.docker.pause_container(&id).await.unwrap();
        world.restart_agent().await;
        for replica in [R1, R2] {
            let state = world.state(replica).await;
            assert!(matches!(state, State::Frozen { .. }), "{state:?}");
            world.run(Step::Thaw { replica }).await;
            world.ready(replica).await;
        }
    });
}

#[test]
fn a_frozen_replica_stops_gracefully() {
    with_docker(async |world| {
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        world.ready(R1).await;
        world.run(Step::Freeze { replica: R1 }).await;
        // Stopping also works if the agent has restarted since it froze the replica.
        world.restart_agent().await;
        let grace = Duration::from_secs(60);
        let stop_step = Step::Stop { replica: R1, grace };
        let started = Instant::now();
        world.run(stop_step).await;
        assert!(
            started.elapsed() < grace,
            "the replica did not exit within its grace period"
        );
        assert!(world.list().await.is_empty());
    });
}

#[test]
fn usage_is_measured_even_while_a_container_is_frozen() {
    with_docker(async |world| {
        world.run(start(R1, sh("cat | rev", ""))).await;
        let address = world.ready(R1).await;
        let runs = [(R1, world.list().await[&R1].run.clone())].into();
        let measure = || world.engine.measure(&runs)[&R1];
        let first = measure();
        assert!(first.memory > Memory::ZERO, "{first:?}");
        assert_eq!(invoke(address, &vec![b'x'; 1 << 20]).await.0, 200);
        let second = measure();
        assert!(second.cpu_time > first.cpu_time, "{first:?} {second:?}");
        world.run(Step::Freeze { replica: R1 }).await;
        let third = measure();
        assert!(third.cpu_time >= second.cpu_time && third.memory > Memory::ZERO);
    });
}

#[test]
fn container_under_an_unknown_cgroup_parent_is_measured_and_frozen() {
    with_docker(async |world| {
        let group = CpuGroup::of(world.config.node);
        group.create(Cpu::from_millis(1000)).unwrap();
        world.restart_agent().await;
        world
            .run(start(R1, desired("env", "bramble/env:latest", "")))
            .await;
        let address = world.ready(R1).await;
        // An agent ignores a group without a cap, so it now knows as little as with Docker's `cgroup-parent` setting.
        std::fs::write(group.folder().join("cpu.max"), "max")
            .or_else(|_| std::fs::write(group.folder().join("cpu.cfs_quota_us"), "-1"))
            .unwrap();
        world.restart_agent().await;

        let runs = [(R1, world.list().await[&R1].run.clone())].into();
        assert!(world.engine.measure(&runs)[&R1].memory > Memory::ZERO);
        world.run(Step::Freeze { replica: R1 }).await;
        assert_eq!(world.state(R1).await, State::Frozen { address });
        assert_eq!(world.inspect(R1).await.state.unwrap().paused, Some(false));
        world.run(stop(R1)).await;
        group.remove();
    });
}

#[test]
fn replica_stopped_while_idle_restarts_in_the_same_container() {
    with_docker(async |world| {
        let env = || start(R1, desired("env", "bramble/env:latest", ""));
        let unload = || Step::Unload { replica: R1 };
        world.run(env()).await;
        world.ready(R1).await;
        let before = world.inspect(R1).await;
        world.run(Step::Freeze { replica: R1 }).await;
        world.run(unload()).await;
        world.wait_for_state(R1, &State::Unloaded).await;
        world.run(unload()).await;

        let started = Instant::now();
        world.run(env()).await;
        world.ready(R1).await;
        let took = started.elapsed();
        let after = world.inspect(R1).await;
        assert_eq!((&after.id, &after.name), (&before.id, &before.name));

        let id = after.id.unwrap();
        let no_grace = StopContainerOptionsBuilder::default().t(0).build();
        world.docker.stop_container(&id, Some(no_grace)).await.unwrap();
        let started = Instant::now();
        world.docker.start_container(&id, None).await.unwrap();
        world.ready(R1).await;
        println!(
            "a stopped replica answered after {took:?}, by a bare `docker start` after {:?}",
            started.elapsed()
        );

        world.run(unload()).await;
        // A restarted agent recognises that the replica was stopped while idle, and did not crash.
        world.restart_agent().await;
        assert_eq!(world.state(R1).await, State::Unloaded);
        world.run(stop(R1)).await;
        assert!(world.list().await.is_empty());
    });
}

#[test]
fn waking_replica_gets_a_new_container_only_if_its_runtime_is_outdated() {
    with_docker(async |world| {
        let (sources, packages) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        crate::source_code::write(sources.path(), "dice.openfaas-fn");
        world.config.sources_dir = sources.path().to_owned();
        world.restart_agent().await;
        let mut dice = desired("dice", "bramble/python:latest", "");
        dice.source = Some(1);
        world.run(start(R1, dice.clone())).await;
        world.ready(R1).await;
        let first = world.list().await[&R1].run.clone();
        for is_outdated in [false, true] {
            if is_outdated {
                world.config.packages_dir = packages.path().join("packages");
            }
            world.restart_agent().await;
            assert_eq!(
                world.engine.prepare_renewal(R1, &dice).await.unwrap(),
                is_outdated
            );
            world.run(Step::Unload { replica: R1 }).await;
            world.wait_for_state(R1, &State::Unloaded).await;
            world.run(start(R1, dice.clone())).await;
            assert_eq!(invoke(world.ready(R1).await, b"").await.0, 200);
            assert_eq!(world.list().await[&R1].run != first, is_outdated);
            assert!(!world.engine.prepare_renewal(R1, &dice).await.unwrap());
        }
    });
}
