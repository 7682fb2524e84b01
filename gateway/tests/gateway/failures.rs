//! Tests replicas that are missing or slow, or that refuse or drop connections.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use api::ReplicaId;
use bytes::Bytes;
use gateway::GatewayConfig;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    task::JoinHandle,
};

use crate::common::{self, Bramble, ChannelBody, FullResponse, Replica, name, send};

/// Returns an address where nothing listens, now or later. Each call uses a loopback address that no other test has,
/// in this process or another.
async fn unused_address() -> SocketAddr {
    static NEXT: AtomicU8 = AtomicU8::new(1);
    let [.., high, low] = std::process::id().to_be_bytes();
    let host = Ipv4Addr::new(127, 128 | high, low, NEXT.fetch_add(1, Ordering::Relaxed));
    TcpListener::bind((host, 0)).await.unwrap().local_addr().unwrap()
}

fn short_timeouts() -> GatewayConfig {
    GatewayConfig {
        invoke_limit: Duration::from_millis(300),
        wait_limit: Duration::from_millis(300),
        ..GatewayConfig::default()
    }
}

fn post(path: &str, body: &'static str) -> Request<Bytes> {
    Request::post(path)
        .body(Bytes::from_static(body.as_bytes()))
        .unwrap()
}

#[tokio::test]
async fn refused_call_is_retried_on_another_replica() {
    for (dead, alive) in [(1, 1), (1, 0), (0, 1), (0, 0)] {
        let mut bramble = Bramble::start(2).await;
        let replica = Replica::start("alive").await;
        bramble.place("env", 1, dead, unused_address().await);
        bramble.place("env", 2, alive, replica.address);
        for _ in 0..10 {
            let response = bramble.fetch(0, post("/function/env/echo", "all of it")).await;
            assert_eq!(
                (response.status, response.text().as_str()),
                (StatusCode::OK, "all of it")
            );
        }
        assert_eq!(bramble.counters(0, "env").unwrap().finished, [(200, 10)].into());
    }
}

#[tokio::test]
async fn call_waits_for_a_stopped_replica_to_restart() {
    for node in [0, 1] {
        let mut bramble = Bramble::start(2).await;
        let replica = Replica::start("awake").await;
        bramble.place("env", 1, node, unused_address().await);
        bramble.stop(1, node);
        let (public, gateway) = (bramble.nodes[0].public, bramble.nodes[node].gateway.clone());
        let call = tokio::spawn(common::fetch(public, post("/function/env/echo", "all of it")));
        gateway.needs_start().await;
        assert_eq!(gateway.local_in_flight(ReplicaId(1)), 1);
        bramble.place("env", 1, node, replica.address);
        assert_eq!(call.await.unwrap().text(), "all of it");
    }
}

#[tokio::test]
async fn configured_timeout_applies_while_waiting_for_a_stopped_replica() {
    let mut bramble = Bramble::with_config(1, short_timeouts()).await;
    let replica = Replica::start("awake").await;
    bramble.place("env", 1, 0, unused_address().await);
    bramble.stop(1, 0);
    bramble.set_timeout(60);
    let (public, gateway) = (bramble.nodes[0].public, bramble.nodes[0].gateway.clone());
    let call = tokio::spawn(common::fetch(public, post("/function/env/echo", "all of it")));
    gateway.needs_start().await;
    // Exceed the timeout that would apply without the setting.
    tokio::time::sleep(Duration::from_millis(400)).await;
    assert_eq!(
        gateway.local_in_flight(ReplicaId(1)),
        1,
        "the call is still waiting"
    );
    bramble.place("env", 1, 0, replica.address);
    assert_eq!(call.await.unwrap().text(), "all of it");
}

#[tokio::test]
async fn calls_fail_over_from_a_stopped_node() {
    let mut bramble = Bramble::start(3).await;
    let (gone, alive) = (Replica::start("gone").await, Replica::start("alive").await);
    bramble.place("env", 1, 1, gone.address);
    bramble.place("env", 2, 2, alive.address);
    let address = bramble.nodes.remove(1).address;
    common::until_closed(address).await;
    for _ in 0..10 {
        let response = bramble.fetch(0, post("/function/env/echo", "all of it")).await;
        assert_eq!(response.text(), "all of it");
    }
}

