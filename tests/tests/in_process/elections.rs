//! Requests wait for a short election to finish instead of failing.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{classroom::python, table::PASSWORD};

use crate::standstill::{four_with_replicas, roles};

#[test]
fn requests_during_an_election_wait_and_are_applied_once() {
    for is_silent in [false, true] {
        let mut nodes = four_with_replicas();
        let (leader, others, worker) = roles(&mut nodes);
        let class = nodes
            .request(leader, "POST", "/api/v1/lessons", &json!({}))
            .json();
        if is_silent {
            nodes.freeze(leader, true);
        } else {
            nodes.unplug(leader);
        }
        // Freeze a second controller to delay the election.
        nodes.freeze(others[1], true);
        let mut sent = Vec::new();
        for (node, name) in [(others[0], "ada"), (worker, "ben")] {
            let visitor = nodes.visitor(node).with_timeout(Duration::from_secs(120));
            let admin = visitor.clone().signed_in("admin", PASSWORD);
            for (client, path, body) in [
                (
                    &admin,
                    "/system/functions",
                    python(name, "openfaas-fn", "print(1)"),
                ),
                (
                    &visitor,
                    "/api/v1/join",
                    json!({"code": class["code"], "name": name}),
                ),
                (&admin, "/map/env", json!([1])),
                (&visitor, "/kv/~env/visits?add=1", Value::Null),
            ] {
                sent.push((path, nodes.send(client, "POST", path, &body)));
            }
        }
        nodes.advance(Duration::from_millis(2200));
        nodes.freeze(others[1], false);
        for (path, sent) in sent {
            let response = nodes.wait_for_response(sent).unwrap();
            assert!(
                response.status.is_success(),
                "{path}, silent: {is_silent}: {}",
                response.text()
            );
        }
        let visits = nodes.request_as(&nodes.visitor(worker), "GET", "/kv/~env/visits", &Value::Null);
        assert_eq!(visits.text(), "2");
    }
}
