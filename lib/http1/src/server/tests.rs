//! Tests the server over an in-memory pipe, with a paused clock.

use std::{convert::Infallible, future::pending};

use futures_util::{StreamExt as _, stream};
use http::StatusCode;
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::BoxBody};
use hyper::{body::Incoming, ext::ReasonPhrase, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex},
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::*;
use crate::{
    Headers, Name,
    limits::{MAX_HEADERS, MAX_REQUEST_BYTES},
    name::{CONTENT_LENGTH, DATE},
};

const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

type AnyBody = BoxBody<Bytes, &'static str>;

/// Returns fixed responses for some paths, and otherwise echoes the request. Accepts every path except `/other`.
struct Echo;

fn full_body(bytes: impl Into<Bytes>) -> AnyBody {
    Full::new(bytes.into()).map_err(|never| match never {}).boxed()
}

fn chunked_body(chunks: Vec<Result<Vec<u8>, &'static str>>, never_ends: bool) -> AnyBody {
    let frames = chunks.into_iter().map(|chunk| Ok(Frame::data(chunk?.into())));
    let frames = stream::iter(frames).chain(stream::pending().take(never_ends.into()));
    http_body_util::BodyExt::boxed(StreamBody::new(frames))
}

/// Returns chunks of random sizes, both below and above the batching limit.
fn random_chunks() -> Vec<Vec<u8>> {
    let mut random = fastrand::Rng::with_seed(21);
    let chunk = |_| vec![random.alphabetic() as u8; random.usize(..3) * random.usize(..20_000)];
    (0..40).map(chunk).collect()
}

impl Service for Echo {
    type Body = AnyBody;

    fn accepts_path(&self, path: &str) -> bool {
        path != "/other"
    }

    async fn respond(&self, request: Request) -> Response<AnyBody> {
        let hi = || Ok(b"hi".to_vec());
        let body = match request.target.path() {
            "/never" => pending().await,
            "/slow" => {
                sleep(Duration::from_secs(2)).await;
                full_body("late")
            }
            "/empty" => full_body(""),
            "/pieces" => chunked_body(vec![hi(), Ok(Vec::new()), hi()], false),
            "/long" => chunked_body(random_chunks().into_iter().map(Ok).collect(), false),
            "/broken" => chunked_body(vec![hi(), Err("it broke")], false),
            "/endless" => chunked_body(vec![hi()], true),
            _ => {
                let mut lines = Vec::new();
                let map = http::HeaderMap::from(request.headers.clone());
                Headers::from(&map).write(&[], &mut lines);
                let first = format!("{} {} ", request.method, request.target);
                full_body([first.as_bytes(), &lines, &request.body].concat())
            }
        };
        let status = request.headers.get(Name::new("status")).unwrap_or(b"200");
        let mut response = Response::new(StatusCode::from_bytes(status).unwrap(), body);
        response.headers.append(DATE, "today");
        if let Some(length) = request.headers.get(Name::new("length")) {
            response.headers.append(CONTENT_LENGTH, length);
        }
        if let Some(reason) = request.headers.get(Name::new("reason")) {
            response
                .extensions
                .insert(ReasonPhrase::try_from(reason).unwrap());
        }
        response
    }

    fn should_close(&self) -> bool {
        false
    }
}

async fn serve_with_hyper(stream: impl AsyncRead + AsyncWrite + Unpin) {
    let echo = service_fn(async |request: http::Request<Incoming>| {
        let (head, body) = request.into_parts();
        let request = Request {
            method: head.method,
            target: head
                .uri
                .path_and_query()
                .map_or("/", |target| target.as_str())
                .parse()
                .unwrap(),
            headers: Headers::from(&head.headers),
            body: body
                .collect()
                .await
                .map(|collected| collected.to_bytes())
                .unwrap_or_default(),
        };
        Ok::<_, Infallible>(http::Response::from(Echo.respond(request).await))
    });
    let mut builder = http1::Builder::new();
    _ = builder
        .auto_date_header(false)
        .serve_connection(TokioIo::new(stream), echo)
        .await;
}

/// Starts a server that shuts down after `shutdown`, with a 5-second grace period. Returns the client's stream and the
/// server task, which yields whether hyper took over.
fn connect(pipe_size: usize, shutdown: Duration) -> (DuplexStream, JoinHandle<bool>) {
    let (client_stream, server_stream) = duplex(pipe_size);
    let shutdown = async move {
        sleep(shutdown).await;
        Duration::from_secs(5)
    };
    let server = async {
        let Some(rest) = serve(server_stream, Echo, Some(IDLE_TIMEOUT), shutdown).await else {
            return false;
        };
        serve_with_hyper(rest).await;
        true
    };
    (client_stream, tokio::spawn(server))
}

