//! Work that goes to another Pi, because its own is busy or has no working Docker.

use serde_json::{Value, json};
use tests::demo::Demo;

use crate::memory::lab::{COUNTER, Lab, image, may_sleep, sized, source, waiting_handler};
use crate::relay::{Fault, Relay};

fn start_behind(relay: &Relay, nodes: u16) -> Lab {
    Lab::start_with(Demo::builder().nodes(nodes).env("DOCKER_HOST", relay.address()))
}

fn pinned(node: &str, mut function: Value) -> Value {
    function["constraints"] = json!([format!("node={node}")]);
    function
}

/// Calls a function, and returns the name of the node that ran it.
#[track_caller]
fn serving_node(lab: &Lab, name: &str) -> String {
    lab.call(name).header("x-bramble-node").to_owned()
}

fn wait_for_docker_problem(lab: &Lab, node: &str, is_listed: bool) {
    lab.demo.wait("the problem list to reflect Docker's state", || {
        let problems = lab.client.get("/api/v1/problems").json()["problems"].to_string();
        let names_docker = problems.contains("Docker") && problems.contains(node);
        (names_docker == is_listed).then_some(()).ok_or(problems)
    });
}

#[test]
fn call_leaves_a_busy_pi_for_one_with_room() {
    let lab = Lab::start(2);
    lab.demo.deploy(sized(500, source("counter", COUNTER)));
    let node = serving_node(&lab, "counter");
    lab.demo.deploy(pinned(
        &node,
        sized(500, source("slow", &waiting_handler("'finished'"))),
    ));

    let slow = lab.occupy("slow");
    assert_ne!(serving_node(&lab, "counter"), node);
    lab.release("slow");
    assert_eq!(slow.finish(), "200 finished");
    lab.demo.wait_for_ready("counter", 1);
}

#[test]
fn pi_with_a_dead_docker_gets_no_new_functions() {
    let relay = Relay::start();
    let lab = start_behind(&relay, 3);
    // The Pi that loses Docker has the most free memory, so it would be the first choice.
    let leader = lab.demo.leader();
    let mut nodes = lab.demo.node_names();
    nodes.sort_by_key(|node| *node != leader);
    let broken = nodes.pop().unwrap();
    for node in &nodes {
        lab.demo
            .deploy(pinned(node, sized(400, image(&format!("on-{node}")))));
    }

    let fault = relay.fail(lab.demo.pid(&broken), Fault::Dead);
    lab.demo.wait("the node to report the fault", || {
        lab.client
            .get("/api/v1/nodes")
            .text()
            .contains("Docker is not responding")
    });
    for name in ["first", "second", "third"] {
        lab.submit(&image(name));
        let node = lab.demo.wait("a placement", || {
            lab.demo.function(name)["placements"][0]["node"]
                .as_str()
                .map(str::to_owned)
        });
        assert_ne!(node, broken);
        lab.call(name);
    }
    wait_for_docker_problem(&lab, &broken, true);

    drop(fault);
    wait_for_docker_problem(&lab, &broken, false);
    lab.demo.deploy(pinned(&broken, image("fourth")));
}

#[test]
fn call_leaves_a_pi_with_a_hung_docker_or_names_the_cause() {
    let relay = Relay::start();
    let lab = start_behind(&relay, 2);
    // An image cannot load without Docker, whereas source code might find a sandbox.
    lab.demo.deploy(sized(500, may_sleep(image("movable"))));
    let node = serving_node(&lab, "movable");
    for name in ["stuck", "last"] {
        lab.submit(&pinned(&node, sized(500, may_sleep(image(name)))));
        lab.call(name);
    }

    let fault = relay.fail(lab.demo.pid(&node), Fault::Hung);
    assert_ne!(serving_node(&lab, "movable"), node);
    lab.set_gateway_timeout(10);
    wait_for_docker_problem(&lab, &node, true);
    for gateway in lab.demo.node_names() {
        // The nodes learn of the shorter time limit at different times.
        lab.demo.wait("an error that names Docker", || {
            let response = lab.demo.node_visitor(&gateway).get("/function/stuck");
            (response.status != 200 && response.text().contains("Docker"))
                .then_some(())
                .ok_or(response.text())
        });
    }

    drop(fault);
    wait_for_docker_problem(&lab, &node, false);
    lab.demo.wait("the function to load", || {
        lab.client.get("/function/stuck").status == 200
    });
}
