//! Tests the real binary with `mode=http` (docs/reference/openfaas.md, "The watchdog"). A server inside the test
//! process acts as the function, so the watchdog just starts `sleep` as a placeholder.

use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use crate::support::{
    BLOCKING_SCRIPT, ReceivedRequest, Response, SHORT_TIMEOUT, Upstream, Watchdog, binary_body, is_running,
    read_head, respond, send,
};

fn watchdog(upstream: &Upstream, variables: &[(&str, &str)]) -> Watchdog {
    let defaults = [
        ("mode", "http"),
        ("fprocess", "sleep 1000"),
        ("upstream_url", upstream.url.as_str()),
    ];
    Watchdog::start(&[&defaults, variables].concat())
}

/// Responds with the request's method, target, `Host` and body.
fn echo_request(request: ReceivedRequest, stream: &mut TcpStream) {
    let host = request.header("host").unwrap_or_default();
    let body = [format!("{} {host} ", request.target()).as_bytes(), &request.body].concat();
    respond(
        stream,
        "201 Created",
        "X-Own: yes\r\nSet-Cookie: a\r\nSet-Cookie: b\r\nConnection: keep-alive\r\n",
        &body,
    );
}

#[test]
fn request_and_response_are_proxied_intact() {
    let watchdog = watchdog(&Upstream::start(echo_request), &[]);

    let response = watchdog.request("PATCH", "/a%20b/c?q=1", &[("X-Call-Id", "1")], b"body");

    assert_eq!(response.status, 201);
    assert_eq!(response.text(), "PATCH /a%20b/c?q=1 test body");
    assert_eq!(response.header("x-own"), Some("yes"));
    let duration: f64 = response.header("x-duration-seconds").unwrap().parse().unwrap();
    assert!((0.0..wait::LIMIT.as_secs_f64()).contains(&duration));
    assert_eq!(response.header("x-openfaas-internal"), None);
}

#[test]
fn base_path_is_prepended_to_request_paths() {
    let upstream = Upstream::start(echo_request);
    let url = format!("{}/base/", upstream.url);
    let watchdog = Watchdog::start(&[
        ("mode", "http"),
        ("fprocess", "sleep 1000"),
        ("http_upstream_url", &url),
    ]);

    assert_eq!(watchdog.get("/x?y").text(), "GET /base/x?y test ");
}

#[test]
fn large_body_is_echoed_intact_with_and_without_buffering() {
    for buffered in ["false", "true"] {
        let upstream = Upstream::start(|request, stream| respond(stream, "200 OK", "", &request.body));
        let watchdog = watchdog(&upstream, &[("http_buffer_req_body", buffered)]);
        let body = binary_body();

        assert!(watchdog.post(&body).body == body, "buffered: {buffered}");
    }
}

#[test]
fn chunked_request_stays_chunked_unless_buffered() {
    for (variable, buffered, length, encoding) in [
        ("http_buffer_req_body", "false", None, Some("chunked")),
        ("http_buffer_req_body", "true", Some("5"), None),
        ("buffer_http", "true", Some("5"), None),
    ] {
        let upstream = Upstream::start(move |request, stream| {
            assert_eq!(request.header("content-length"), length);
            assert_eq!(request.header("transfer-encoding"), encoding);
            respond(stream, "200 OK", "", &request.body);
        });
        let watchdog = watchdog(&upstream, &[(variable, buffered)]);
        let mut stream = watchdog.connect();
        let head = "POST / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
        stream.write_all(head.as_bytes()).unwrap();
        stream.write_all(b"2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n").unwrap();

        assert_eq!(
            Response::read(&mut stream).unwrap().text(),
            "hello",
            "buffered: {buffered}"
        );
    }
}

#[test]
fn upstream_connections_are_reused() {
    let upstream = Upstream::start(echo_request);
    let watchdog = watchdog(&upstream, &[]);

    for _ in 0..20 {
        assert_eq!(watchdog.post(b"x").status, 201);
    }

    assert!(
        upstream.connections() <= 2,
        "{} connections",
        upstream.connections()
    );
}

