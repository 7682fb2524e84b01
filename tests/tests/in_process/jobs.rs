//! Jobs on a running bramble: results, limits and node failures.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use tests::{
    in_process::{Nodes, PendingRequest},
    table::PASSWORD,
};

use crate::{env, find_node, leading::four_with_three_controllers};

fn four_with_a_function() -> Nodes {
    let mut nodes = four_with_three_controllers();
    nodes.change(0, "POST", "/system/functions", &env(1));
    nodes.wait("a replica", |nodes| nodes.invoke(0, "env").then_some(()));
    nodes.set_invocation_time(Duration::from_millis(500));
    nodes
}

fn start(nodes: &Nodes, node: usize, query: &str, items: u64) -> PendingRequest {
    let admin = nodes
        .visitor(node)
        .signed_in("admin", PASSWORD)
        .with_timeout(Duration::from_secs(120));
    nodes.send(&admin, "POST", &format!("/map/env{query}"), &(0..items).collect())
}

fn lines(nodes: &mut Nodes, job: PendingRequest) -> Vec<Value> {
    let text = nodes.wait_for_response(job).unwrap().text();
    text.lines()
        .map(|line| serde_json::from_str(line).expect(line))
        .collect()
}

/// Checks that each job item has one result, in order, and returns the number of nodes that ran items.
fn nodes_used(lines: &[Value], items: usize) -> usize {
    assert_eq!(lines.len(), items, "{:?}", lines.last());
    for (index, line) in lines.iter().enumerate() {
        assert!(
            line["index"] == index && line["status"] == 200 && line["result"] == "hello",
            "{line}"
        );
    }
    lines
        .iter()
        .map(|line| line["node"].as_str())
        .collect::<BTreeSet<_>>()
        .len()
}

fn running_job(nodes: &mut Nodes) -> Value {
    nodes.wait("the first results", |nodes| {
        let mut jobs = nodes.list(0, "/api/v1/jobs").into_iter();
        jobs.find(|job| job["state"] == "running" && job["done"] != 0)
    })
}

#[test]
fn job_respects_its_node_limit() {
    let mut nodes = four_with_a_function();
    for (query, expected) in [("?nodes=1", 1), ("", 4), ("?nodes=2", 2)] {
        let job = start(&nodes, 1, query, 20);
        assert_eq!(nodes_used(&lines(&mut nodes, job), 20), expected);
    }
    nodes.advance(Duration::from_secs(40));
    assert_eq!((0..4).map(|node| nodes.replicas(node)).sum::<usize>(), 1);
}

#[test]
fn each_job_result_is_delivered_once_despite_leader_loss() {
    for is_silent in [false, true] {
        let mut nodes = four_with_a_function();
        let leader = find_node(&nodes.up(0), "leader", true);
        let leader = nodes.number(&leader);
        let coordinator = (leader + 1) % 4;
        let job = start(&nodes, coordinator, "", 200);
        let path = format!("/api/v1/jobs/{}", running_job(&mut nodes)["id"].as_str().unwrap());
        if is_silent {
            nodes.freeze(leader, true);
        } else {
            nodes.unplug(leader);
        }
        assert_eq!(nodes_used(&lines(&mut nodes, job), 200), 4);
        let job = nodes.request(coordinator, "GET", &path, &Value::Null).json();
        assert_eq!(job["state"], "finished");
        let spans = job["spans"].as_array().unwrap();
        assert_eq!(spans.iter().filter(|span| span["status"] == 200).count(), 200);
    }
}

#[test]
fn a_job_that_ends_during_an_election_is_listed_as_finished() {
    let mut nodes = four_with_a_function();
    let leader = find_node(&nodes.up(0), "leader", true);
    let leader = nodes.number(&leader);
    let coordinator = (leader + 1) % 4;
    let job = start(&nodes, coordinator, "", 40);
    running_job(&mut nodes);
    nodes.unplug(leader);
    let others = [2, 3].map(|step| (leader + step) % 4);
    others.iter().for_each(|node| nodes.unplug(*node));
    // There is no quorum, so the job can finish only on the node that coordinates it.
    nodes_used(&lines(&mut nodes, job), 40);
    others.iter().for_each(|node| nodes.power_on(*node));
    nodes.wait("the finished job", |nodes| {
        let jobs = nodes.list(coordinator, "/api/v1/jobs");
        jobs.into_iter()
            .find(|job| job["state"] == "finished" && job["done"] == 40)
    });
}

#[test]
fn a_job_ends_when_it_is_cancelled_abandoned_or_out_of_time() {
    let mut nodes = four_with_a_function();
    let job = start(&nodes, 1, "", 10_000);
    let path = format!("/api/v1/jobs/{}", running_job(&mut nodes)["id"].as_str().unwrap());
    nodes.change(2, "DELETE", &path, &Value::Null);
    assert_eq!(
        lines(&mut nodes, job).last().unwrap()["error"],
        "the job was cancelled by admin"
    );

    let short_timeout = nodes
        .visitor(1)
        .signed_in("admin", PASSWORD)
        .with_timeout(Duration::from_secs(3));
    let job = nodes.send(&short_timeout, "POST", "/map/env", &(0..10_000).collect());
    assert!(nodes.wait_for_response(job).is_none());
    nodes.advance(Duration::from_secs(2));
    let jobs = nodes.list(0, "/api/v1/jobs");
    assert!(
        jobs.len() == 2 && jobs.iter().all(|job| job["state"] == "cancelled"),
        "{jobs:?}"
    );
    let calls = nodes.received().len();
    nodes.advance(Duration::from_secs(2));
    assert_eq!(nodes.received().len(), calls);

    nodes.change(0, "PUT", "/api/v1/job-limits", &json!({"time_limit_s": 2}));
    let job = start(&nodes, 1, "", 10_000);
    assert_eq!(lines(&mut nodes, job).last().unwrap()["status"], 504);
}

#[test]
fn job_requests_are_validated_and_credentials_are_not_forwarded() {
    let mut nodes = four_with_a_function();
    let visitor = nodes.visitor(1).with("x-bramble-task", "secret_helper");
    let admin = visitor.clone().signed_in("admin", PASSWORD);
    let form = nodes
        .visitor(1)
        .with("content-type", "application/x-www-form-urlencoded");
    let sent = nodes.send_bytes(
        &form,
        "POST",
        "/ui/sign-in",
        format!("user=admin&password={PASSWORD}"),
    );
    let session = nodes.wait_for_response(sent).unwrap();
    let cross_origin = nodes
        .visitor(1)
        .with("cookie", session.header("set-cookie"))
        .with("origin", "http://other.example");
    for (client, path, body, status) in [
        (&visitor, "/map/env", "[1]", 401),
        (&visitor, "/map/~guess/env", "[1]", 401),
        (&cross_origin, "/map/env", "[1]", 403),
        (&admin, "/map/missing", "[1]", 404),
        (&admin, "/map/env?nodes=0", "[1]", 400),
        (&admin, "/map/env?node=1", "[1]", 400),
        (&admin, "/map/env", "hello", 400),
        (&admin, "/map/env", "[1]", 200),
        (&visitor, "/function/env", "", 200),
    ] {
        let sent = nodes.send_bytes(client, "POST", path, body);
        let response = nodes.wait_for_response(sent).unwrap();
        assert_eq!(response.status, status, "{path}: {}", response.text());
    }
    for call in nodes.received() {
        assert!(!call.headers.contains_key("x-bramble-task") && !call.headers.contains_key("authorization"));
    }
}
