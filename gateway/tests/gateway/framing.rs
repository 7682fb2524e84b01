//! Tests replicas that violate HTTP framing, and requests with unusual syntax.

use std::{net::SocketAddr, sync::Arc};

use bytes::Bytes;
use http::{Request, StatusCode};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::Notify,
};

use crate::{common::Bramble, serial::open_serial_connection};

const FORGED: &str = "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nforged";

/// Each test path and its complete response. If the query string asks for it, [`FORGED`] follows the response.
const RESPONSES: [(&str, &str); 8] = [
    ("/head", "200 OK|Content-Length: 44||"),
    ("/204", "204 No Content||"),
    ("/204-length", "204 No Content|Content-Length: 44||"),
    ("/304", "304 Not Modified||"),
    ("/304-chunked", "304 Not Modified|Transfer-Encoding: chunked||"),
    ("/length", "200 OK|Content-Length: 2||hi"),
    ("/chunked", "200 OK|Transfer-Encoding: chunked||2|hi|0||"),
    ("/gzip", "200 OK|Transfer-Encoding: gzip, chunked||2|hi|0||"),
];

/// A replica that sends extra bytes after its responses, and never reads a request body. For a path that is not in
/// [`RESPONSES`], it echoes the request head. The query string selects when the extra bytes are sent: immediately
/// (`now`), on a signal from the test (`says`), or after the next request on that connection (`late`).
struct MisbehavingReplica {
    address: SocketAddr,
    send: Arc<Notify>,
    sent: Arc<Notify>,
}

impl MisbehavingReplica {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (send, sent) = (Arc::<Notify>::default(), Arc::<Notify>::default());
        let signals = (send.clone(), sent.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Self::serve(BufReader::new(stream), signals.clone()));
            }
        });
        Self { address, send, sent }
    }

    async fn serve(mut stream: BufReader<TcpStream>, (send, sent): (Arc<Notify>, Arc<Notify>)) -> Option<()> {
        let mut late = "";
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                stream
                    .read_line(&mut head)
                    .await
                    .ok()
                    .filter(|bytes| *bytes > 0)?;
            }
            let target = head.split(' ').nth(1)?;
            let (path, when) = target.split_once('?').unwrap_or((target, ""));
            let response = match RESPONSES.iter().find(|(known, _)| *known == path) {
                Some((_, response)) => response.replace('|', "\r\n"),
                None => format!("200 OK\r\nContent-Length: {}\r\n\r\n{head}", head.len()),
            };
            let surplus = if when == "now" { FORGED } else { "" };
            let bytes = format!("{late}HTTP/1.1 {response}{surplus}");
            stream.write_all(bytes.as_bytes()).await.ok()?;
            late = if when.starts_with("late") { FORGED } else { "" };
            if when == "says" {
                send.notified().await;
                _ = stream.write_all(FORGED.as_bytes()).await;
                sent.notify_one();
            }
        }
    }
}

/// Starts three nodes with a replica on the second. The first node reaches the replica over a serial connection, and
/// the third node over HTTP/2.
async fn bramble() -> (Bramble, MisbehavingReplica) {
    let (mut bramble, replica) = (Bramble::start(3).await, MisbehavingReplica::start().await);
    bramble.place("env", 1, 1, replica.address);
    open_serial_connection(&bramble).await;
    (bramble, replica)
}

/// Replaces the replica with a new one that has no history of misbehaving.
async fn replace(bramble: &mut Bramble) -> MisbehavingReplica {
    let replica = MisbehavingReplica::start().await;
    bramble.place("env", 1, 1, replica.address);
    replica
}

async fn call(bramble: &Bramble, node: usize, target: &str, body: &'static str) -> (StatusCode, String) {
    let method = if target.starts_with("/head") {
        "HEAD"
    } else {
        "POST"
    };
    let request = Request::builder()
        .method(method)
        .uri(format!("/function/env{target}"));
    let response = bramble
        .fetch(node, request.body(Bytes::from(body)).unwrap())
        .await;
    (response.status, response.text())
}

