//! Tests that clients that send slowly, send without end or stay idle do not affect other clients, and that the node's
//! memory use stays bounded.

use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use serde_json::json;
use tests::demo::{Client, Demo};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
    runtime::Builder,
    time::sleep,
};

/// The number of idle connections to open, which exceeds a node's limit.
const IDLE_CONNECTIONS: usize = 10_000;

/// The maximum memory growth that clients may cause, in bytes (docs/reference/ports-and-limits.md).
const MAX_MEMORY_GROWTH: u64 = 200 << 20;

/// An action that greedy clients repeat.
#[derive(Clone, Copy)]
enum Behaviour {
    /// Sends a long request, a byte at a time.
    SlowBody,
    /// Sends a body that never ends.
    EndlessBody,
    /// Sends headers until the server stops reading.
    HeaderFlood,
    /// Calls a function and disconnects immediately.
    Disconnect,
}

/// Connects from `127.0.0.{from}`, so that greedy and normal clients have different addresses.
async fn connect(from: u8, to: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::new(127, 0, 0, from), 0).into())?;
    socket.connect(to).await
}

async fn misbehave(behaviour: Behaviour, to: SocketAddr) -> io::Result<()> {
    let mut stream = connect(2, to).await?;
    match behaviour {
        Behaviour::SlowBody => {
            let head = "POST /api/v1/first-visit HTTP/1.1\r\nhost: a\r\ncontent-length: 900000\r\n\r\n";
            stream.write_all(head.as_bytes()).await?;
            // Send enough up front that the request has to queue with the other large bodies.
            stream.write_all(&[b' '; 100_000]).await?;
            loop {
                stream.write_all(b" ").await?;
                sleep(Duration::from_millis(100)).await;
            }
        }
        Behaviour::EndlessBody => {
            let head = "POST /function/env HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n";
            stream.write_all(head.as_bytes()).await?;
            let chunk = [&b"4000\r\n"[..], &[b'x'; 0x4000], b"\r\n"].concat();
            loop {
                stream.write_all(&chunk).await?;
                sleep(Duration::from_millis(20)).await;
            }
        }
        Behaviour::HeaderFlood => {
            stream.write_all(b"GET /ui/ HTTP/1.1\r\n").await?;
            let header = format!("x-more: {}\r\n", "x".repeat(4000));
            loop {
                stream.write_all(header.as_bytes()).await?;
                sleep(Duration::from_millis(1)).await;
            }
        }
        Behaviour::Disconnect => {
            stream
                .write_all(b"GET /function/env HTTP/1.1\r\nhost: a\r\n\r\n")
                .await
        }
    }
}

/// Returns a memory value from `/proc/PID/status`, in bytes.
fn memory(pid: i32, key: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(key)).unwrap();
    let kib: u64 = line.trim_matches(|c: char| !c.is_ascii_digit()).parse().unwrap();
    kib << 10
}

#[test]
fn greedy_clients_cannot_block_others_or_exhaust_node_memory() {
    tests::process_usage::raise_open_file_limit();
    let demo = Demo::builder().nodes(1).engine("process").start();
    demo.deploy(json!({
        "service": "env",
        "image": "bramble/env:latest",
        "labels": {"com.openfaas.scale.factor": "0"},
    }));
    let name = demo.node_names().remove(0);
    let address = fs::read_to_string(demo.node_file(&name, "http")).unwrap();
    let normal_client = Client::new(address.trim()).with_timeout(wait::LIMIT);
    let address: SocketAddr = address.trim().trim_start_matches("http://").parse().unwrap();
    let pid = demo.pid(&name);
    // Reset the peak memory use (see `clear_refs` in proc(5)), which the initial password check has inflated.
    fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
    let before = memory(pid, "VmRSS");

    let greedy = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let behaviours = [
        (Behaviour::SlowBody, 100),
        (Behaviour::EndlessBody, 30),
        (Behaviour::HeaderFlood, 50),
        (Behaviour::Disconnect, 5),
    ];
    for (behaviour, count) in behaviours {
        for _ in 0..count {
            greedy.spawn(async move {
                loop {
                    // Reconnect whenever the node closes the connection.
                    _ = misbehave(behaviour, address).await;
                    sleep(Duration::from_millis(20)).await;
                }
            });
        }
    }
    let idle = greedy.spawn(async move {
        let mut idle = Vec::new();
        while idle.len() < IDLE_CONNECTIONS {
            idle.push(connect(3, address).await.unwrap());
        }
        idle
    });
    let mut served = 0;
    while served < 150 || !idle.is_finished() {
        for path in ["/function/env", "/healthz", "/ui/sign-in"] {
            assert_eq!(normal_client.get(path).status, 200, "{path}, after {served}");
            served += 1;
        }
    }
    let mut idle = greedy.block_on(idle).unwrap();
    let growth = memory(pid, "VmHWM").saturating_sub(before);
    assert!(growth < MAX_MEMORY_GROWTH, "grew by {} MiB", growth >> 20);

    let mut byte = [0];
    let oldest = greedy.block_on(async { idle[0].read(&mut byte).await });
    assert!(
        matches!(oldest, Ok(0) | Err(_)),
        "the oldest connection is still open: {oldest:?}"
    );
    greedy.shutdown_background();
}
