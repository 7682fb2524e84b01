//! Tests http mode with a function that violates HTTP framing, and with unusual request syntax.

use std::collections::HashSet;
use std::io::Write;

use parking_lot::Mutex;

use crate::support::{Response, Upstream, Watchdog, respond};

const FORGED: &str = "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nforged";

/// Starts a function that sends the raw response given in the `X-Send` request header, where `|` stands for a line
/// break. Without that header, the function echoes the request line.
///
/// With the `X-Surplus` header, the function also sends the extra response [`FORGED`], either immediately (`now`) or
/// after the connection's next request (`late`).
fn start_misbehaving_function() -> (Watchdog, Upstream) {
    let pending_surplus = Mutex::new(HashSet::new());
    let upstream = Upstream::start(move |request, stream| {
        let peer = stream.peer_addr().unwrap();
        if pending_surplus.lock().remove(&peer) {
            _ = stream.write_all(FORGED.as_bytes());
        }
        let Some(response) = request.header("x-send") else {
            return respond(stream, "200 OK", "", request.target().as_bytes());
        };
        let mut response = format!("HTTP/1.1 {}", response.replace('|', "\r\n"));
        match request.header("x-surplus") {
            Some("now") => response.push_str(FORGED),
            Some(_) => _ = pending_surplus.lock().insert(peer),
            None => {}
        }
        _ = stream.write_all(response.as_bytes());
    });
    let variables = [
        ("mode", "http"),
        ("fprocess", "sleep 1000"),
        ("upstream_url", upstream.url.as_str()),
    ];
    (Watchdog::start(&variables), upstream)
}

#[test]
fn extra_response_from_a_function_never_reaches_another_caller() {
    let (watchdog, _upstream) = start_misbehaving_function();
    for (method, body, response, when) in [
        ("HEAD", "", "200 OK|Content-Length: 44||", "late"),
        ("HEAD", "", "200 OK|Content-Length: 44||", "now"),
        ("GET", "", "204 No Content||", "late"),
        ("GET", "", "304 Not Modified||", "late"),
        ("GET", "", "304 Not Modified|Content-Length: 44||", "late"),
        ("POST", FORGED, "200 OK|Content-Length: 2||hi", "late"),
        ("GET", "", "200 OK|Transfer-Encoding: chunked||2|hi|0||", "now"),
        // By this point, the watchdog has detected the surplus data and no longer trusts the server.
        ("GET", "", "200 OK|Content-Length: 2||hi", "late"),
    ] {
        let headers = [("X-Send", response), ("X-Surplus", when)];
        let first = watchdog.request(method, "/", &headers, body.as_bytes());
        assert_eq!(first.status.to_string(), response[..3]);
        assert!(!first.text().contains("forged"), "{response}");
        for caller in ["/second", "/third"] {
            let text = watchdog.request("POST", caller, &[], b"").text().to_owned();
            assert_eq!(text, format!("POST {caller}"), "{method} {response} {when}");
        }
    }
}

#[test]
fn connection_to_python_http_server_is_not_reused_after_a_request_body() {
    for (server, body, is_reused) in [
        ("BaseHTTP/0.6", "password", false),
        ("BaseHTTP/0.6", "", true),
        ("gunicorn", "password", true),
    ] {
        let upstream = Upstream::start(move |_, stream| {
            let peer = stream.peer_addr().unwrap().to_string();
            respond(
                stream,
                "200 OK",
                &format!("Server: {server}\r\n"),
                peer.as_bytes(),
            );
        });
        let watchdog = Watchdog::start(&[
            ("mode", "http"),
            ("fprocess", "sleep 1000"),
            ("upstream_url", upstream.url.as_str()),
        ]);
        let peer = || {
            watchdog
                .request("POST", "/", &[], body.as_bytes())
                .text()
                .to_owned()
        };
        // Idle connections expire quickly, so on a busy machine it may take several attempts before two consecutive
        // requests share a connection.
        assert_eq!((0..10).any(|_| peer() == peer()), is_reused, "{server} {body}");
    }
}

#[test]
fn responses_have_the_x_bramble_framed_header() {
    let (watchdog, _upstream) = start_misbehaving_function();
    assert_eq!(watchdog.get("/").header("x-bramble-framed"), Some("1"));
}

#[test]
fn unsupported_response_transfer_encoding_returns_502() {
    let (watchdog, _upstream) = start_misbehaving_function();
    let headers = [
        ("X-Send", "200 OK|Transfer-Encoding: gzip, chunked||2|hi|0||"),
        ("Connection", "upgrade"),
        ("Upgrade", "websocket"),
    ];
    for headers in [&headers[..1], &headers] {
        let response = watchdog.request("GET", "/", headers, b"");
        assert_eq!(response.status, 502);
        assert!(response.text().contains("use Content-Encoding"));
    }
}

#[test]
fn path_and_query_reach_the_function_exactly_as_sent() {
    let target = r#"/<`a`>?q={"a":"%22<"}"#;
    let (watchdog, _upstream) = start_misbehaving_function();
    assert_eq!(watchdog.get(target).text(), format!("GET {target}"));

    let variables = Watchdog::start(&[("fprocess", "env")]).get(target);
    let variables = variables.text();
    assert!(variables.contains(r#"Http_Query=q={"a":"%22<"}"#), "{variables}");
    assert!(
        variables.contains("Http_Path=/<`a`>\n") && !variables.contains("Escapes"),
        "{variables}"
    );
}

#[test]
fn missing_or_duplicate_host_header_returns_400() {
    let (watchdog, _upstream) = start_misbehaving_function();
    for (request, status) in [
        ("GET / HTTP/1.1||", 400),
        ("GET / HTTP/1.1|Host: a|Host: b||", 400),
        ("POST / HTTP/1.1|Transfer-Encoding: chunked||0||", 400),
        ("GET / HTTP/1.0||", 200),
    ] {
        let mut stream = watchdog.connect();
        stream.write_all(request.replace('|', "\r\n").as_bytes()).unwrap();
        assert_eq!(Response::read(&mut stream).unwrap().status, status, "{request}");
    }
}
