//! Tests unauthorised attempts to join or impersonate a bramble, against real controllers. Each attempt must be
//! rejected and appear in the activity list.

#[path = "../../../lib/transport/tests/transport/join/forger.rs"]
mod forger;

use std::{fs, net::SocketAddr, sync::Arc, time::Duration};

use api::{
    Memory, NodeFacts,
    functions::{logs::LOGS_PATH, source::CACHED_DATA_PREFIX},
    nodes::join::Standing,
    queue::runs::PROGRESS_PATH,
};
use fixtures::announcement;
use http::{Request, StatusCode};
use serde_json::{Value, json};
use tests::{
    in_process::Nodes,
    rogue::{Rogue, secret},
    table::KEY,
};
use transport::{
    Body, Client, Identity, NodeKey, Peer,
    join::{
        Introduction, JoinAttempt, JoinError, JoinOutcome, JoinSecret, Refusal, fetch_announcement,
        request_join,
    },
};

use crate::{assert_status, find_node, name, running};
use forger::{Forger, receive, send};

const ZEROS: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

fn introduction(key: &NodeKey) -> Introduction {
    Introduction {
        announcement: announcement(key.id(), Standing::Candidate { key: None }),
        port: 7443,
        facts: NodeFacts {
            name: format!("pi-4b-{}", key.id().tail()),
            address: "127.0.0.1:7443".parse().unwrap(),
            board: "Raspberry Pi 4 Model B".to_owned(),
            memory: Memory::from_mib(1024),
            ..fixtures::facts()
        },
        serial: None,
        previous_bramble: None,
    }
}

async fn try_join(
    key: &NodeKey,
    to: SocketAddr,
    secret: Option<Arc<JoinSecret>>,
) -> Result<JoinOutcome, JoinError> {
    request_join(JoinAttempt {
        key,
        to,
        expected_host: None,
        secret,
        introduction: &introduction(key),
        vote: false,
    })
    .await
}

/// Sends a request with this identity's certificate, and returns the status of the response, if any.
async fn request_status(identity: &Arc<Identity>, to: Peer, path: &str) -> Option<StatusCode> {
    let request = Request::post(path).body(Body::empty()).unwrap();
    let response = Client::new(Arc::clone(identity)).request(to, request).await;
    response.ok().map(|response| response.status())
}

fn activity(nodes: &mut Nodes) -> String {
    nodes.request(0, "GET", "/api/v1/activity", &Value::Null).text()
}

fn wait_for_event(nodes: &mut Nodes, text: &str) {
    nodes.wait(&format!("the event `{text}`"), |nodes| {
        activity(nodes).contains(text).then_some(())
    });
}

/// Returns the numbers of members, and of nodes that wait for admission.
fn members_and_waiting(nodes: &mut Nodes) -> [usize; 2] {
    ["/api/v1/nodes", "/api/v1/waiting"].map(|path| nodes.list(0, path).len())
}

#[test]
fn join_through_a_man_in_the_middle_fails_and_is_reported() {
    let mut nodes = running(1);
    let relay = nodes.run(Forger::new().relay(nodes.node_port(0)));
    let error = nodes
        .run(try_join(&NodeKey::generate().unwrap(), relay, Some(secret(KEY))))
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    wait_for_event(&mut nodes, "it may have a different join key");
    assert_eq!(members_and_waiting(&mut nodes), [1, 0]);
}

/// Starts only the first of two Pis.
fn first_of_two() -> Nodes {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes
}

/// Starts two Pis. The first is the leader, and the second runs no controller.
fn two_pis() -> Nodes {
    let mut nodes = first_of_two();
    nodes.power_on(1);
    // Prevent the second Pi from becoming a controller, so that it stores no copy of the state.
    let other = find_node(&nodes.wait_for_up(0, 2), "leader", false);
    let path = format!("/api/v1/nodes/{}/controller", name(&other));
    assert_status(&mut nodes, "PUT", &path, &json!({"wish": "excluded"}), 204);
    nodes.wait("the second Pi to stop its controller", |nodes| {
        let has_no_controller = |node: &Value| node["leader"] == false && node["controller"] == false;
        nodes.up(0).iter().any(has_no_controller).then_some(())
    });
    nodes
}

fn peer(nodes: &mut Nodes, number: usize) -> Peer {
    let up = nodes.up(0);
    let node = up.iter().find(|node| nodes.number(node) == number).unwrap();
    Peer {
        id: node["id"].as_str().unwrap().parse().unwrap(),
        address: nodes.node_port(number),
    }
}

