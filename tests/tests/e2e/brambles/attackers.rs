//! Tests unauthorised attempts to join or impersonate a bramble, against real controllers. Each attempt must be
//! rejected and appear in the activity list.

#[path = "../../../../transport/tests/transport/join/forger.rs"]
mod forger;

use std::{fs, net::SocketAddr, sync::Arc, thread::sleep, time::Duration};

use api::{Memory, NodeFacts, nodes::join::Standing};
use fixtures::announcement;
use http::{Request, StatusCode};
use tests::{
    demo::wait_for,
    rogue::{Rogue, secret},
    table::{KEY, Pi, Table},
};
use tokio::runtime::Runtime;
use transport::{
    Body, Client, Identity, NodeKey, Peer,
    join::{
        Introduction, JoinAttempt, JoinError, JoinOutcome, JoinSecret, Refusal, fetch_announcement,
        request_join,
    },
};

use forger::{Forger, receive, send};

const ZEROS: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap()
}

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

fn activity(pi: &Pi) -> String {
    pi.admin().get("/api/v1/activity").text()
}

fn wait_for_event(pi: &Pi, text: &str) {
    wait_for(&format!("the event `{text}`"), || {
        activity(pi).contains(text).then_some(())
    });
}

#[test]
fn join_through_a_man_in_the_middle_fails_and_is_reported() {
    let mut table = Table::new(1, KEY);
    table.power_on();
    let bramble = &table.pis[0];
    bramble.first_visit();
    let runtime = runtime();
    let relay = runtime.block_on(Forger::new().relay(bramble.node_port));
    let error = runtime
        .block_on(try_join(&NodeKey::generate().unwrap(), relay, Some(secret(KEY))))
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    wait_for_event(bramble, "it may have a different join key");
    assert_eq!((bramble.nodes().len(), bramble.waiting().len()), (1, 0));
}

/// Starts two Pis. The first is the leader, and the second runs no controller.
fn two_pis() -> Table {
    let mut table = Table::new(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1].power_on();
    let nodes = wait_for("both to be up", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(nodes)
    });
    // Prevent the second Pi from becoming a controller, so that it stores no copy of the state.
    let other = nodes.iter().find(|node| node["leader"] == false).unwrap();
    let path = format!("/api/v1/nodes/{}/controller", other["name"].as_str().unwrap());
    let response = table.pis[0].admin().send("PUT", &path, r#"{"wish":"excluded"}"#);
    assert_eq!(response.status, 204, "{}", response.text());
    wait_for("the second Pi to stop its controller", || {
        let nodes = table.pis[0].nodes();
        let has_no_controller =
            |node: &serde_json::Value| node["leader"] == false && node["controller"] == false;
        nodes.iter().any(has_no_controller).then_some(())
    });
    table
}

fn peer(pi: &Pi) -> Peer {
    let nodes = pi.nodes();
    let node = nodes
        .iter()
        .find(|node| node["address"] == pi.node_port.to_string())
        .unwrap();
    Peer {
        id: node["id"].as_str().unwrap().parse().unwrap(),
        address: pi.node_port,
    }
}

