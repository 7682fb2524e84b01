//! The core use case, end to end. A function deployed through the OpenFaaS API runs on a node that has room for it.

use std::{collections::BTreeMap, time::Duration};

use api::text::hex;
use serde_json::{Value, json};
use sha2::{Digest, Sha512};
use tests::{
    demo::Demo,
    loops::{Loop, function, ready},
};

/// Returns 5 MB of binary data that any text decoding would corrupt.
fn binary() -> Vec<u8> {
    (0..5_000_000u32)
        .map(|i| (i.wrapping_mul(2_654_435_761) >> 24) as u8)
        .collect()
}

fn replicas_per_node(function: &Value) -> BTreeMap<String, usize> {
    let mut count = BTreeMap::new();
    for placement in function["placements"].as_array().unwrap() {
        *count
            .entry(placement["node"].as_str().unwrap().to_owned())
            .or_default() += 1;
    }
    count
}

#[test]
fn replicas_spread_evenly_and_placement_failures_are_explained() {
    let demo = Demo::start();
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    demo.scale("env", 6);
    let spread = replicas_per_node(&demo.wait_for_ready("env", 6));
    assert_eq!(spread.len(), 4, "every node has a replica: {spread:?}");
    assert!(
        spread.values().all(|count| *count <= 2),
        "replicas are spread evenly: {spread:?}"
    );

    demo.deploy(json!({"service": "big", "image": "bramble/env:latest", "requests": {"memory": "500Mi"}}));
    demo.scale("big", 6);
    let big = demo.wait("the reasons", || {
        let function = demo.function("big");
        let is_reported = function["sentences"].to_string().contains("4 of 6");
        (is_reported && function["refusals"].as_array()?.len() == 4).then_some(function)
    });
    assert_eq!(
        replicas_per_node(&big).values().sum::<usize>(),
        4,
        "one for each node: {big}"
    );
    for refusal in big["refusals"].as_array().unwrap() {
        let reason = refusal["reason"].as_str().unwrap();
        assert!(reason.contains("500 MiB"), "{reason}");
        assert!(
            demo.node_names()
                .contains(&refusal["node"].as_str().unwrap().to_owned()),
            "{refusal}"
        );
    }

    demo.scale("env", 0);
    demo.wait_for_ready("env", 0);
    let response = demo.client().get("/function/env");
    assert_eq!(
        response.status,
        200,
        "an invocation wakes a function that sleeps: {}",
        response.text()
    );
}

#[test]
fn function_scales_up_under_load_and_down_afterwards() {
    let demo = Demo::builder().nodes(2).start();
    demo.deploy(function(&json!({"com.openfaas.scale.down.window": "6s"})));
    // Starting a 1.2 s call every 100 ms keeps twelve requests in flight.
    let calls = Loop::Every(Duration::from_millis(100)).run(&demo, Duration::from_millis(1200));
    let nodes = demo.wait("four replicas", || {
        let nodes = ready(&demo);
        (nodes.len() >= 4).then_some(nodes)
    });
    assert!(
        demo.node_names().iter().all(|name| nodes.contains(name)),
        "{nodes:?}"
    );
    let failed = calls.end().failed;
    assert!(failed.is_empty(), "{failed:?}");
    demo.wait("a single replica", || (ready(&demo).len() == 1).then_some(()));
}