async fn assert_responses_match_requests(bramble: &Bramble, node: usize, case: &str) {
    for caller in ["/second", "/third"] {
        let (status, text) = call(bramble, node, caller, "").await;
        assert!(
            text.starts_with(&format!("POST {caller} ")),
            "{case} at node {node}: {status} {text}"
        );
    }
}

#[tokio::test]
async fn extra_bytes_after_a_response_never_reach_the_next_caller() {
    let (mut bramble, _replica) = bramble().await;
    for node in 0..3 {
        for (path, response) in &RESPONSES[..7] {
            let body = if response.contains("hi") { "hi" } else { "" };
            // If the response has a body, the gateway guards against late extra bytes only if the request contains
            // `HTTP`, or if the function has sent extra bytes before.
            let late = if body.is_empty() { "late" } else { "late=HTTP/1.1" };
            for when in ["now", "says", late] {
                let (replica, target) = (replace(&mut bramble).await, format!("{path}?{when}"));
                let (status, text) = call(&bramble, node, &target, "").await;
                assert_eq!(
                    (status.as_str(), text.as_str()),
                    (&response[..3], body),
                    "{target}"
                );
                if when == "says" {
                    replica.send.notify_one();
                    replica.sent.notified().await;
                }
                assert_responses_match_requests(&bramble, node, &target).await;
            }
        }
    }
}

#[tokio::test]
async fn connections_are_not_reused_after_a_replica_sends_surplus_data() {
    let mut bramble = Bramble::start(2).await;
    let _replica = replace(&mut bramble).await;
    call(&bramble, 1, "/length?now", "").await;
    call(&bramble, 1, "/length?late", "").await;
    assert_responses_match_requests(&bramble, 1, "late").await;
}

#[tokio::test]
async fn request_smuggled_in_an_unread_body_cannot_affect_the_next_call() {
    let mut bramble = Bramble::start(2).await;
    let _replica = replace(&mut bramble).await;
    call(&bramble, 1, "/first", "POST /smuggled HTTP/1.1\r\nx-captured: ").await;
    assert_responses_match_requests(&bramble, 1, "unread").await;
}

/// Sends `requests`, with `|` standing for CRLF, and reads until the connection closes.
async fn send_raw(address: SocketAddr, requests: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream
        .write_all(requests.replace('|', "\r\n").as_bytes())
        .await
        .unwrap();
    let mut responses = String::new();
    stream.read_to_string(&mut responses).await.unwrap();
    responses
}

#[tokio::test]
async fn unsupported_transfer_coding_returns_502() {
    let (bramble, _replica) = bramble().await;
    for node in &bramble.nodes {
        for headers in [
            "Connection: close",
            "Connection: close, upgrade|Upgrade: websocket",
        ] {
            let request = format!("GET /function/env/gzip HTTP/1.1|Host: a|{headers}||");
            let response = send_raw(node.public, &request).await;
            assert!(
                response.starts_with("HTTP/1.1 502") && response.contains("use Content-Encoding"),
                "{response}"
            );
        }
    }
}

#[tokio::test]
async fn path_and_query_reach_the_function_exactly_as_sent() {
    let (bramble, _replica) = bramble().await;
    let targets = [
        "/ordinary",
        r#"/?q={"a":1}"#,
        "/?q=a<b>c&d=%3C%22",
        "/`<a>`^?ä=`\\[]",
    ];
    let requests = targets.map(|target| format!("GET /function/env{target} HTTP/1.1|Host: a||"));
    let requests = requests.concat() + "GET /function/env HTTP/1.0||";
    for node in &bramble.nodes {
        let responses = send_raw(node.public, &requests).await;
        for target in targets {
            assert!(
                responses.contains(&format!("GET {target} HTTP/1.1\r\n")),
                "{target}: {responses}"
            );
        }
        assert!(!responses.contains("x-bramble-escapes"), "{responses}");
    }
}