#[test]
fn every_node_rejects_and_reports_join_attempts_with_a_wrong_key() {
    let table = two_pis();
    let (leader, other) = (&table.pis[0], &table.pis[1]);
    let runtime = runtime();
    let key = NodeKey::generate().unwrap();

    // The bramble proves that it knows the join key first, so a node with the wrong key notices the mismatch and
    // disconnects.
    let wrong = secret("another key of some length");
    let error = runtime
        .block_on(try_join(&key, leader.node_port, Some(wrong.clone())))
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    wait_for_event(leader, "it may have a different join key");

    // Failed attempts at a node that is not a controller also appear in the leader's activity list. Each kind of
    // failure is reported once every ten minutes.
    runtime.block_on(async {
        // Connect as a member of another bramble, without verifying the server.
        let mut stream = Forger::new()
            .dial_with_protocol(other.node_port, b"h2")
            .await
            .unwrap();
        assert_eq!(receive(&mut stream).await, None, "the connection is closed");
    });
    wait_for_event(leader, "its certificate is not from this bramble");
    let event_count = activity(leader)
        .matches("it may have a different join key")
        .count();
    assert!(
        runtime
            .block_on(try_join(&key, other.node_port, Some(wrong)))
            .is_err()
    );
    // Replayed and forged proofs are rejected too.
    runtime.block_on(async {
        let forger = Forger::new();
        let mut stream = forger.dial(other.node_port).await.unwrap();
        let hello = format!(r#"{{"v":1,"body":{{"hello":{{"keyed":true,"commitment":"{ZEROS}"}}}}}}"#);
        send(&mut stream, &hello).await;
        let greeting = receive(&mut stream).await.unwrap();
        let proof = greeting.rsplit_once("\"proof\":\"").unwrap().1;
        let proof = proof.split_once('"').unwrap().0.to_owned();

        // The first case replays the proof that the bramble itself sent on the previous connection.
        for proof in [proof.as_str(), ZEROS] {
            let mut stream = forger.dial(other.node_port).await.unwrap();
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
    wait_for_event(leader, "the join key does not match");
    assert_eq!(
        activity(leader)
            .matches("it may have a different join key")
            .count(),
        event_count,
        "reported once every ten minutes"
    );
    assert_eq!(leader.nodes().len(), 2, "no node was admitted");
    assert_eq!(leader.waiting().len(), 0);
}

#[test]
fn removed_node_is_rejected_everywhere_and_reported() {
    let mut table = two_pis();
    let admin = table.pis[0].admin();
    let runtime = runtime();
    // The test itself joins as a node, using the correct key.
    let key = NodeKey::generate().unwrap();
    let joined = runtime.block_on(try_join(&key, table.pis[0].node_port, Some(secret(KEY))));
    let JoinOutcome::Admitted(admitted) = joined.unwrap() else {
        panic!("not admitted");
    };
    let identity = Identity::new(key.clone(), admitted.certificate, admitted.authority).unwrap();
    let identity = Arc::new(identity);
    let (leader, other) = (peer(&table.pis[0]), peer(&table.pis[1]));
    let status = |to: Peer| runtime.block_on(request_status(&identity, to, "/v1/sync"));
    assert_eq!(
        status(leader),
        Some(StatusCode::BAD_REQUEST),
        "the certificate is accepted"
    );
    wait_for("the second Pi to accept the node", || {
        (status(other) == Some(StatusCode::NOT_FOUND)).then_some(())
    });
    let forwarded = runtime.block_on(request_status(&identity, other, "/v1/http/system/functions"));
    assert_eq!(
        forwarded,
        Some(StatusCode::MISDIRECTED_REQUEST),
        "the second Pi runs no controller"
    );

    // Removing the node also cuts off its open connections.
    let path = format!("/api/v1/nodes/pi-4b-{}", key.id().tail());
    let response = admin.send("DELETE", &path, "");
    assert_eq!(response.status, 204, "{}", response.text());
    wait_for("the removal to reach the second Pi", || {
        (status(other) != Some(StatusCode::NOT_FOUND)).then_some(())
    });
    assert_eq!(status(leader), Some(StatusCode::GONE));
    assert_eq!(status(other), Some(StatusCode::FORBIDDEN));
    wait_for_event(&table.pis[0], "this node was removed from the bramble");
    let response = runtime.block_on(try_join(&key, table.pis[0].node_port, Some(secret(KEY))));
    assert!(matches!(
        response.unwrap(),
        JoinOutcome::Refused(Refusal::Removed)
    ));

    // The removal is stored on disk, so it applies after a restart even if no other node is reachable.
    let nodes_file = table.pis[1].folder.join("state/nodes");
    wait_for("the second Pi to store the removal", || {
        let stored: serde_json::Value = serde_json::from_slice(&fs::read(&nodes_file).ok()?).ok()?;
        let removed = stored["body"]["removed"].as_array()?;
        removed.iter().any(|id| *id == key.id().to_string()).then_some(())
    });
    table.pis[0].unplug();
    table.pis[1].unplug();
    table.pis[1].power_on();
    wait_for("the second Pi to listen again", || status(other));
    for _ in 0..5 {
        assert_eq!(status(other), Some(StatusCode::FORBIDDEN));
        sleep(Duration::from_millis(200));
    }
    assert!(
        !activity_is_available(&table.pis[1]),
        "no controller is reachable"
    );
}

fn activity_is_available(pi: &Pi) -> bool {
    let response = pi.admin().try_send("GET", "/api/v1/activity", "");
    response.is_some_and(|response| response.status == 200)
}

#[test]
fn node_reports_a_rogue_bramble_and_joins_the_real_one() {
    let mut table = Table::new(2, KEY);
    let runtime = runtime();
    table.pis[0].power_on();
    table.pis[0].first_visit();
    let real = runtime.block_on(fetch_announcement(
        &NodeKey::generate().unwrap(),
        table.pis[0].node_port,
    ));
    let Standing::Member { bramble, .. } = real.unwrap().announcement.standing else {
        panic!("the node is not a member of a bramble");
    };
    let rogue = runtime.block_on(Rogue::listen("127.0.0.1:0".parse().unwrap(), bramble, KEY));
    let peers = [table.pis[0].node_port, rogue.address].map(|address| address.to_string());
    table.pis[1].edit_settings(|card| {
        let lines = card.lines().map(|line| {
            if line.starts_with("peers") {
                format!("peers = {}", serde_json::json!(peers))
            } else {
                line.to_owned()
            }
        });
        lines.collect::<Vec<_>>().join("\n") + "\n"
    });
    // Stall the real bramble, so that the new node finds the rogue first.
    table.pis[0].stall(true);
    table.pis[1].power_on();
    wait_for("the node to distrust the rogue", || {
        let trusts = !table.pis[1].log().contains("the responding node is not trusted");
        (!trusts).then_some(())
    });
    table.pis[0].stall(false);
    wait_for("both to be up", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(())
    });
    wait_for_event(&table.pis[0], "was not trusted");
}

#[test]
fn join_flood_logs_few_events_and_does_not_block_valid_joins() {
    let mut table = Table::new(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    let runtime = runtime();
    let to = table.pis[0].node_port;
    // The fake client starts handshakes without finishing them. This is cheap enough to flood the node even on a slow
    // machine.
    let forger = Forger::new();
    wait_for("the flood to be reported", || {
        runtime.block_on(forger.open_stalled_handshakes(to, 500));
        activity(&table.pis[0])
            .contains("it made too many join attempts")
            .then_some(())
    });
    let event_count = activity(&table.pis[0]).matches("was not admitted").count();
    assert!(event_count <= 12, "{event_count} lines");
    table.pis[1].power_on();
    wait_for("the node with the key to be up", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(())
    });
}
