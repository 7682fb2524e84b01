//! Queued calls and schedules.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tests::in_process::Nodes;

use super::{assert_status, deploy_and_wait, env, find_node, running, wait_for_calls};

/// Starts `count` nodes, and deploys `env` with three replicas.
pub(super) fn with_function(count: usize) -> Nodes {
    deploy_env(running(count), count)
}

fn deploy_env(mut nodes: Nodes, count: usize) -> Nodes {
    nodes.change(0, "POST", "/system/functions", &env(3));
    nodes.wait("three replicas", |nodes| {
        let running: usize = (0..count).map(|node| nodes.replicas(node)).sum();
        (running == 3).then_some(())
    });
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(count - 1, "env").then_some(())
    });
    nodes
}

#[test]
fn a_queued_call_runs_and_its_result_goes_to_the_callback() {
    let mut nodes = with_function(4);
    let client = nodes
        .visitor(3)
        .with("x-callback-url", "http://gateway:8080/async-function/env/result")
        .with("x-call-id", "a-1");
    let response = nodes.request_as(&client, "POST", "/async-function/env/first?a=b", &json!("work"));
    assert_eq!((response.status.as_u16(), response.text().as_str()), (202, ""));
    assert_eq!(response.header("x-call-id"), "a-1");
    assert!(!response.header("x-start-time").is_empty());

    let received = nodes.wait("both calls", |nodes| {
        let received = nodes.received();
        let queued: Vec<_> = received.into_iter().filter(|call| call.path != "/").collect();
        (queued.len() == 2).then_some(queued)
    });
    let [first, result] = &received[..] else {
        unreachable!()
    };
    assert_eq!(
        (first.path.as_str(), first.body.as_str()),
        ("/first?a=b", "\"work\"")
    );
    assert_eq!((result.path.as_str(), result.body.as_str()), ("/result", "hello"));
    assert_eq!(result.headers["x-function-status"], "200");
    assert_eq!(result.headers["x-function-name"], "env");
    assert_eq!(result.headers["x-call-id"], "a-1");
    nodes.wait("an empty queue", |nodes| {
        nodes.list(0, "/api/v1/calls").is_empty().then_some(())
    });
    nodes.advance(Duration::from_secs(5));
    assert_eq!(nodes.received().iter().filter(|call| call.path != "/").count(), 2);
}

#[test]
fn call_becomes_a_dead_letter_if_its_callback_keeps_failing() {
    let mut nodes = deploy_env(Nodes::running_demo(1), 1);
    let queue = |nodes: &mut Nodes, path: &str, callback_url: &str, body: &Value| {
        let client = nodes.visitor(0).with("x-callback-url", callback_url);
        let response = nodes.request_as(&client, "POST", &format!("/async-function/env{path}"), body);
        assert_eq!(response.status, 202, "{}", response.text());
    };
    let env = nodes.request(0, "GET", "/api/v1/functions/openfaas-fn/env", &json!(null));
    let replica = env.json()["placements"][0]["address"].clone();
    let busy = format!("http://{}/busy", replica.as_str().unwrap());
    // This body is exactly at the size limit for a queued call.
    let max_body = json!("x".repeat((1 << 20) - 2));
    queue(&mut nodes, "/long", &busy, &max_body);
    nodes.wait("an empty queue", |nodes| {
        nodes.list(0, "/api/v1/calls").is_empty().then_some(())
    });

    queue(&mut nodes, "/lost", "http://gateway:8080/nowhere", &json!("work"));
    nodes.advance(Duration::from_secs(360));
    let dead_letter = |nodes: &mut Nodes| nodes.list(0, "/api/v1/calls?state=failed").pop();
    assert_eq!(
        dead_letter(&mut nodes),
        None,
        "the callback is still being retried"
    );
    let call = nodes.wait("the dead letter", dead_letter);
    let reason = call["reason"].as_str().unwrap();
    assert!(
        reason.starts_with("its result could not be sent to http://gateway:8080: ")
            && !reason.contains("nowhere"),
        "{reason}"
    );
    let mut received = nodes.received();
    received.retain(|call| call.path != "/");
    let paths: Vec<_> = received.iter().map(|call| call.path.as_str()).collect();
    assert_eq!(
        paths,
        ["/long", "/busy", "/busy", "/lost"],
        "each call was made once"
    );
    assert_eq!(received[0].body.len(), 1 << 20);
}