#[tokio::test]
async fn call_forwarded_to_a_missing_replica_is_retried_on_another_node() {
    let mut bramble = Bramble::start(3).await;
    let replica = Replica::start("alive").await;
    // Node 1 has stopped replica 1, but node 0 still has a route to it.
    bramble.route("env", 1, 1);
    bramble.place("env", 2, 2, replica.address);
    for _ in 0..10 {
        let response = bramble.fetch(0, post("/function/env/echo", "all of it")).await;
        assert_eq!(response.text(), "all of it");
        assert_eq!(response.header("x-bramble-node"), "pi-2");
        assert_eq!(response.header("x-bramble-refused"), "");
    }
}

#[tokio::test]
async fn forwarded_call_is_never_forwarded_again() {
    let mut bramble = Bramble::start(3).await;
    let (neighbour, elsewhere) = (
        Replica::start("neighbour").await,
        Replica::start("elsewhere").await,
    );
    bramble.place("env", 2, 1, neighbour.address);
    let path = format!("{}r1/env.openfaas-fn/name", gateway::HOP_PREFIX);
    let hop = || Request::get(&path).body(Bytes::new()).unwrap();
    assert_eq!(
        hop_to(&bramble, 1, hop()).await,
        (StatusCode::OK, "neighbour".to_owned())
    );

    bramble.unroute("env", 2);
    bramble.place("env", 3, 2, elsewhere.address);
    assert_eq!(
        hop_to(&bramble, 1, hop()).await.0,
        StatusCode::SERVICE_UNAVAILABLE
    );
    assert_eq!(elsewhere.calls(), 0);
}

/// Sends `request` to `node` as if another gateway had forwarded it, using a plain HTTP/1.1 listener in front of
/// `invoke_hop`.
pub(crate) async fn hop_to(bramble: &Bramble, node: usize, request: Request<Bytes>) -> (StatusCode, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (gateway, peer) = (bramble.nodes[node].gateway.clone(), bramble.nodes[0].id);
    tokio::spawn(async move {
        let (socket, _) = listener.accept().await.unwrap();
        let service = hyper::service::service_fn(move |request| {
            let gateway = gateway.clone();
            async move { Ok::<_, std::convert::Infallible>(gateway.invoke_hop(peer, request).await) }
        });
        let socket = hyper_util::rt::TokioIo::new(socket);
        hyper::server::conn::http1::Builder::new()
            .serve_connection(socket, service)
            .await
    });
    let response = common::fetch(address, request).await;
    (response.status, response.text())
}