#[test]
fn hop_by_hop_headers_are_not_forwarded() {
    let upstream = Upstream::start(|request, stream| {
        let names: Vec<_> = request
            .head
            .lines()
            .skip(1)
            .filter_map(|line| line.split(':').next())
            .collect();
        let text = names.join(" ").to_lowercase();
        respond(stream, "200 OK", "Keep-Alive: timeout=5\r\n", text.as_bytes());
    });
    let watchdog = watchdog(&upstream, &[]);

    let headers = [
        ("TE", "trailers"),
        ("X-Kept", "1"),
        ("Proxy-Connection", "close"),
        ("Upgrade", "h2c"),
    ];
    let response = watchdog.request("GET", "/", &headers, b"");

    assert_eq!(response.text().trim(), "host x-kept");
    assert_eq!(response.header("keep-alive"), None);
}

#[test]
fn redirect_is_returned_to_the_client_instead_of_followed() {
    let upstream =
        Upstream::start(|_, stream| respond(stream, "302 Found", "Location: http://elsewhere/\r\n", b""));
    let watchdog = watchdog(&upstream, &[]);

    let response = watchdog.get("/");

    assert_eq!(
        (response.status, response.header("location")),
        (302, Some("http://elsewhere/"))
    );
}

/// Blocks until the watchdog closes the connection.
fn wait_for_close(stream: &mut TcpStream) {
    _ = stream.read(&mut [0]);
}

#[test]
fn function_timeout_returns_504() {
    let upstream = Upstream::start(|_, stream| wait_for_close(stream));
    let watchdog = watchdog(&upstream, &[("exec_timeout", "200ms")]);

    let response = watchdog.post(b"x");

    assert_eq!(response.status, 504);
    assert_eq!(response.header("x-openfaas-internal"), Some("of-watchdog"));
    assert!(response.header("x-duration-seconds").is_some());
}

#[test]
fn x_timeout_header_can_shorten_but_not_extend_the_time_limit() {
    let upstream = Upstream::start(|request, stream| match request.target() {
        "GET /hang" => wait_for_close(stream),
        _ => respond(stream, "200 OK", "", b"done"),
    });
    let long_timeout = watchdog(&upstream, &[]);
    assert_eq!(
        long_timeout
            .request("GET", "/hang", &[("X-Timeout", "100ms")], b"")
            .status,
        504
    );
    assert_eq!(
        long_timeout
            .request("GET", "/", &[("X-Timeout", "5m")], b"")
            .status,
        200
    );

    let short_timeout = watchdog(&upstream, &[("exec_timeout", "100ms")]);
    assert_eq!(
        short_timeout
            .request("GET", "/hang", &[("X-Timeout", "5m")], b"")
            .status,
        504
    );
}

