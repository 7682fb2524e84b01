//! Attempts to join or impersonate a bramble, against real controllers. Each is rejected and appears in the activity list.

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
    join::{Answer, Introduction, JoinAttempt, JoinError, JoinSecret, Refusal, look, request_join},
};

use forger::{Forger, hear, say};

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
        formerly: None,
    }
}

async fn asks_to_join(
    key: &NodeKey,
    to: SocketAddr,
    secret: Option<Arc<JoinSecret>>,
) -> Result<Answer, JoinError> {
    request_join(JoinAttempt {
        key,
        to,
        meant: None,
        secret,
        introduction: &introduction(key),
        vote: false,
    })
    .await
}

/// Sends a request with this identity's certificate, and returns the status of the response, if any.
async fn calls(identity: &Arc<Identity>, to: Peer, path: &str) -> Option<StatusCode> {
    let request = Request::post(path).body(Body::empty()).unwrap();
    let answer = Client::new(Arc::clone(identity)).request(to, request).await;
    answer.ok().map(|answer| answer.status())
}

fn activity(pi: &Pi) -> String {
    pi.admin().get("/api/v1/activity").text()
}

fn is_told(pi: &Pi, what: &str) {
    wait_for(&format!("the event `{what}`"), || {
        activity(pi).contains(what).then_some(())
    });
}

#[test]
fn a_man_in_the_middle_learns_nothing_and_is_reported() {
    let mut table = Table::set(1, KEY);
    table.power_on();
    let bramble = &table.pis[0];
    bramble.first_visit();
    let runtime = runtime();
    let between = runtime.block_on(Forger::new().relay(bramble.node_port));
    let error = runtime
        .block_on(asks_to_join(
            &NodeKey::generate().unwrap(),
            between,
            Some(secret(KEY)),
        ))
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    is_told(bramble, "it may have a different join key");
    assert_eq!((bramble.nodes().len(), bramble.waiting().len()), (1, 0));
}

