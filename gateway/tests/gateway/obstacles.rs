//! Tests calls that wait for a replica that its node cannot load.

use api::{ReplicaId, memory::Obstacle};
use bytes::Bytes;
use gateway::Activity;
use http::Request;

use crate::{
    common::{Bramble, Replica, fetch, name},
    unloading::{add_unloaded, get},
};

pub(crate) fn add_blocked(bramble: &mut Bramble, id: u64, node: usize, obstacle: Obstacle) {
    add_unloaded(bramble, "word", id, node);
    bramble.nodes[node]
        .gateway
        .set_obstacles(&[(ReplicaId(id), obstacle)].into());
}

pub(crate) fn activity(bramble: &Bramble, id: u64, node: usize) -> Activity {
    bramble.nodes[node].gateway.activity()[&ReplicaId(id)]
}

pub(crate) async fn until_in_flight(bramble: &Bramble, id: u64, node: usize, calls: u32) {
    wait::until_async(&format!("{calls} calls at replica {id}"), async || {
        activity(bramble, id, node).in_flight == calls
    })
    .await;
}

#[tokio::test]
async fn waiting_call_takes_its_long_body_to_the_replacement() {
    for (from, to) in [(0, 1), (1, 2), (1, 0), (1, 1)] {
        let mut bramble = Bramble::start(3).await;
        bramble.set_timeout(3600);
        add_unloaded(&mut bramble, "word", 1, from);
        let body = Bytes::from(vec![7; 1 << 20]);
        let request = Request::post("/function/word/echo").body(body.clone()).unwrap();
        let call = tokio::spawn(fetch(bramble.nodes[0].public, request));
        until_in_flight(&bramble, 1, from, 1).await;

        let replica = Replica::start("new").await;
        bramble.unroute("word", 1);
        bramble.place("word", 2, to, replica.address);
        let response = call.await.unwrap();
        assert!(response.body == body, "{from} to {to}: {}", response.status);
        assert_eq!(response.header("x-bramble-node"), format!("pi-{to}"));
        assert_eq!(response.header("x-bramble-delay"), "");
        assert_eq!(
            activity(&bramble, 1, from),
            Activity {
                started: 1,
                ..Activity::default()
            }
        );
    }
}

#[tokio::test]
async fn forwarded_call_with_a_long_body_outlasts_its_replica() {
    let mut bramble = Bramble::start(2).await;
    add_unloaded(&mut bramble, "word", 1, 1);
    let body = Bytes::from(vec![7; 1 << 20]);
    let request = Request::post("/function/word/echo").body(body.clone()).unwrap();
    let call = tokio::spawn(fetch(bramble.nodes[0].public, request));
    until_in_flight(&bramble, 1, 1, 1).await;
    bramble.unroute("word", 1);
    bramble.nodes[1].gateway.set_local(&[].into());
    bramble.nodes[1].gateway.woken().await;

    let replica = Replica::start("new").await;
    bramble.place("word", 2, 0, replica.address);
    assert!(call.await.unwrap().body == body);
}

#[tokio::test]
async fn blocked_call_tries_each_replica_once_and_keeps_waiting() {
    for obstacle in [Obstacle::Memory, Obstacle::Engine] {
        let mut bramble = Bramble::start(4).await;
        for node in 0..3 {
            add_blocked(&mut bramble, node as u64, node, obstacle);
        }
        let visits =
            |bramble: &Bramble| [0_usize, 1, 2].map(|node| activity(bramble, node as u64, node).started);
        let call = tokio::spawn(fetch(bramble.nodes[0].public, get("/function/word/name")));
        wait::until_async("a visit to each replica", async || visits(&bramble) == [1; 3]).await;

        let replica = Replica::start("roomy").await;
        bramble.place("word", 3, 3, replica.address);
        assert_eq!(call.await.unwrap().text(), "roomy");
        assert_eq!(visits(&bramble), [1; 3]);
    }
}

#[tokio::test]
async fn error_names_the_function_the_node_and_the_obstacle() {
    for (obstacle, cause) in [(Obstacle::Memory, "memory"), (Obstacle::Engine, "Docker")] {
        let mut bramble = Bramble::start(2).await;
        add_blocked(&mut bramble, 1, 1, obstacle);
        bramble.set_timeout(1);
        bramble.set_function_timeout("word", 60);
        let response = bramble.get(0, "/function/word").await;
        assert_eq!(response.status, 429);
        assert!(
            ["word", "pi-1", cause]
                .iter()
                .all(|part| response.text().contains(part)),
            "{response:?}"
        );
    }
}

#[tokio::test]
async fn console_run_stops_waiting_for_a_replaced_replica() {
    let mut bramble = Bramble::start(2).await;
    bramble.set_timeout(3600);
    add_blocked(&mut bramble, 1, 0, Obstacle::Memory);
    let gateway = bramble.nodes[0].gateway.clone();
    let function = name("word");
    let run = gateway.open_run(&function, ReplicaId(1), 1, std::time::Duration::MAX);
    let leader = async {
        gateway.needs_start().await;
        bramble.route("word", 2, 1);
        bramble.unroute("word", 1);
    };
    assert!(tokio::join!(run, leader).0.is_none());
}

#[tokio::test]
async fn call_waits_until_every_hold_is_released() {
    let mut bramble = Bramble::start(1).await;
    let replica = Replica::start("thawed").await;
    bramble.place("word", 1, 0, replica.address);
    let gateway = &bramble.nodes[0].gateway;
    let hold = gateway.hold(ReplicaId(1)).unwrap();
    let call = tokio::spawn(fetch(bramble.nodes[0].public, get("/function/word/name")));
    gateway.needs_start().await;
    assert!(gateway.hold(ReplicaId(1)).is_none() && gateway.is_held(ReplicaId(1)));
    assert_eq!(replica.calls(), 0);
    drop(hold);
    assert_eq!(call.await.unwrap().text(), "thawed");
}

#[tokio::test]
async fn error_names_the_slow_step_of_a_start() {
    let mut bramble = Bramble::start(2).await;
    add_blocked(&mut bramble, 1, 1, Obstacle::Starts);
    let progress = [(ReplicaId(1), "creating the built-in images".into())];
    bramble.nodes[1].gateway.set_progress(progress.into());
    bramble.set_timeout(1);
    bramble.set_function_timeout("word", 60);
    let response = bramble.get(0, "/function/word").await;
    assert_eq!(response.status, 429);
    assert_eq!(
        response.text(),
        "pi-1 is still preparing word (creating the built-in images); try again in a moment\n"
    );
}

#[tokio::test]
async fn node_that_has_run_out_of_memory_is_a_last_resort() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("word").await;
    for node in 0..2 {
        bramble.place("word", node as u64 + 1, node, replica.address);
    }
    bramble.place("only", 3, 0, replica.address);
    let gateway = &bramble.nodes[0].gateway;
    let own = gateway.routes().functions[&name("only")].ready[&ReplicaId(3)];
    for (path, node) in [("/function/word", "pi-1"), ("/function/only", "pi-0")].repeat(5) {
        gateway.avoid_nodes(&[own].into());
        let request = get(path);
        assert_eq!(
            fetch(bramble.nodes[0].public, request)
                .await
                .header("x-bramble-node"),
            node
        );
    }
}