#[test]
fn truncated_request_gets_the_same_error_with_and_without_buffering() {
    for buffered in ["false", "true"] {
        let watchdog = watchdog(
            &Upstream::start(echo_request),
            &[("http_buffer_req_body", buffered)],
        );
        let mut stream = watchdog.connect();
        stream
            .write_all(b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nabc")
            .unwrap();
        stream.shutdown(std::net::Shutdown::Write).unwrap();

        let response = Response::read(&mut stream).unwrap();

        assert_eq!(response.status, 500);
        assert_eq!(
            response.text(),
            "the request body is incomplete: the request body was interrupted\n",
            "buffered: {buffered}"
        );
    }
}

#[test]
fn custom_status_is_logged_without_a_reason_phrase() {
    let upstream = Upstream::start(|_, stream| respond(stream, "299 Odd", "", b"ok"));
    let watchdog = watchdog(&upstream, &[]);

    assert_eq!(watchdog.get("/").status, 299);

    wait::until("the log line", || {
        watchdog.log().contains("GET / - 299 - ContentLength: 2B (")
    });
}

#[test]
fn response_is_truncated_on_timeout() {
    let upstream = Upstream::start(|_, stream| {
        _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nbegun");
        wait_for_close(stream);
    });
    let watchdog = watchdog(&upstream, &[("exec_timeout", SHORT_TIMEOUT)]);

    let response = watchdog.get("/");

    assert_eq!((response.status, response.text()), (200, "begun"));
}

#[test]
fn unreachable_or_disconnecting_function_returns_500() {
    let broken = Upstream::start(|_, stream| stream.shutdown(std::net::Shutdown::Both).unwrap());
    let unused_port = wait::free_port();
    for url in [broken.url, format!("http://127.0.0.1:{unused_port}")] {
        let variables = [
            ("mode", "http"),
            ("fprocess", "sleep 1000"),
            ("upstream_url", url.as_str()),
        ];
        let watchdog = Watchdog::start_unready(&variables);

        let response = watchdog.post(b"x");

        assert_eq!(response.status, 500);
        assert_eq!(response.header("x-openfaas-internal"), Some("of-watchdog"));
        assert!(response.header("x-duration-seconds").is_some());
    }
}

#[test]
fn event_stream_is_unbuffered_and_outlives_exec_timeout() {
    let (sender, receiver) = mpsc::channel();
    let receiver = Mutex::new(receiver);
    let upstream = Upstream::start(move |_, stream| {
        let head = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n";
        stream.write_all(head.as_bytes()).unwrap();
        for _ in 0..5 {
            stream.write_all(b"9\r\ndata: 1\n\n\r\n").unwrap();
            // Send no more events until the client has received the first.
            () = receiver.lock().recv().unwrap();
            thread::sleep(Duration::from_millis(700));
        }
        stream.write_all(b"0\r\n\r\n").unwrap();
    });
    let watchdog = watchdog(&upstream, &[("exec_timeout", SHORT_TIMEOUT)]);
    for accepted in ["text/event-stream", "application/x-ndjson"] {
        let mut stream = watchdog.connect();
        send(&mut stream, "GET", "/", &[("Accept", accepted)], b"");

        let mut reader = BufReader::new(stream.try_clone().unwrap());
        read_head(&mut reader).unwrap();
        let mut first = [0; 14];
        reader.read_exact(&mut first).unwrap();
        for _ in 0..5 {
            sender.send(()).unwrap();
        }
        let mut rest = String::new();
        reader.read_to_string(&mut rest).unwrap();

        assert_eq!(&first[3..], b"data: 1\n\n\r\n");
        assert_eq!(rest.matches("data: 1").count(), 4);
        assert!(rest.ends_with("0\r\n\r\n"));
    }
}

#[test]
fn websocket_is_tunnelled_and_counts_as_in_flight() {
    let upstream = Upstream::start(|request, stream| {
        assert_eq!(request.header("upgrade"), Some("websocket"));
        assert_eq!(
            request.header("connection").map(str::to_lowercase).as_deref(),
            Some("upgrade")
        );
        let head = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n";
        stream.write_all(head.as_bytes()).unwrap();
        let mut message = [0; 4];
        while stream.read_exact(&mut message).is_ok() {
            message.reverse();
            stream.write_all(&message).unwrap();
        }
    });
    let watchdog = watchdog(
        &upstream,
        &[("max_inflight", "1"), ("exec_timeout", SHORT_TIMEOUT)],
    );
    let mut stream = watchdog.connect();
    let head =
        "GET /chat HTTP/1.1\r\nHost: x\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let (status, headers) = read_head(&mut reader).unwrap();
    assert_eq!(status, 101);
    assert!(
        headers
            .iter()
            .any(|(name, value)| name.eq_ignore_ascii_case("upgrade") && value == "websocket")
    );

    for pause in [0, 3500] {
        thread::sleep(Duration::from_millis(pause));
        stream.write_all(b"ping").unwrap();
        let mut message = [0; 4];
        reader.read_exact(&mut message).unwrap();
        assert_eq!(&message, b"gnip");
    }

    assert_eq!(watchdog.post(b"x").status, 429);
    stream.shutdown(std::net::Shutdown::Both).unwrap();
    wait::until("the tunnel to close", || watchdog.get("/_/ready").status == 200);
}

#[test]
fn uncommon_kinds_of_request_are_proxied() {
    let watchdog = watchdog(&Upstream::start(echo_request), &[]);
    let upgrade = [("Connection", "Upgrade"), ("Upgrade", "websocket")];

    assert_eq!(
        watchdog.request("GET", "/a", &upgrade, b"").text(),
        "GET /a test "
    );
    assert_eq!(
        watchdog.request("OPTIONS", "*", &[], b"").text(),
        "OPTIONS * test "
    );
}

#[test]
fn readiness_probe_is_forwarded_to_the_configured_ready_path() {
    let upstream = Upstream::start(|request, stream| match request.target() {
        "GET /am-i" => respond(stream, "418 Teapot", "", b"not yet"),
        _ => respond(stream, "200 OK", "", b""),
    });
    let watchdog = watchdog(&upstream, &[("ready_path", "/am-i")]);

    let response = watchdog.get("/_/ready");

    assert_eq!((response.status, response.text()), (418, "not yet"));
}

#[test]
fn watchdog_exits_with_an_error_when_the_function_exits() {
    let folder = tempfile::TempDir::new().unwrap();
    let fprocess = Watchdog::script(&folder, BLOCKING_SCRIPT);
    let variables = [
        ("mode", "http"),
        ("fprocess", fprocess.as_str()),
        ("upstream_url", "http://127.0.0.1:9"),
    ];
    let mut watchdog = Watchdog::start_in(folder, &variables);

    watchdog.release();

    assert_eq!(watchdog.wait_for_exit().code(), Some(1));
    wait::until("the log line", || {
        watchdog
            .log()
            .contains("Forked function has terminated: exit status 0")
    });
}

#[test]
fn watchdog_exits_if_the_function_cannot_start() {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_fwatchdog"))
        .envs([
            ("mode", "http"),
            ("fprocess", "no-such-program"),
            ("upstream_url", "http://127.0.0.1:9"),
        ])
        .env("port", "0")
        .output()
        .unwrap();

    assert_eq!(output.status.code(), Some(1));
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains("no-such-program"), "{stderr}");
}