/// Starts two Pis. The first is the leader, and the second runs no controller.
fn two_pis() -> Table {
    let mut table = Table::set(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1].power_on();
    let nodes = wait_for("both to be up", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(nodes)
    });
    // Exclude the second Pi, which would otherwise store a copy of the state.
    let other = nodes.iter().find(|node| node["leader"] == false).unwrap();
    let path = format!("/api/v1/nodes/{}/controller", other["name"].as_str().unwrap());
    let answer = table.pis[0].admin().send("PUT", &path, r#"{"wish":"excluded"}"#);
    assert_eq!(answer.status, 204, "{}", answer.text());
    wait_for("the other to run no controller", || {
        let nodes = table.pis[0].nodes();
        let runs_none = |node: &serde_json::Value| node["leader"] == false && node["controller"] == false;
        nodes.iter().any(runs_none).then_some(())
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
fn every_node_rejects_and_reports_joins_without_the_key() {
    let table = two_pis();
    let (leader, other) = (&table.pis[0], &table.pis[1]);
    let runtime = runtime();
    let key = NodeKey::generate().unwrap();

    // A node with the wrong key disconnects, because the bramble proves its key first.
    let wrong = secret("another key of some length");
    let error = runtime
        .block_on(asks_to_join(&key, leader.node_port, Some(wrong.clone())))
        .unwrap_err();
    assert!(matches!(error, JoinError::WrongKey), "{error}");
    is_told(leader, "it may have a different join key");

    // Attempts at a node without a controller also reach the leader's activity list. Each kind is reported once.
    runtime.block_on(async {
        // Connect as a member of another bramble, without verifying the server.
        let mut stream = Forger::new().dial_for(other.node_port, b"h2").await.unwrap();
        assert_eq!(hear(&mut stream).await, None, "it is hung up on");
    });
    is_told(leader, "its certificate is not from this bramble");
    let told = activity(leader)
        .matches("it may have a different join key")
        .count();
    assert!(
        runtime
            .block_on(asks_to_join(&key, other.node_port, Some(wrong)))
            .is_err()
    );
    // Replayed and forged proofs are rejected too.
    runtime.block_on(async {
        let forger = Forger::new();
        let mut stream = forger.dial(other.node_port).await.unwrap();
        let hello = format!(r#"{{"v":1,"body":{{"hello":{{"keyed":true,"commitment":"{ZEROS}"}}}}}}"#);
        say(&mut stream, &hello).await;
        let greeting = hear(&mut stream).await.unwrap();
        let proof = greeting.rsplit_once("\"proof\":\"").unwrap().1;
        let proof = proof.split_once('"').unwrap().0.to_owned();

        // The first proof is the bramble's own, from the previous connection.
        for proof in [proof.as_str(), ZEROS] {
            let mut stream = forger.dial(other.node_port).await.unwrap();
            say(&mut stream, &hello).await;
            hear(&mut stream).await.unwrap();
            say(
                &mut stream,
                &format!(r#"{{"v":1,"body":{{"request":{{"said":"{{}}","proof":"{proof}"}}}}}}"#),
            )
            .await;
            assert_eq!(
                hear(&mut stream).await.unwrap(),
                r#"{"v":1,"body":{"refused":"wrong_key"}}"#
            );
        }
        assert_ne!(forger.id, key.id());
    });
    is_told(leader, "the join key does not match");
    assert_eq!(
        activity(leader)
            .matches("it may have a different join key")
            .count(),
        told,
        "said once in ten minutes"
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
    let joined = runtime.block_on(asks_to_join(&key, table.pis[0].node_port, Some(secret(KEY))));
    let Answer::Admitted(admitted) = joined.unwrap() else {
        panic!("not admitted");
    };
    let identity = Identity::new(key.clone(), admitted.certificate, admitted.authority).unwrap();
    let identity = Arc::new(identity);
    let (leader, other) = (peer(&table.pis[0]), peer(&table.pis[1]));
    let status = |to: Peer| runtime.block_on(calls(&identity, to, "/v1/sync"));
    assert_eq!(status(leader), Some(StatusCode::BAD_REQUEST), "it is heard");
    wait_for("the other one to know it", || {
        (status(other) == Some(StatusCode::NOT_FOUND)).then_some(())
    });
    let passed_on = runtime.block_on(calls(&identity, other, "/v1/http/system/functions"));
    assert_eq!(
        passed_on,
        Some(StatusCode::MISDIRECTED_REQUEST),
        "no controller runs there: another may be asked"
    );

    // Removing the node also cuts off its open connections.
    let name = format!("/api/v1/nodes/pi-4b-{}", key.id().tail());
    let answer = admin.send("DELETE", &name, "");
    assert_eq!(answer.status, 204, "{}", answer.text());
    wait_for("the other one to have heard of it", || {
        (status(other) != Some(StatusCode::NOT_FOUND)).then_some(())
    });
    assert_eq!(status(leader), Some(StatusCode::GONE));
    assert_eq!(status(other), Some(StatusCode::FORBIDDEN));
    is_told(&table.pis[0], "this node was removed from the bramble");
    let answer = runtime.block_on(asks_to_join(&key, table.pis[0].node_port, Some(secret(KEY))));
    assert!(matches!(answer.unwrap(), Answer::Refused(Refusal::Removed)));

    // The removal is stored on disk, so it applies after a restart even if no other node is reachable.
    let kept = table.pis[1].folder.join("state/nodes");
    wait_for("the other one to have kept it", || {
        let known: serde_json::Value = serde_json::from_slice(&fs::read(&kept).ok()?).ok()?;
        let removed = known["body"]["removed"].as_array()?;
        removed.iter().any(|id| *id == key.id().to_string()).then_some(())
    });
    table.pis[0].unplug();
    table.pis[1].unplug();
    table.pis[1].power_on();
    wait_for("it to listen again", || status(other));
    for _ in 0..5 {
        assert_eq!(status(other), Some(StatusCode::FORBIDDEN));
        sleep(Duration::from_millis(200));
    }
    assert!(!activity_is_there(&table.pis[1]), "it has no controller to ask");
}

fn activity_is_there(pi: &Pi) -> bool {
    let answer = pi.admin().try_send("GET", "/api/v1/activity", "");
    answer.is_some_and(|answer| answer.status == 200)
}

#[test]
fn node_reports_a_rogue_bramble_and_joins_the_real_one() {
    let mut table = Table::set(2, KEY);
    let runtime = runtime();
    table.pis[0].power_on();
    table.pis[0].first_visit();
    let real = runtime.block_on(look(&NodeKey::generate().unwrap(), table.pis[0].node_port));
    let Standing::Member { bramble, .. } = real.unwrap().announcement.standing else {
        panic!("it is part of a bramble");
    };
    let rogue = runtime.block_on(Rogue::listen("127.0.0.1:0".parse().unwrap(), bramble, KEY));
    let peers = [table.pis[0].node_port, rogue.address].map(|address| address.to_string());
    table.pis[1].rewrite(|card| {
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
    wait_for("it to distrust that address", || {
        let trusts = !table.pis[1].log().contains("the responding node is not trusted");
        (!trusts).then_some(())
    });
    table.pis[0].stall(false);
    wait_for("both to be up", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(())
    });
    is_told(&table.pis[0], "was not trusted");
}

#[test]
fn join_flood_logs_few_events_and_does_not_block_valid_joins() {
    let mut table = Table::set(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    let runtime = runtime();
    let to = table.pis[0].node_port;
    // The forger only starts each handshake, which is cheap enough to cause a flood even on a slow machine.
    let forger = Forger::new();
    wait_for("the flood to be reported", || {
        runtime.block_on(forger.asks_to_join(to, 500));
        activity(&table.pis[0])
            .contains("it made too many join attempts")
            .then_some(())
    });
    let told = activity(&table.pis[0]).matches("was not admitted").count();
    assert!(told <= 12, "{told} lines");
    table.pis[1].power_on();
    wait_for("who has the key to be up", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(())
    });
}