#[test]
fn only_a_controller_can_read_a_node_s_cached_files_and_logs() {
    let mut nodes = two_pis();
    let peers = [0, 1].map(|number| peer(&mut nodes, number));
    let [controller, other] =
        [0, 1].map(|number| Arc::new(Identity::load(&nodes.folder(number).join("identity")).unwrap()));
    let file = format!("{CACHED_DATA_PREFIX}{}", "0".repeat(64));
    for (path, allowed) in [
        (file.as_str(), StatusCode::NOT_FOUND),
        (LOGS_PATH, StatusCode::BAD_REQUEST),
        (PROGRESS_PATH, StatusCode::BAD_REQUEST),
    ] {
        // The routes name the controllers, and may arrive a little later.
        for (from, to, status) in [
            (&other, peers[0], StatusCode::FORBIDDEN),
            (&controller, peers[1], allowed),
        ] {
            nodes.wait(&format!("{status} for {path}"), |nodes| {
                (nodes.run(request_status(from, to, path)) == Some(status)).then_some(())
            });
        }
    }
}

#[test]
fn every_node_rejects_and_reports_join_attempts_with_a_wrong_key() {
    let mut nodes = two_pis();
    let (leader, other) = (nodes.node_port(0), nodes.node_port(1));
    let key = NodeKey::generate().unwrap();

    // The bramble proves that it knows the join key first, so a node with the wrong key notices the mismatch and
    // disconnects.
    let wrong = secret("another key of some length");
    let error = nodes
        .run(try_join(&key, leader, Some(wrong.clone())))
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    wait_for_event(&mut nodes, "it may have a different join key");

    // Failed attempts at a node that is not a controller also appear in the leader's activity list. Each kind of
    // failure is reported once every ten minutes.
    nodes.run(async {
        // Connect as a member of another bramble, without verifying the server.
        let mut stream = Forger::new().dial_with_protocol(other, b"h2").await.unwrap();
        assert_eq!(receive(&mut stream).await, None, "the connection is closed");
    });
    wait_for_event(&mut nodes, "its certificate is not from this bramble");
    let event_count = activity(&mut nodes)
        .matches("it may have a different join key")
        .count();
    assert!(nodes.run(try_join(&key, other, Some(wrong))).is_err());
    // Replayed and forged proofs are rejected too.
    nodes.run(async {
        let forger = Forger::new();
        let mut stream = forger.dial(other).await.unwrap();
        let hello = format!(r#"{{"v":1,"body":{{"hello":{{"keyed":true,"commitment":"{ZEROS}"}}}}}}"#);
        send(&mut stream, &hello).await;
        let greeting = receive(&mut stream).await.unwrap();
        let proof = greeting.rsplit_once("\"proof\":\"").unwrap().1;
        let proof = proof.split_once('"').unwrap().0.to_owned();

        // The first case replays the proof that the bramble itself sent on the previous connection.
        for proof in [proof.as_str(), ZEROS] {
            let mut stream = forger.dial(other).await.unwrap();
            send(&mut stream, &hello).await;
            receive(&mut stream).await.unwrap();
            send(
                &mut stream,
                &format!(r#"{{"v":1,"body":{{"request":{{"said":"{{}}","proof":"{proof}"}}}}}}"#),
            )
            .await;
            assert_eq!(
                receive(&mut stream).await.unwrap(),
                r#"{"v":1,"body":{"refused":"wrong_key"}}"#
            );
        }
        assert_ne!(forger.id, key.id());
    });
    wait_for_event(&mut nodes, "the join key does not match");
    assert_eq!(
        activity(&mut nodes)
            .matches("it may have a different join key")
            .count(),
        event_count,
        "reported once every ten minutes"
    );
    assert_eq!(members_and_waiting(&mut nodes), [2, 0], "no node was admitted");
}

#[test]
fn removed_node_is_rejected_everywhere_and_reported() {
    let mut nodes = two_pis();
    let (leader, other) = (peer(&mut nodes, 0), peer(&mut nodes, 1));
    // The test itself joins as a node, using the correct key.
    let key = NodeKey::generate().unwrap();
    let joined = nodes.run(try_join(&key, leader.address, Some(secret(KEY))));
    let JoinOutcome::Admitted(admitted) = joined.unwrap() else {
        panic!("not admitted");
    };
    let identity = Identity::new(key.clone(), admitted.certificate, admitted.authority).unwrap();
    let identity = Arc::new(identity);
    let status = |nodes: &mut Nodes, to: Peer| nodes.run(request_status(&identity, to, "/v1/sync"));
    assert_eq!(
        status(&mut nodes, leader),
        Some(StatusCode::BAD_REQUEST),
        "the certificate is accepted"
    );
    nodes.wait("the second Pi to accept the node", |nodes| {
        (status(nodes, other) == Some(StatusCode::NOT_FOUND)).then_some(())
    });
    let forwarded = nodes.run(request_status(&identity, other, "/v1/http/system/functions"));
    assert_eq!(
        forwarded,
        Some(StatusCode::MISDIRECTED_REQUEST),
        "the second Pi runs no controller"
    );

    // Removing the node also cuts off its open connections.
    let path = format!("/api/v1/nodes/pi-4b-{}", key.id().tail());
    assert_status(&mut nodes, "DELETE", &path, &Value::Null, 204);
    nodes.wait("the removal to reach the second Pi", |nodes| {
        (status(nodes, other) != Some(StatusCode::NOT_FOUND)).then_some(())
    });
    assert_eq!(status(&mut nodes, leader), Some(StatusCode::GONE));
    assert_eq!(status(&mut nodes, other), Some(StatusCode::FORBIDDEN));
    wait_for_event(&mut nodes, "this node was removed from the bramble");
    let response = nodes.run(try_join(&key, leader.address, Some(secret(KEY))));
    assert!(matches!(
        response.unwrap(),
        JoinOutcome::Refused(Refusal::Removed)
    ));

    // The removal is stored on disk, so it applies after a restart even if no other node is reachable.
    let nodes_file = nodes.folder(1).join("nodes");
    nodes.wait("the second Pi to store the removal", |_| {
        let stored: Value = serde_json::from_slice(&fs::read(&nodes_file).ok()?).ok()?;
        let removed = stored["body"]["removed"].as_array()?;
        removed.iter().any(|id| *id == key.id().to_string()).then_some(())
    });
    nodes.unplug(0);
    nodes.unplug(1);
    nodes.power_on(1);
    nodes.wait("the second Pi to listen again", |nodes| status(nodes, other));
    for _ in 0..5 {
        assert_eq!(status(&mut nodes, other), Some(StatusCode::FORBIDDEN));
        nodes.advance(Duration::from_millis(200));
    }
    assert!(
        nodes.list(1, "/api/v1/activity").is_empty(),
        "no controller is reachable"
    );
}

#[test]
fn node_reports_a_rogue_bramble_and_joins_the_real_one() {
    let mut nodes = first_of_two();
    let real = nodes.run(fetch_announcement(
        &NodeKey::generate().unwrap(),
        nodes.node_port(0),
    ));
    let Standing::Member { bramble, .. } = real.unwrap().announcement.standing else {
        panic!("the node is not a member of a bramble");
    };
    let rogue = nodes.run(Rogue::listen("127.0.0.1:0".parse().unwrap(), bramble, KEY));
    let peers = [nodes.node_port(0), rogue.address].map(|address| address.to_string());
    nodes.edit_settings(1, |_| format!("peers = {}\n{KEY}", json!(peers)));
    // Stall the real bramble, so that the new node finds the rogue first.
    nodes.freeze(0, true);
    nodes.power_on(1);
    nodes.wait("the node to distrust the rogue", |nodes| {
        nodes
            .log(1)
            .contains("the responding node is not trusted")
            .then_some(())
    });
    nodes.freeze(0, false);
    nodes.wait_for_up(0, 2);
    wait_for_event(&mut nodes, "was not trusted");
}

#[test]
fn join_flood_logs_few_events_and_does_not_block_valid_joins() {
    let mut nodes = first_of_two();
    let forger = Forger::new();
    nodes.wait("the flood to be reported", |nodes| {
        nodes.run(forger.open_stalled_handshakes(nodes.node_port(0), 500));
        activity(nodes)
            .contains("it made too many join attempts")
            .then_some(())
    });
    let event_count = activity(&mut nodes).matches("was not admitted").count();
    assert!(event_count <= 12, "{event_count} lines");
    nodes.power_on(1);
    nodes.wait_for_up(0, 2);
}