/// Sends `text`, in which `|` ends a line. Returns everything received before a timeout, followed by `END` if the
/// server closed the connection.
async fn send_and_receive(stream: DuplexStream, text: &str) -> String {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let (text, mut received) = (text.replace('|', "\r\n"), Vec::new());
    let both = async {
        tokio::join!(
            writer.write_all(text.as_bytes()),
            reader.read_to_end(&mut received)
        )
    };
    let end = timeout(IDLE_TIMEOUT / 2, both).await.map_or("", |_| "END");
    String::from_utf8_lossy(&received).replace("\r\n", "|") + end
}

/// Sends `text`, and returns the response and whether hyper had to take over. Asserts that both are the same however
/// `text` is split across reads.
async fn outcome(text: &str) -> (String, bool) {
    let mut outcomes = Vec::new();
    for pipe_size in [13, 1000, 1 << 20] {
        let (client, server) = connect(pipe_size, 10 * IDLE_TIMEOUT);
        outcomes.push((send_and_receive(client, text).await, server.await.unwrap()));
    }
    outcomes.dedup();
    assert_eq!(outcomes.len(), 1, "{outcomes:?}");
    outcomes.remove(0)
}

#[tokio::test(start_paused = true)]
#[rustfmt::skip] // One case per line.
async fn responses_are_framed_correctly() {
    for (request, response) in [
        ("POST /?a HTTP/1.1|Content-Length: 2||hi", "200 OK|date: today|content-length: 30||POST /?a content-length: 2|hi"),
        ("GET /empty HTTP/1.1|length: 9||", "200 OK|date: today|content-length: 0||"),
        ("GET /empty HTTP/1.1|status: 418|reason: Tea||", "418 Tea|date: today|content-length: 0||"),
        ("GET /empty HTTP/1.1|Connection: x, Close||", "200 OK|date: today|content-length: 0|connection: close||END"),
        ("GET /pieces HTTP/1.1||", "200 OK|date: today|transfer-encoding: chunked||2|hi|2|hi|0||"),
        ("GET /pieces HTTP/1.1|length: 4||", "200 OK|date: today|content-length: 4||hihi"),
        ("GET /pieces HTTP/1.1|length: 3||", "200 OK|date: today|content-length: 3||hiEND"),
        ("GET /pieces HTTP/1.1|length: 5||", "200 OK|date: today|content-length: 5||hihiEND"),
        ("GET /broken HTTP/1.1||", "200 OK|date: today|transfer-encoding: chunked||2|hi|END"),
        ("GET /endless HTTP/1.1||", "200 OK|date: today|transfer-encoding: chunked||2|hi|"),
        ("GET /pieces HTTP/1.1|status: 204||", "204 No Content|date: today||"),
        ("GET /pieces HTTP/1.1|status: 304|length: 4||", "304 Not Modified|date: today||"),
        ("HEAD /empty HTTP/1.1|length: 9||", "200 OK|date: today|content-length: 9||"),
        ("HEAD /pieces HTTP/1.1||", "200 OK|date: today||"),
    ] {
        assert_eq!(outcome(request).await, (format!("HTTP/1.1 {response}"), false), "{request}");
    }
}

#[tokio::test(start_paused = true)]
async fn long_body_arrives_intact_whether_chunked_or_fixed_length() {
    let sent = String::from_utf8(random_chunks().concat()).unwrap();
    let (with_length, _) = outcome(&format!("GET /long HTTP/1.1|length: {}||", sent.len())).await;
    assert!(with_length.ends_with(&format!("||{sent}")));
    let (chunked, _) = outcome("GET /long HTTP/1.1||").await;
    let non_empty = random_chunks().into_iter().filter(|chunk| !chunk.is_empty());
    let chunks = non_empty.map(|chunk| format!("{:x}|{}|", chunk.len(), String::from_utf8_lossy(&chunk)));
    assert!(chunked.ends_with(&format!("||{}0||", chunks.collect::<String>())));
}