#[tokio::test]
async fn post_returns_502_without_a_retry_if_the_connection_breaks() {
    let mut bramble = Bramble::start(2).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bramble.place("env", 1, 1, listener.local_addr().unwrap());
    let calls = Arc::new(AtomicU32::new(0));
    tokio::spawn({
        let calls = calls.clone();
        async move {
            loop {
                let (mut socket, _) = listener.accept().await.unwrap();
                let mut head = [0; 1024];
                _ = socket.read(&mut head).await.unwrap();
                calls.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    for node in [1, 0] {
        calls.store(0, Ordering::SeqCst);
        let response = bramble.fetch(node, post("/function/env", "pay 5")).await;
        assert_eq!(response.status, StatusCode::BAD_GATEWAY);
        assert_eq!(
            response.text(),
            "env closed the connection before responding; check its logs\n"
        );
        assert_eq!(response.header("x-openfaas-internal"), "gateway");
        assert_eq!(calls.load(Ordering::SeqCst), 1);
    }
}

#[tokio::test]
async fn calls_succeed_when_the_replica_closes_pooled_connections() {
    let mut bramble = Bramble::start(1).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bramble.place("env", 1, 0, listener.local_addr().unwrap());
    // The replica's responses allow keep-alive, but it closes each connection 0 to 3 ms after the first response.
    tokio::spawn(async move {
        for wait_ms in (0..4).cycle() {
            let (mut socket, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut head = [0; 4096];
                _ = socket.read(&mut head).await.unwrap();
                socket
                    .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok")
                    .await
                    .unwrap();
                tokio::time::sleep(Duration::from_millis(wait_ms)).await;
            });
        }
    });
    for _ in 0..300 {
        let response = bramble.get(0, "/function/env").await;
        assert_eq!(
            (response.status, response.text().as_str()),
            (StatusCode::OK, "ok")
        );
    }
    for pause_ms in [5, 10, 20] {
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        assert_eq!(
            bramble.fetch(0, post("/function/env", "x")).await.status,
            StatusCode::OK
        );
    }
}

#[tokio::test]
async fn replica_connections_are_reused() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    let watchdog = Replica::start("r2").await;
    bramble.place("framed", 2, 1, watchdog.address);
    for node in [0, 1, 0, 1, 0] {
        assert_eq!(
            bramble.fetch(node, post("/function/env/echo", "x")).await.text(),
            "x"
        );
        assert_eq!(
            bramble.get(node, "/function/env/redirect").await.status,
            StatusCode::FOUND
        );
        // Bramble's watchdog sends the `x-bramble-framed` header. Without it, the gateway closes the connection after a
        // 204 response.
        let framed = bramble
            .get(node, "/function/framed/status/204?h=x-bramble-framed:1")
            .await;
        assert_eq!(
            (framed.status.as_u16(), framed.header("x-bramble-framed")),
            (204, "")
        );
    }
    assert_eq!(watchdog.connections.load(Ordering::SeqCst), 1);
    assert_eq!(replica.connections.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn function_timeout_returns_504_with_a_message() {
    let mut bramble = Bramble::with_config(2, short_timeouts()).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    for node in [1, 0] {
        let response = bramble.get(node, "/function/env/hang").await;
        assert_eq!(response.status, StatusCode::GATEWAY_TIMEOUT);
        let text = response.text();
        assert!(
            text.contains("within 0.3 s") && text.contains("exec_timeout"),
            "{text}"
        );
        assert_eq!(response.header("x-openfaas-internal"), "gateway");
        replica.until_busy(0).await;
    }
}

#[tokio::test]
async fn slow_upload_does_not_time_out_while_it_makes_progress() {
    let config = GatewayConfig {
        invoke_limit: Duration::from_secs(3),
        ..GatewayConfig::default()
    };
    let mut bramble = Bramble::with_config(2, config).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    let upload = async |node: usize| {
        let (sender, body) = ChannelBody::new();
        let request = Request::post("/function/env/text").body(body).unwrap();
        tokio::spawn(async move {
            for _ in 0..40 {
                sender.send(Bytes::from_static(b"piece ")).await.unwrap();
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
        let response = send(bramble.nodes[node].public, request).await;
        assert_eq!(response.status(), StatusCode::OK);
        let text = response.into_body().collect().await.unwrap().to_bytes();
        assert!(text.ends_with(format!("body: {}\n", "piece ".repeat(40)).as_bytes()));
    };
    tokio::join!(upload(1), upload(0));
}

/// Waits until this many calls to `env` are waiting for a replica.
async fn until_waiting(bramble: &Bramble, calls: u32) {
    let is_reached = async || {
        let counters = bramble.counters(0, "env");
        counters.is_some_and(|counters| counters.waiting == calls)
    };
    wait::until_async(&format!("{calls} waiting calls"), is_reached).await;
}

/// Starts a call, and returns once it is waiting for a replica.
async fn spawn_waiting_call(bramble: &Bramble, request: Request<Bytes>) -> JoinHandle<FullResponse> {
    let address = bramble.nodes[0].public;
    let call = tokio::spawn(async move { common::fetch(address, request).await });
    until_waiting(bramble, 1).await;
    call
}

#[tokio::test]
async fn waiting_calls_resume_when_a_replica_is_ready() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.deploy("env");
    let gateway = bramble.nodes[0].gateway.clone();
    let address = bramble.nodes[0].public;
    let calls: Vec<_> = (0..3)
        .map(|_| {
            tokio::spawn(async move { common::fetch(address, post("/function/env/echo", "held")).await })
        })
        .collect();
    tokio::time::timeout(wait::LIMIT, gateway.woken())
        .await
        .expect("woken");
    until_waiting(&bramble, 3).await;
    assert_eq!(bramble.counters(0, "env").unwrap().in_flight, 0);

    bramble.deploy("unrelated");
    bramble.place("env", 1, 1, replica.address);
    for call in calls {
        assert_eq!(call.await.unwrap().text(), "held");
    }
    let counters = bramble.counters(0, "env").unwrap();
    assert_eq!(
        (counters.waiting, counters.in_flight, counters.started),
        (0, 0, 3)
    );
    let again = tokio::time::timeout(Duration::from_millis(50), gateway.woken()).await;
    assert!(again.is_err(), "woken once, not for each call");
}

#[tokio::test]
async fn call_waits_for_the_address_of_a_local_replica() {
    let mut bramble = Bramble::start(1).await;
    let replica = Replica::start("r1").await;
    bramble.route("env", 1, 0);
    let call = spawn_waiting_call(&bramble, post("/function/env/echo", "held")).await;
    bramble.place("env", 1, 0, replica.address);
    assert_eq!(call.await.unwrap().text(), "held");
}

#[tokio::test]
async fn call_returns_503_if_no_replica_is_ready_in_time() {
    let mut bramble = Bramble::with_config(1, short_timeouts()).await;
    bramble.deploy("env");
    let response = bramble.get(0, "/function/env").await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(
        response.text(),
        "no replica of env.openfaas-fn became ready within 0.3 s\n"
    );
    assert_eq!(response.header("x-openfaas-internal"), "gateway");
    let counters = bramble.counters(0, "env").unwrap();
    assert_eq!(counters.finished, [(503, 1)].into());
    assert_eq!(counters.waiting, 0);
}

#[tokio::test]
async fn waiting_call_returns_404_if_the_function_is_removed() {
    let mut bramble = Bramble::start(1).await;
    bramble.deploy("env");
    let call = spawn_waiting_call(&bramble, post("/function/env", "")).await;
    bramble.remove("env");
    assert_eq!(call.await.unwrap().status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn refused_call_waits_for_a_replacement_replica() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("new").await;
    bramble.place("env", 1, 1, unused_address().await);
    let call = spawn_waiting_call(&bramble, post("/function/env/echo", "held")).await;
    bramble.unroute("env", 1);
    bramble.place("env", 2, 1, replica.address);
    assert_eq!(call.await.unwrap().text(), "held");
}

#[tokio::test]
async fn refused_call_reaches_a_restarted_replica_without_new_routes() {
    let mut bramble = Bramble::start(2).await;
    let address = unused_address().await;
    bramble.place("env", 1, 1, address);
    let call = spawn_waiting_call(&bramble, post("/function/env/echo", "held")).await;
    let _replica = Replica::start_at("back", address).await;
    assert_eq!(call.await.unwrap().text(), "held");
}

#[tokio::test]
async fn client_disconnect_while_waiting_is_counted_as_status_499() {
    let mut bramble = Bramble::start(1).await;
    bramble.deploy("env");
    let call = spawn_waiting_call(&bramble, post("/function/env", "")).await;
    call.abort();
    // The client's connection runs in a separate task, which the runtime stops on its next turn.
    until_waiting(&bramble, 0).await;
    assert_eq!(bramble.counters(0, "env").unwrap().finished, [(499, 1)].into());
}

#[tokio::test]
async fn calls_are_balanced_across_replicas() {
    let mut bramble = Bramble::start(3).await;
    let replicas = [
        Replica::start("a").await,
        Replica::start("b").await,
        Replica::start("c").await,
    ];
    for (number, replica) in replicas.iter().enumerate() {
        bramble.place("env", number as u64 + 1, number, replica.address);
    }
    let address = bramble.nodes[0].public;
    let started = Instant::now();
    let workers: Vec<_> = (0..12)
        .map(|_| {
            tokio::spawn(async move {
                for _ in 0..10 {
                    let response = common::fetch(address, post("/function/env/slow", "")).await;
                    assert_eq!(response.status, StatusCode::OK);
                }
            })
        })
        .collect();
    for worker in workers {
        worker.await.unwrap();
    }
    for replica in &replicas {
        assert!(
            (20..=60).contains(&replica.calls()),
            "{} of 120 in {:?}",
            replica.calls(),
            started.elapsed()
        );
    }
    let counters = bramble.counters(0, "env").unwrap();
    assert_eq!(
        (counters.function, counters.finished),
        (name("env"), [(200, 120)].into())
    );
    assert!(counters.replicas.is_empty());
    assert_eq!(bramble.nodes[0].gateway.local_in_flight(ReplicaId(1)), 0);
}

#[tokio::test]
async fn early_response_reaches_a_client_that_uploads_before_reading() {
    let mut bramble = Bramble::start(2).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bramble.place("env", 1, 1, listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let (mut socket, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut head = [0; 1024];
                _ = socket.read(&mut head).await.unwrap();
                socket
                    .write_all(b"HTTP/1.1 413 Too Large\r\ncontent-length: 0\r\n\r\n")
                    .await
                    .unwrap();
                std::future::pending::<()>().await
            });
        }
    });
    for node in [1, 0] {
        let mut socket = tokio::net::TcpStream::connect(bramble.nodes[node].public)
            .await
            .unwrap();
        let length = 20 << 20;
        let head = format!("POST /function/env HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n");
        socket.write_all(head.as_bytes()).await.unwrap();
        socket.write_all(&vec![7; length]).await.unwrap();
        let mut response = [0; 12];
        socket.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"HTTP/1.1 413");
    }
}

#[tokio::test]
async fn call_waits_briefly_for_a_pending_route() {
    for has_leader in [false, true] {
        let mut bramble = Bramble::start(2).await;
        if has_leader {
            bramble.elect();
            bramble.advance_leader_routes();
        }
        let replica = Replica::start("r1").await;
        // Run the gateway on the test's own runtime, so that the route arrives before the gateway times out even if
        // both timers fire late.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, gateway) = (listener.local_addr().unwrap(), bramble.nodes[0].gateway.clone());
        tokio::spawn(async move {
            let (socket, client) = listener.accept().await.unwrap();
            let service = hyper::service::service_fn(move |request| {
                let gateway = gateway.clone();
                async move { Ok::<_, std::convert::Infallible>(gateway.invoke(request, client).await) }
            });
            hyper::server::conn::http1::Builder::new()
                .serve_connection(hyper_util::rt::TokioIo::new(socket), service)
                .await
        });
        let call =
            tokio::spawn(async move { common::fetch(address, post("/function/env/echo", "early")).await });
        tokio::time::sleep(Duration::from_millis(100)).await;
        bramble.place("env", 1, 0, replica.address);
        assert_eq!(call.await.unwrap().text(), "early");
    }
}

#[tokio::test]
async fn unknown_function_returns_404_immediately_if_routes_are_current() {
    let mut bramble = Bramble::start(2).await;
    bramble.elect();
    // One fast call is enough proof. A busy machine can delay some calls, but a gateway that waited for routes would
    // delay all of them.
    wait::until_async("a call that is not delayed", async || {
        let started = Instant::now();
        assert_eq!(
            bramble.get(0, "/function/nobody").await.status,
            StatusCode::NOT_FOUND
        );
        started.elapsed() < Duration::from_millis(200)
    })
    .await;
}

/// Responds as soon as a request's headers arrive, and never reads its body.
async fn start_early_responder() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut head: Vec<u8> = Vec::new();
                while !head.windows(4).any(|end| end == b"\r\n\r\n") {
                    let mut chunk = [0; 1024];
                    let read = stream.read(&mut chunk).await.unwrap();
                    head.extend(&chunk[..read]);
                }
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nearly")
                    .await
                    .unwrap();
                std::future::pending::<()>().await;
            });
        }
    });
    address
}