#[test]
fn a_corrupt_queued_request_is_fetched_from_another_controller() {
    let mut nodes = with_function(3);
    let up = nodes.wait("three controllers that vote", |nodes| {
        let up = nodes.up(0);
        (up.iter().filter(|node| node["votes"] == true).count() == 3).then_some(up)
    });
    let leader = nodes.number(&find_node(&up, "leader", true));
    let received = |nodes: &Nodes, path: &str| -> Vec<String> {
        let calls = nodes.received().into_iter().filter(|call| call.path == path);
        calls.map(|call| call.body).collect()
    };
    let queue = |nodes: &mut Nodes, path: &str| {
        let response = nodes.request(
            leader,
            "POST",
            &format!("/async-function/env{path}"),
            &json!("work"),
        );
        assert_eq!(response.status, 202, "{}", response.text());
        nodes.wait(path, |nodes| (!received(nodes, path).is_empty()).then_some(()));
    };
    // The function rejects this call as busy, so it is retried later.
    queue(&mut nodes, "/busy");
    // Before the retry, queue other calls to evict the first request from the leader's memory, so that it must be read
    // from disk.
    for number in 0..4 {
        queue(&mut nodes, &format!("/other-{number}"));
    }
    nodes.damage_files(leader, "queue");
    nodes.wait("the call to be retried", |nodes| {
        (received(nodes, "/busy").len() == 2).then_some(())
    });
    assert_eq!(received(&nodes, "/busy"), ["\"work\"", "\"work\""]);
    assert!(nodes.log(leader).contains("cannot read a file of queued calls"));
}

/// Counts the scheduled runs, and checks that none was repeated.
fn scheduled_runs(nodes: &Nodes) -> usize {
    let mut received = nodes.received();
    received.retain(|call| {
        call.headers
            .get("x-topic")
            .is_some_and(|topic| topic == "cron-function")
    });
    let runs: BTreeSet<_> = received.iter().map(|call| &call.headers["x-call-id"]).collect();
    assert_eq!(runs.len(), received.len());
    runs.len()
}

#[test]
fn a_schedule_continues_under_the_next_leader_without_repeating_a_run() {
    let mut nodes = with_function(3);
    let up = nodes.wait("three controllers that vote", |nodes| {
        let up = nodes.up(0);
        (up.iter().filter(|node| node["votes"] == true).count() == 3).then_some(up)
    });
    let leader = nodes.number(&find_node(&up, "leader", true));
    let bell = json!({
        "service": "bell",
        "image": "bramble/env:latest",
        "annotations": {"topic": "cron-function", "schedule": "@every 1s"},
    });
    nodes.change((leader + 1) % 3, "POST", "/system/functions", &bell);
    let deployed = Instant::now();
    let wait_for_runs = |nodes: &mut Nodes, count: usize| {
        nodes.wait_for_schedule(&format!("{count} runs"), |nodes| scheduled_runs(nodes) >= count);
    };
    wait_for_runs(&mut nodes, 2);
    nodes.unplug(leader);
    wait_for_runs(&mut nodes, 4);
    let runs = scheduled_runs(&nodes);
    let seconds = usize::try_from(deployed.elapsed().as_secs()).unwrap();
    assert!(runs <= seconds + 1, "{runs} runs in {seconds} s");
}

#[test]
fn accepted_calls_survive_leader_loss_and_a_total_power_cut() {
    let mut nodes = with_function(5);
    nodes.set_invocation_time(Duration::from_millis(200));
    let up = nodes.wait("three controllers that vote", |nodes| {
        let up = nodes.up(0);
        (up.iter().filter(|node| node["votes"] == true).count() == 3).then_some(up)
    });
    let leader = nodes.number(&find_node(&up, "leader", true));
    let gateway = (leader + 1) % 5;
    let mut accepted = BTreeSet::new();
    let mut queue = |nodes: &mut Nodes, range: std::ops::Range<u32>| {
        for number in range {
            let response = nodes.request(gateway, "POST", "/async-function/env/numbered", &json!(number));
            if response.status == 202 {
                accepted.insert(number.to_string());
            }
        }
    };
    queue(&mut nodes, 0..40);
    nodes.unplug(leader);
    queue(&mut nodes, 40..80);
    (0..5)
        .filter(|node| *node != leader)
        .for_each(|node| nodes.unplug(node));
    nodes.power_on_all();
    nodes.wait_for_up(gateway, 5);
    assert!(accepted.len() >= 70, "{} were accepted", accepted.len());
    nodes.wait("every accepted call", |nodes| {
        let received = nodes.received().into_iter().map(|call| call.body);
        let received: BTreeSet<String> = received.collect();
        accepted.is_subset(&received).then_some(())
    });
}