#[test]
fn function_output_is_logged_with_the_stream_name() {
    let folder = tempfile::TempDir::new().unwrap();
    let fprocess = Watchdog::script(&folder, "echo to the log >&2; exec sleep 1000");
    let upstream = Upstream::start(echo_request);
    let variables = [
        ("mode", "http"),
        ("fprocess", fprocess.as_str()),
        ("upstream_url", upstream.url.as_str()),
    ];
    let watchdog = Watchdog::start_in(folder, &variables);

    wait::until("the log line", || watchdog.log().contains("stderr: to the log\n"));
}

#[test]
fn function_is_killed_when_the_watchdog_exits() {
    let upstream = Upstream::start(echo_request);
    let mut watchdog = watchdog(&upstream, &[("bramble_exit_with_stdin", "true")]);
    let function = watchdog.children()[0].0;

    watchdog.close_stdin();

    assert_eq!(watchdog.wait_for_exit().code(), Some(0));
    wait::until("the function to be killed", || !is_running(function));
}

#[test]
fn headers_up_to_one_megabyte_are_proxied_both_ways() {
    let upstream = Upstream::start(|request, stream| {
        let lengths = request
            .head
            .lines()
            .filter_map(|line| line.strip_prefix("x-long-"));
        let length: usize = lengths.map(str::len).sum();
        let many = request
            .head
            .lines()
            .filter(|line| line.starts_with("x-many-"))
            .count();
        let response_headers: String = (0..500)
            .map(|index| format!("X-Own-{index}: {index}\r\n"))
            .collect();
        let response_headers = format!("{response_headers}X-Own-Long: {}\r\n", "y".repeat(700_000));
        respond(
            stream,
            "200 OK",
            &response_headers,
            format!("{length} {many}").as_bytes(),
        );
    });
    let watchdog = watchdog(&upstream, &[]);
    let long = "x".repeat(480_000);
    let names: Vec<_> = (0..900).map(|index| format!("X-Many-{index}")).collect();
    let mut headers: Vec<_> = names.iter().map(|name| (name.as_str(), "1")).collect();
    headers.extend([("X-Long-1", long.as_str()), ("X-Long-2", long.as_str())]);

    let response = watchdog.request("GET", "/", &headers, b"");

    assert_eq!(response.status, 200, "{}", response.text());
    // Each length includes the prefix "1: " or "2: ".
    assert_eq!(response.text(), format!("{} 900", 2 * (480_000 + 3)));
    assert_eq!(response.header("x-own-499"), Some("499"));
    assert_eq!(response.header("x-own-long").map(str::len), Some(700_000));
}

#[test]
fn headers_over_one_megabyte_return_431() {
    let watchdog = watchdog(&Upstream::start(echo_request), &[]);
    let mut stream = watchdog.connect();
    let long = "x".repeat(600_000);
    let head = format!("GET / HTTP/1.1\r\nHost: x\r\nX-Long-1: {long}\r\nX-Long-2: {long}\r\n\r\n");
    // Ignore write errors, because the watchdog may reject the request before reading all of it.
    _ = stream.write_all(head.as_bytes());

    assert_eq!(Response::read(&mut stream).unwrap().status, 431);
}