#[test]
fn replicas_move_off_an_unplugged_node() {
    let demo = Demo::start();
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    demo.scale("env", 4);
    demo.wait_for_ready("env", 4);
    let leader = demo.leader();
    let victim = demo
        .node_names()
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();

    demo.plug("unplug", &victim);
    for _ in 0..20 {
        assert_eq!(
            demo.client().get("/function/env").status,
            200,
            "no invocation fails meanwhile"
        );
    }
    let function = demo.wait("replicas elsewhere", || {
        let function = demo.function("env");
        let spread = replicas_per_node(&function);
        let ready = function["availableReplicas"] == 4;
        (ready && !spread.contains_key(&victim)).then_some(function)
    });
    assert!(
        function["events"].to_string().contains(&victim),
        "the cause is reported: {}",
        function["events"]
    );
    let down = demo
        .nodes()
        .into_iter()
        .find(|node| node["name"] == victim.as_str())
        .unwrap();
    assert_eq!(down["phase"], "down");

    demo.plug("plug", &victim);
    demo.wait("the node to come back", || {
        demo.nodes()
            .iter()
            .any(|node| node["name"] == victim.as_str() && node["phase"] == "up")
            .then_some(())
    });
    demo.wait_for_ready("env", 4);
}

#[test]
fn acknowledged_changes_survive_killing_the_only_controller() {
    let demo = Demo::start();
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest", "labels": {"kept": "yes"}}));
    demo.scale("env", 3);
    let before = demo.wait_for_ready("env", 3);
    let leader = demo.leader();

    // This is the last change to be acknowledged before the leader is killed.
    let response = demo.client().post_json(
        "/system/functions",
        &json!({"service": "last", "image": "bramble/env:latest", "annotations": {"note": "acknowledged"}}),
    );
    assert_eq!(response.status, 202);
    let pid = rustix::process::Pid::from_raw(demo.pid(&leader)).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();

    let other = demo
        .node_names()
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    assert_eq!(
        demo.node_client(&other).get("/function/env").status,
        200,
        "invocations need no leader"
    );

    let client = demo.client();
    let last = demo.wait("the controller to respond again", || {
        client
            .try_send("GET", "/system/function/last", "")
            .filter(|response| response.status == 200)
    });
    assert_eq!(last.json()["annotations"]["note"], "acknowledged");
    let after = demo.wait_for_ready("env", 3);
    assert_eq!(after["labels"]["kept"], "yes");
    assert_eq!(after["createdAt"], before["createdAt"]);
    demo.wait_for_ready("last", 1);
}

mod smoke {
    use super::*;

    #[test]
    fn built_in_functions_handle_text_and_large_binary_bodies() {
        let demo = Demo::start();
        let client = demo.client();

        demo.deploy(json!({"service": "shasum", "image": "bramble/shasum:latest"}));
        for body in [b"text".to_vec(), binary()] {
            let response = client.post("/function/shasum", body.clone());
            assert_eq!(response.status, 200);
            assert!(
                response.text().starts_with(&hex(&Sha512::digest(&body))),
                "{}",
                response.text()
            );
        }

        demo.deploy(json!({"service": "env", "image": "bramble/env:latest", "envVars": {"COLOUR": "green"}}));
        for body in [b"text".to_vec(), binary()] {
            let response = client.post("/function/env/a/path?q=1", body);
            assert_eq!(response.status, 200);
            for expected in [
                "COLOUR=green",
                "Http_Path=/a/path",
                "Http_Query=q=1",
                "Http_Method=POST",
            ] {
                assert!(
                    response.text().lines().any(|line| line == expected),
                    "{expected} in {}",
                    response.text()
                );
            }
        }

        demo.deploy(
        json!({"service": "sleep", "image": "bramble/sleep:latest", "envVars": {"sleep_duration": "100ms"}}),
    );
        for body in [b"text".to_vec(), binary()] {
            assert_eq!(client.post("/function/sleep", body).status, 200);
        }

        demo.deploy(
            json!({"service": "sh", "image": "bramble/sh:latest", "envProcess": "cat | rev | tr a-z A-Z"}),
        );
        assert_eq!(client.post("/function/sh", "elbmarb\n").text(), "BRAMBLE\n");
        demo.deploy(json!({"service": "cat", "image": "bramble/sh:latest", "envProcess": "cat"}));
        assert!(
            client.post("/function/cat", binary()).body == binary(),
            "a binary body comes back intact"
        );
    }
}
