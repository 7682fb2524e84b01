//! A node's Docker Engine is restarted.

use rustix::process::Signal;
use serde_json::json;

use crate::images::{lock_docker, world::World};

const NAME: &str = "env";

/// Returns the ids of the running containers.
fn containers(world: &World) -> String {
    world.nodes[0].engine.docker(&["ps", "-q"]).unwrap()
}

/// Stops Docker, starts it again once the node has reported the outage, and waits until the function responds.
fn restart_docker(world: &mut World, signal: Signal, live_restore: bool) {
    let reports_outage = |world: &World| {
        let nodes = world.client(0).get("/api/v1/nodes").text();
        nodes.contains("Docker is not responding")
    };
    world.nodes[0].engine.stop(signal);
    world.wait("the node to report the outage", |world| {
        reports_outage(world).then_some(())
    });
    let engine = &mut world.nodes[0].engine;
    engine.set_option("live-restore", live_restore.into());
    // With address pools but without `live-restore`, dockerd would delete this computer's `docker0`.
    engine.set_option("default-address-pools", json!([]));
    engine.start_again();
    world.wait("the function to respond", |world| {
        assert_no_failure_recorded(world);
        if reports_outage(world) {
            return None;
        }
        let response = world
            .client(0)
            .try_send("GET", &format!("/function/{NAME}"), "")?;
        (response.status == 200).then_some(())
    });
    world.wait_for_ready(NAME, 1);
    assert_no_failure_recorded(world);
}

fn assert_no_failure_recorded(world: &World) {
    let function = world.function(NAME);
    let replica = &function["placements"][0];
    assert!(
        replica["phase"] != "failing" && replica["restarts"] == 0,
        "{function}"
    );
}

#[test]
fn replica_recovers_from_a_docker_restart_with_no_failure_recorded() {
    let Some(_lock) = lock_docker() else { return };
    let mut world = World::start(1);
    world.deploy(NAME, "bramble/env:latest", &json!({}));
    world.wait_for_ready(NAME, 1);
    let steps = |world: &World| {
        let log = world.nodes[0].log();
        ["start", "stop"].map(|step| log.matches(&format!("step=\"{step}\"")).count())
    };

    restart_docker(&mut world, Signal::KILL, false);
    assert_eq!(steps(&world), [2, 0]);
    restart_docker(&mut world, Signal::TERM, true);
    assert_eq!(steps(&world), [3, 0]);

    // With `live-restore`, which the card image enables, the container keeps running.
    let container = containers(&world);
    restart_docker(&mut world, Signal::TERM, true);
    assert_eq!((containers(&world), steps(&world)), (container, [3, 0]));
}
