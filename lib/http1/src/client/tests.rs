//! Tests the client over an in-memory pipe that passes a limited number of bytes at a time.

use std::convert::Infallible;

use http::{HeaderMap, Method, Request};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

use super::*;
use crate::Headers;

const LIMIT: HeadLimit = HeadLimit {
    bytes: 512 << 10,
    headers: 1024,
};

const EMPTY_RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

type AnyBody = UnsyncBoxBody<Bytes, BoxError>;

fn full_body(bytes: impl Into<Bytes>) -> AnyBody {
    Full::new(bytes.into()).map_err(Into::into).boxed_unsync()
}

fn chunked_body(chunks: Vec<Vec<u8>>) -> AnyBody {
    let frames = chunks.into_iter().map(|chunk| Ok(Frame::data(chunk.into())));
    StreamBody::new(futures_util::stream::iter(frames)).boxed_unsync()
}

/// Sends a request and returns the response with its complete body.
async fn call(
    connection: &mut Connection<DuplexStream, AnyBody>,
    method: Method,
    headers: &Headers,
    body: AnyBody,
) -> Result<Response<Vec<u8>>, Error> {
    let head = RequestHead {
        method: &method,
        path: "?a=1",
        host: b"replica",
        headers,
    };
    let response = connection.exchange(&head, body).await?;
    let mut received = Vec::new();
    while let Some(chunk) = poll_fn(|context| connection.poll_data(context)).await? {
        received.extend(chunk);
    }
    Ok(response.map(|()| received))
}

/// Calls a server that sends `text` and then closes the connection. Returns the status, body and keep-alive state, or
/// the error. Asserts that the result is the same however `text` is split across reads.
async fn outcome(method: Method, text: &str) -> String {
    let mut outcomes = Vec::new();
    for pipe_size in [1, 2, 3, 7, 1 << 20] {
        let (client, mut server) = duplex(pipe_size);
        let text = text.to_owned();
        tokio::spawn(async move {
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(server.read_u8().await.unwrap());
            }
            _ = server.write_all(text.as_bytes()).await;
        });
        let mut connection = Connection::new(client, LIMIT);
        outcomes.push(
            match call(
                &mut connection,
                method.clone(),
                &Headers::default(),
                full_body(""),
            )
            .await
            {
                Ok(response) => {
                    let state = if connection.finish() { "kept" } else { "closed" };
                    let body = String::from_utf8_lossy(&response.body);
                    format!("{} {body:?} {state}", response.status.as_u16())
                }
                Err(error) => error.to_string(),
            },
        );
    }
    outcomes.dedup();
    outcomes.join(" or ")
}

