//! Tests that a replica stays busy while a handler runs without its client.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering::SeqCst},
};

use api::ReplicaId;
use http_body_util::Full;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
};

use crate::{
    common::{Bramble, Replica, send},
    obstacles::{activity, until_in_flight},
    unloading::get,
};

/// A watchdog that responds only to health checks.
#[derive(Default)]
struct Watchdog {
    running: AtomicU32,
    checks: AtomicU32,
}

impl Watchdog {
    async fn serve(self: Arc<Self>, socket: TcpStream) {
        let (reader, mut writer) = socket.into_split();
        let mut lines = BufReader::new(reader).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            if line.starts_with("GET /_/health") {
                let running = self.running.load(SeqCst);
                let head = format!(
                    "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nx-bramble-framed: 1\r\nx-bramble-running: {running}\r\n\r\n"
                );
                _ = writer.write_all(head.as_bytes()).await;
                self.checks.fetch_add(1, SeqCst);
            } else if line.starts_with("GET ") {
                self.running.fetch_add(1, SeqCst);
            }
        }
    }
}

#[tokio::test]
async fn replica_is_busy_until_its_watchdog_reports_that_the_handler_has_ended() {
    for node in [0, 1] {
        let mut bramble = Bramble::start(2).await;
        bramble.set_timeout(3600);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        bramble.place("env", 1, node, listener.local_addr().unwrap());
        let watchdog = Arc::<Watchdog>::default();
        let server = watchdog.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(socket));
            }
        });
        let mut client = TcpStream::connect(bramble.nodes[0].public).await.unwrap();
        client
            .write_all(b"GET /function/env HTTP/1.1\r\nhost: x\r\n\r\n")
            .await
            .unwrap();
        wait::until_async("the handler", async || watchdog.running.load(SeqCst) == 1).await;
        drop(client);
        wait::until_async("two checks", async || watchdog.checks.load(SeqCst) >= 2).await;
        let gateway = &bramble.nodes[node].gateway;
        assert!(gateway.hold(ReplicaId(1)).is_none());

        gateway.watch_activity(true);
        gateway.needs_start().await;
        watchdog.running.store(0, SeqCst);
        gateway.needs_start().await;
        assert!(gateway.hold(ReplicaId(1)).is_some());
        assert!(activity(&bramble, 1, node).idle_for.is_some());
    }
}

#[tokio::test]
async fn other_server_is_busy_until_its_time_limit_or_until_it_drains() {
    for is_draining in [false, true] {
        let mut bramble = Bramble::start(1).await;
        bramble.set_timeout(3600);
        let replica = Replica::start("image").await;
        bramble.place("env", 1, 0, replica.address);
        drop(
            send(
                bramble.nodes[0].public,
                get("/function/env/endless").map(Full::new),
            )
            .await,
        );
        replica.until_busy(0).await;
        assert!(bramble.nodes[0].gateway.hold(ReplicaId(1)).is_none());

        if is_draining {
            bramble.unroute("env", 1);
        } else {
            bramble.set_function_timeout("env", 1);
        }
        until_in_flight(&bramble, 1, 0, 0).await;
        assert_eq!(replica.calls(), 1, "the server should get no health checks");
    }
}