#[test]
fn dead_letter_can_be_read_retried_and_deleted() {
    let mut nodes = running(1);
    let admin = nodes.admin(0);
    // With this policy, status 200 counts as a failure.
    let mut function = env(1);
    function["annotations"] = json!({"com.openfaas.retry.codes": "200", "com.openfaas.retry.attempts": "1"});
    deploy_and_wait(&mut nodes, &function);
    let caller = admin.clone().with("x-call-id", "mine");
    assert_eq!(
        nodes
            .request_bytes(&caller, "POST", "/async-function/env/path?q=1", "text")
            .status,
        202
    );
    let failed = "/api/v1/calls?function=env&state=failed";
    let dead_letter_after = |nodes: &mut Nodes, calls| {
        wait_for_calls(nodes, 0, "env", calls);
        nodes.wait("the call to become a dead letter", |nodes| {
            nodes.list(0, failed).pop()
        })
    };
    let call = dead_letter_after(&mut nodes, 1);
    assert_eq!((&call["id"], &call["state"]), (&json!("mine"), &json!("failed")));
    assert_eq!(call["reason"], "it failed with status 200");
    let path = format!("/api/v1/calls/{}", call["number"]);
    let request = nodes.get(&admin, &path).json();
    assert_eq!(
        (&request["path"], &request["body"]),
        (&json!("/function/env/path?q=1"), &json!("text"))
    );
    assert!(
        !request["headers"].to_string().contains("authorization"),
        "{request}"
    );

    assert_status(&mut nodes, "POST", &format!("{path}/retry"), &Value::Null, 204);
    dead_letter_after(&mut nodes, 2);
    assert_status(&mut nodes, "DELETE", &path, &Value::Null, 204);
    assert_eq!(nodes.get(&admin, failed).json(), json!([]));
    assert_eq!(nodes.get(&admin, &path).status, 404);
}

#[test]
fn invalid_async_call_is_rejected_with_a_reason() {
    let mut nodes = running(1);
    let (admin, stranger) = (nodes.admin(0), nodes.visitor(0));
    let large = nodes.request_bytes(&admin, "POST", "/async-function/env", vec![b'x'; (1 << 20) + 1]);
    assert!(
        large.status == 413 && large.text().contains("1048576 bytes"),
        "{large:?}"
    );

    let relative_callback = admin.clone().with("x-callback-url", "/function/env");
    let long_callback = admin
        .clone()
        .with("x-callback-url", &format!("http://{}/", "a".repeat(256)));
    let long_id = admin.clone().with("x-call-id", &"1".repeat(10_000));
    for (client, method, function, status, reason) in [
        (&relative_callback, "POST", "env", 400, "X-Callback-Url"),
        (&long_callback, "POST", "env", 400, ""),
        (&admin, "GET", "env", 405, ""),
        (&admin, "POST", "No!", 404, ""),
        (&admin, "DELETE", "nobodys", 404, ""),
        (&stranger, "DELETE", "x", 401, ""),
        (&long_id, "POST", "unknown", 202, ""),
    ] {
        let response = nodes.request_bytes(client, method, &format!("/async-function/{function}"), "");
        assert!(
            response.status == status && response.text().contains(reason),
            "{method} {function}: {response:?}"
        );
    }
    assert_eq!(nodes.list(0, "/api/v1/calls")[0]["id"], "1".repeat(256));
    // As in OpenFaaS, a call can be queued before its function exists. Connectors rely on this behaviour.
    assert_eq!(
        nodes
            .request_bytes(&stranger, "POST", "/async-function/later", "")
            .status,
        202
    );
}

#[test]
fn scheduled_function_runs_automatically() {
    let mut nodes = running(1);
    let function = |schedule: &str| {
        json!({
            "service": "bell",
            "image": "bramble/env:latest",
            "annotations": {"topic": "cron-function", "schedule": schedule},
        })
    };
    deploy_and_wait(&mut nodes, &function("@every 1s"));
    nodes.wait_for_schedule("three scheduled runs", |nodes| nodes.received().len() >= 3);
    let trigger = nodes
        .request(0, "GET", "/api/v1/functions/openfaas-fn/bell", &Value::Null)
        .json()["trigger"]
        .take();
    assert_eq!(trigger["by"], "the schedule @every 1s");
    assert!(trigger["last"].as_str() < trigger["next"].as_str(), "{trigger}");
    let response = nodes.request(0, "PUT", "/system/functions", &function("at noon"));
    assert_eq!(response.status, 400);
    assert!(
        response.text().contains("`at noon` is not a valid schedule"),
        "{}",
        response.text()
    );
}