#[tokio::test]
#[rustfmt::skip] // One case per line.
async fn response_framing_is_independent_of_read_boundaries() {
    let chunked = "HTTP/1.1 200 OK|Transfer-Encoding: chunked||";
    let encoded = Error::UnsupportedEncoding.to_string();
    for (text, expected) in [
        ("HTTP/1.1 200 OK|Content-Length: 2|Empty:||hi", r#"200 "hi" kept"#),
        ("HTTP/1.1 200 OK|content-length: 2, 2|content-length: 2||hi", r#"200 "hi" kept"#),
        ("HTTP/1.1 200 OK|Content-Length: 2|Connection: x, Close||hi", r#"200 "hi" closed"#),
        ("HTTP/1.1 200 OK||until the end", r#"200 "until the end" closed"#),
        ("HTTP/1.1 200 OK|Transfer-Encoding: identity||2|", r#"200 "2\r\n" closed"#),
        ("HTTP/1.0 200 OK|Content-Length: 2||hi", r#"200 "hi" closed"#),
        ("HTTP/1.0 200 OK|Content-Length: 2|Connection: keep-alive||hi", r#"200 "hi" kept"#),
        ("HTTP/1.1 100 Continue||HTTP/1.1 103 Hints|Link: x||HTTP/1.1 204||", r#"204 "" closed"#),
        ("HTTP/1.1 304 Not Modified|Content-Length: 9||", r#"304 "" closed"#),
        ("HTTP/1.1 304 Not Modified|Transfer-Encoding: gzip, chunked||", r#"304 "" closed"#),
        ("HTTP/1.1 204 No Content|X-Bramble-Framed: 1||", r#"204 "" kept"#),
        ("HTTP/1.1 200 OK|Transfer-Encoding: gzip, chunked||0||", &encoded),
        ("HTTP/1.1 200 OK|Transfer-Encoding: gzip|Transfer-Encoding: chunked||0||", &encoded),
        ("HTTP/1.1 200 OK|Transfer-Encoding: chunked, chunked||0||", &encoded),
        ("HTTP/1.1 200 OK|Transfer-Encoding: chunked, gzip||2|", &encoded),
        ("HTTP/1.1 200 OK|Transfer-Encoding: gzip||2|", &encoded),
        ("HTTP/1.1 200 OK|Content-Length: 1|Transfer-Encoding: Chunked||2|hi|0||", r#"200 "hi" kept"#),
        (&format!("{chunked}2;a=b|hi|A|0123456789|00|Sum: 1||"), r#"200 "hi0123456789" kept"#),
        ("", "the connection was closed before a response arrived"),
        ("HTTP/1.1 200 OK|Content-Le", "the response is incomplete"),
        ("HTTP/1.1 200 OK|Content-Length: 3||hi", "the response is incomplete"),
        (&format!("{chunked}2|hi|"), "the response is incomplete"),
        (&format!("{chunked}2|hi|0|"), "the response is incomplete"),
        (&format!("{chunked}1|hi|0||"), "the response has a chunk that is longer than its declared size"),
        (&format!("{chunked}|hi|0||"), "the response has a chunk without a size"),
        (&format!("{chunked}fffffffffffffffff|"), "the response has a chunk without a size"),
        ("HTTP/1.1 200 OK|Content-Length: 2|Content-Length: 3||hi", "the response has an invalid Content-Length"),
        ("HTTP/1.1 200 OK|Content-Length: +2||hi", "the response has an invalid Content-Length"),
        ("HTTP/1.0 200 OK|Transfer-Encoding: chunked||0||", "the response has a Transfer-Encoding in HTTP/1.0"),
        ("HTTP/1.1 101 Switching Protocols||", "the response has an invalid status"),
        ("hello||", "the response has a head that is not valid HTTP/1.1, or too many headers"),
    ] {
        assert_eq!(outcome(Method::GET, &text.replace('|', "\r\n")).await, expected, "{text}");
    }
    assert_eq!(outcome(Method::HEAD, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n").await, r#"200 "" closed"#);
}

#[test]
fn oversized_response_metadata_is_rejected() {
    let parse = |text: String| head::parse(&mut text.as_str().into(), &Method::GET, LIMIT);
    let with_headers = |count| format!("HTTP/1.1 200 OK\r\n{}\r\n", "a: b\r\n".repeat(count));
    let largest = parse(with_headers(LIMIT.headers)).unwrap().unwrap();
    assert_eq!(largest.response.headers.count(), LIMIT.headers);
    assert!(parse(with_headers(LIMIT.headers + 1)).is_err());
    assert!(parse(format!("HTTP/1.1 200 OK\r\na: {}", "b".repeat(1 << 20))).is_err());
    let endless = format!("1;{}", "a".repeat(1 << 20));
    assert!(Framing::ChunkSize.step(&mut endless.as_str().into()).is_err());
    let trailers = format!("0\r\n{}", "a: b\r\n".repeat(5000));
    assert!(Framing::ChunkSize.step(&mut trailers.as_str().into()).is_err());
}

#[test]
fn empty_post_has_content_length_but_empty_get_does_not() {
    for (method, length) in [(Method::POST, "content-length: 0\r\n"), (Method::GET, "")] {
        let head = RequestHead {
            method: &method,
            path: "",
            host: b"replica",
            headers: &Headers::default(),
        };
        let mut written = Vec::new();
        head.write(Some(0), &mut written);
        let expected = format!("{method} / HTTP/1.1\r\nhost: replica\r\n{length}\r\n");
        assert_eq!(written, expected.as_bytes());
    }
}

#[tokio::test]
async fn connection_is_not_reused_if_extra_bytes_follow_the_response() {
    let (client, mut server) = duplex(1 << 10);
    let mut connection = Connection::new(client, LIMIT);
    server.write_all(EMPTY_RESPONSE).await.unwrap();
    call(&mut connection, Method::GET, &Headers::default(), full_body(""))
        .await
        .unwrap();
    assert!(connection.finish() && connection.is_healthy());
    server.write_all(b"HTTP/1.1 408 Timeout\r\n\r\n").await.unwrap();
    assert!(!connection.is_healthy());
    assert!(!connection.finish());
}

#[tokio::test]
async fn extra_response_bytes_stop_reuse_of_all_connections_to_the_server() {
    let trust = Arc::<Trust>::default();
    let connect = async |sent: &[u8]| {
        let (client, mut server) = duplex(1 << 10);
        server.write_all(sent).await.unwrap();
        let mut connection = Connection::with_trust(client, LIMIT, trust.clone());
        let headers = Headers::default();
        call(&mut connection, Method::GET, &headers, full_body(""))
            .await
            .unwrap();
        (connection.finish(), connection, server)
    };
    let (is_reusable, mut idle, _server) = connect(EMPTY_RESPONSE).await;
    assert!(is_reusable && idle.is_healthy());
    assert!(!connect(&[EMPTY_RESPONSE, b"surplus"].concat()).await.0);
    assert!(!idle.is_healthy());
    assert!(!connect(EMPTY_RESPONSE).await.0);
}

#[tokio::test]
async fn connection_is_not_reused_after_possible_request_smuggling() {
    for (chunks, is_reusable) in [
        (&["GET / HTTP/1.1"][..], false),
        (&["GET / HT", "TP/1.1"], false),
        (&["H", "T", "", "T", "P"], false),
        (&["http://example.org HT", "ML TP"], true),
    ] {
        let (client, mut server) = duplex(1 << 10);
        server.write_all(EMPTY_RESPONSE).await.unwrap();
        let mut connection = Connection::new(client, LIMIT);
        let body = chunked_body(chunks.iter().map(|chunk| chunk.as_bytes().to_vec()).collect());
        call(&mut connection, Method::POST, &Headers::default(), body)
            .await
            .unwrap();
        assert_eq!(connection.finish(), is_reusable, "{chunks:?}");
    }
}

#[tokio::test]
async fn extra_response_bytes_buffered_in_the_kernel_are_detected() {
    use std::io::{Read as _, Write as _};

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let client_socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (mut server_socket, _) = listener.accept().unwrap();
    let mut connection = Connection::<_, AnyBody>::new(client_socket, LIMIT);
    let head = RequestHead {
        method: &Method::GET,
        path: "",
        host: b"replica",
        headers: &Headers::default(),
    };
    // A new connection sends ACKs immediately. After a few exchanges, the kernel delays them until the next request.
    const EXCHANGES: usize = 30;
    let server = std::thread::spawn(move || {
        for _ in 0..EXCHANGES {
            assert!(server_socket.read(&mut [0; 1024]).unwrap() > 0);
            server_socket.write_all(EMPTY_RESPONSE).unwrap();
        }
        server_socket
    });
    for _ in 0..EXCHANGES {
        connection.exchange(&head, full_body("")).await.unwrap();
        assert!(connection.finish());
    }
    let mut server_socket = server.join().unwrap();
    server_socket.write_all(EMPTY_RESPONSE).unwrap();
    assert!(!connection.is_reusable(|stream| stream));
}

#[tokio::test]
async fn request_body_arrives_intact_despite_wrong_framing_headers() {
    let mut random = fastrand::Rng::with_seed(21);
    for _ in 0..30 {
        let (client, server) = duplex(random.usize(1..5000));
        let echo = service_fn(async |request: Request<Incoming>| {
            assert_eq!(request.uri(), "/?a=1");
            assert!(request.headers().get_all("host").iter().eq(["replica"]));
            Ok::<_, Infallible>(http::Response::new(request.into_body()))
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(server), echo));
        let mut connection = Connection::new(client, LIMIT);
        let wrong = [
            ("content-length", "7"),
            ("transfer-encoding", "gzip"),
            ("host", "other"),
        ];
        let wrong = wrong.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let wrong = Headers::from(&HeaderMap::from_iter(wrong));
        for _ in 0..5 {
            let chunk =
                |random: &mut fastrand::Rng| vec![random.u8(..); random.usize(..3) * random.usize(..9000)];
            let chunks: Vec<Vec<u8>> = (0..random.usize(..5)).map(|_| chunk(&mut random)).collect();
            let sent = chunks.concat();
            let body = if random.bool() {
                full_body(sent.clone())
            } else {
                chunked_body(chunks)
            };
            let response = call(&mut connection, Method::POST, &wrong, body).await.unwrap();
            assert!(response.body == sent, "{} of {}", response.body.len(), sent.len());
            assert!(connection.finish());
        }
    }
}

#[test]
fn client_and_server_agree_on_fast_path_request_limits() {
    let mut headers = Headers::default();
    headers.append(crate::name::USER_AGENT, "a");
    let head = RequestHead {
        method: &Method::OPTIONS,
        path: "",
        host: b"node",
        headers: &headers,
    };
    let max_body = (0..).take_while(|bytes| head.is_ordinary(*bytes)).last().unwrap();
    let mut written = Vec::new();
    head.write(Some(max_body as u64), &mut written);
    assert!((16_000..=crate::limits::MAX_REQUEST_BYTES).contains(&(written.len() + max_body)));
    let mut expecting = headers.clone();
    expecting.append(crate::name::EXPECT, "100-continue");
    assert!(
        !RequestHead {
            headers: &expecting,
            ..head
        }
        .is_ordinary(0)
    );
}