#[tokio::test]
async fn early_response_reaches_a_client_that_is_still_uploading() {
    for node in [0, 1] {
        let mut bramble = Bramble::start(2).await;
        bramble.place("env", 1, node, start_early_responder().await);
        let body = Bytes::from(vec![7; 5_000_000]);
        let response = bramble
            .fetch(0, Request::post("/function/env").body(body).unwrap())
            .await;
        assert_eq!(
            (response.status, response.text().as_str()),
            (StatusCode::OK, "early")
        );
    }
}

/// Breaks the connection on the first request, and responds to later ones.
async fn start_flaky_replica() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for round in 0.. {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut chunk = [0; 1024];
            _ = stream.read(&mut chunk).await.unwrap();
            if round > 0 {
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
                    .await
                    .unwrap();
            }
        }
    });
    address
}

#[tokio::test]
async fn broken_connection_causes_a_retry_for_get_but_not_for_post() {
    for (method, expected) in [("GET", StatusCode::OK), ("POST", StatusCode::BAD_GATEWAY)] {
        let mut bramble = Bramble::start(1).await;
        let address = start_flaky_replica().await;
        bramble.place("env", 1, 0, address);
        bramble.place("env", 2, 0, address);
        let request = Request::builder()
            .method(method)
            .uri("/function/env")
            .body(Bytes::new())
            .unwrap();
        assert_eq!(bramble.fetch(0, request).await.status, expected, "{method}");
    }
}