#[tokio::test(start_paused = true)]
async fn requests_unsupported_by_the_fast_path_fall_back_to_hyper() {
    let post = |length: usize| format!("POST / HTTP/1.1|content-length: {length}||{}", "a".repeat(length));
    let with_headers = |count| format!("GET / HTTP/1.1|{}|", "a: b|".repeat(count));
    for ordinary in [post(MAX_REQUEST_BYTES - 42), with_headers(MAX_HEADERS)] {
        assert!(!outcome(&ordinary).await.1);
    }
    for other in [
        &post(MAX_REQUEST_BYTES - 41),
        &with_headers(MAX_HEADERS + 1),
        &format!("GET / HTTP/1.1|a: {}||", "b".repeat(MAX_REQUEST_BYTES)),
        "GET /other HTTP/1.1||",
        "GET / HTTP/1.0||",
        "TRACE / HTTP/1.1||",
        "GET http://host/ HTTP/1.1||",
        "GET / HTTP/1.1|Upgrade: websocket||",
        "POST / HTTP/1.1|Expect: 100-continue|Content-Length: 2||",
        "POST / HTTP/1.1|Transfer-Encoding: chunked||2|hi|0||",
        "POST / HTTP/1.1|Content-Length: 1|Transfer-Encoding: chunked||2|hi|0||",
        "POST / HTTP/1.1|Content-Length: 2|Content-Length: 3||hi!",
        "POST / HTTP/1.1|Content-Length: +2||hi",
        "POST / HTTP/1.1|Content-Length: 99999999999999999||",
        "POST / HTTP/1.1|Content-Length : 2||hi",
        "POST / HTTP/1.1|Content-Length: 3||hi",
        "GET / HTTP/1.1|a: b| folded||",
        "GET / HTTP/1.1|a",
        "\u{16}\u{3}\u{1}",
    ] {
        let (hyper_client, hyper_server) = duplex(1 << 20);
        tokio::spawn(serve_with_hyper(Escaping::new(hyper_server)));
        let first = "HTTP/1.1 200 OK|date: today|content-length: 0||";
        let expected = (
            format!("{first}{}", send_and_receive(hyper_client, other).await),
            true,
        );
        let both = format!("GET /empty HTTP/1.1||{other}");
        assert_eq!(outcome(&both).await, expected, "{other}");
    }
}

#[tokio::test(start_paused = true)]
async fn mutated_requests_get_the_same_response_as_from_hyper() {
    let mut random = fastrand::Rng::with_seed(21);
    let requests =
        "POST /a?b=c HTTP/1.1|Host: h|Content-Length: 19||GET /in HTTP/1.1||\nGET /d HTTP/1.1|E: f||";
    let mutations = [
        " ", "\t", "\r", "\n", "|", ":", ",", "#", "0", "-", "\0", "ä", "\"", "%", "<", "",
    ];
    let mut ordinary = 0;
    for _ in 0..600 {
        let mut text = requests.to_owned();
        let at = random.usize(..text.len() - 1);
        text.replace_range(
            at..at + random.usize(..2),
            mutations[random.usize(..mutations.len())],
        );
        let (hyper_client, hyper_server) = duplex(1 << 20);
        tokio::spawn(serve_with_hyper(Escaping::new(hyper_server)));
        let (client, server) = connect(1 << 20, 10 * IDLE_TIMEOUT);
        assert_eq!(
            send_and_receive(client, &text).await,
            send_and_receive(hyper_client, &text).await,
            "{text:?}"
        );
        ordinary += u32::from(!server.await.unwrap());
    }
    assert!(
        ordinary > 50,
        "only {ordinary} requests were handled without hyper"
    );
}

#[tokio::test(start_paused = true)]
async fn slightly_delayed_body_does_not_fall_back_to_hyper() {
    let (mut client, server) = connect(1000, 10 * IDLE_TIMEOUT);
    client
        .write_all(b"PUT / HTTP/1.1\r\ncontent-length: 2\r\n\r\n")
        .await
        .unwrap();
    sleep(Duration::from_millis(50)).await;
    assert!(send_and_receive(client, "hi").await.ends_with("|hi"));
    assert!(!server.await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn disconnect_cancels_the_call_before_or_during_the_response() {
    for path in ["/never", "/endless"] {
        let (client, server) = connect(1000, 10 * IDLE_TIMEOUT);
        send_and_receive(client, &format!("GET {path} HTTP/1.1||")).await;
        assert!(timeout(Duration::from_secs(1), server).await.is_ok(), "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn idle_timeout_restarts_after_each_response() {
    let (mut client, server) = connect(1000, 10 * IDLE_TIMEOUT);
    sleep(IDLE_TIMEOUT - Duration::from_secs(1)).await;
    client.write_all(b"GET /slow HTTP/1.1\r\n\r\n").await.unwrap();
    let sent_at = Instant::now();
    server.await.unwrap();
    assert_eq!(sent_at.elapsed().as_secs(), 2 + IDLE_TIMEOUT.as_secs());
}

#[tokio::test(start_paused = true)]
async fn shutdown_gives_the_current_request_a_grace_period() {
    let late = "HTTP/1.1 200 OK|date: today|content-length: 4|connection: close||lateEND";
    for (text, expected, seconds) in [
        ("", "END", 1),
        ("GET /slow HTTP/1.1||", late, 2),
        ("GET /never HTTP/1.1||", "END", 6),
    ] {
        let (started, (client, _server)) = (Instant::now(), connect(1000, Duration::from_secs(1)));
        assert_eq!(send_and_receive(client, text).await, expected);
        assert_eq!(started.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn partly_received_request_is_served_during_shutdown() {
    let (mut client, _server) = connect(1000, Duration::from_millis(20));
    client
        .write_all(b"PUT / HTTP/1.1\r\ncontent-length: 2\r\n\r\n")
        .await
        .unwrap();
    sleep(Duration::from_millis(50)).await;
    assert!(
        send_and_receive(client, "hi")
            .await
            .ends_with("connection: close||PUT / content-length: 2|hiEND")
    );
}
