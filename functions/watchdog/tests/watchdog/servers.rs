//! Tests that the watchdog behaves the same whether `http1` or hyper serves the connection.

use std::fs;
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Instant;

use rustix::process::Signal;
use tempfile::TempDir;

use crate::support::{BLOCKING_SCRIPT, Response, Upstream, Watchdog, read_head, respond, send};

/// Two ways to connect to the watchdog. The first connection is served by `http1`, and the second by hyper.
const CONNECTORS: [fn(&Watchdog) -> TcpStream; 2] = [Watchdog::connect, connect_to_hyper];

/// Opens a connection and sends a request that `http1` does not support, so that hyper takes over the connection.
fn connect_to_hyper(watchdog: &Watchdog) -> TcpStream {
    let mut stream = watchdog.connect();
    let request = "POST /_/health HTTP/1.1\r\nHost: x\r\nExpect: nothing\r\n\r\n";
    stream.write_all(request.as_bytes()).unwrap();
    assert_eq!(read_head(&mut BufReader::new(&stream)).unwrap().0, 405);
    stream
}

/// Reads a response's status, sorted headers and body, with the date and duration blanked.
fn read_normalised(stream: TcpStream) -> (u16, Vec<(String, String)>, String) {
    let mut reader = BufReader::new(stream);
    let (status, mut headers) = read_head(&mut reader).unwrap();
    for (name, value) in &mut headers {
        if name == "date" || name == "x-duration-seconds" {
            value.clear();
        }
    }
    headers.sort();
    let mut body = String::new();
    reader.read_to_string(&mut body).unwrap();
    (status, headers, body)
}

#[test]
fn both_http_servers_give_the_same_responses_and_logs() {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("index.html"), "page").unwrap();
    let upstream = Upstream::start(|request, stream| match request.target() {
        "DELETE /" => respond(stream, "204 No Content", "", b""),
        "HEAD /" => _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n"),
        _ => respond(
            stream,
            "200 Fine",
            "X-A: 1\r\nX-A: 2\r\n",
            request.head.as_bytes(),
        ),
    });
    let requests = [
        ("GET", "/", ""),
        ("HEAD", "/", ""),
        ("DELETE", "/", ""),
        ("POST", "/a%20b?c", "body"),
    ];
    for mode in ["streaming", "serializing", "http", "static"] {
        let watchdog = Watchdog::start(&[
            ("mode", mode),
            ("fprocess", if mode == "http" { "sleep 1000" } else { "cat" }),
            ("upstream_url", &upstream.url),
            ("static_path", folder.path().to_str().unwrap()),
        ]);
        for (method, target, body) in requests {
            let [from_http1, from_hyper] = CONNECTORS.map(|connect| {
                let mut stream = connect(&watchdog);
                send(&mut stream, method, target, &[], body.as_bytes());
                read_normalised(stream)
            });
            assert_eq!(from_http1, from_hyper, "{mode}: {method}");
        }

        let logged = || -> Vec<String> {
            let log = watchdog.log();
            let lines = log.lines().filter(|line| line.contains("ContentLength"));
            let undated = lines.map(|line| &line["2026/07/02 10:31:07 ".len()..]);
            undated
                .map(|line| line.split_once(" (").unwrap().0.to_owned())
                .collect()
        };
        wait::until("all log lines", || logged().len() == 2 * requests.len());
        for pair in logged().chunks(2) {
            assert_eq!(pair[0], pair[1], "{mode}");
        }
    }
}

#[test]
fn incomplete_headers_close_the_connection_after_read_timeout() {
    let watchdog = Watchdog::start(&[("fprocess", "cat"), ("read_timeout", "500ms")]);
    for connect in CONNECTORS {
        for sent in ["", "GET / HTTP/1.1\r\nHo"] {
            let started = Instant::now();
            let mut stream = connect(&watchdog);
            stream.write_all(sent.as_bytes()).unwrap();

            assert_eq!(stream.read(&mut [0]).unwrap(), 0);
            let elapsed = started.elapsed();
            assert!(elapsed.as_millis() >= 500, "{elapsed:?}");
        }
    }
}

#[test]
fn write_timeout_message_precedes_the_request_line_in_the_log() {
    for connect in CONNECTORS {
        let watchdog = Watchdog::start(&[
            ("mode", "serializing"),
            ("fprocess", "sleep 1000"),
            ("write_timeout", "300ms"),
        ]);
        let mut stream = connect(&watchdog);
        send(&mut stream, "GET", "/", &[], b"");

        assert!(Response::read(&mut stream).is_none());
        wait::until("the log line", || {
            let log = watchdog.log();
            let parts =
                log.split_once("Connection closed: the response was not completed within write_timeout");
            parts.is_some_and(|(_, after)| after.contains("GET / - 500 "))
        });
    }
}

#[test]
fn client_disconnect_kills_the_function() {
    let watchdog = Watchdog::start(&[("fprocess", "sleep 1000"), ("exec_timeout", "0")]);
    for connect in CONNECTORS {
        let mut stream = connect(&watchdog);
        send(&mut stream, "GET", "/", &[], b"");
        wait::until("the call to start", || watchdog.children().len() == 1);

        drop(stream);

        wait::until("the function to be killed", || watchdog.children().is_empty());
    }
}

#[test]
fn shutdown_closes_idle_connections_and_finishes_started_requests() {
    for connect in CONNECTORS {
        let mut watchdog = Watchdog::for_script(
            BLOCKING_SCRIPT,
            &[("mode", "serializing"), ("healthcheck_interval", "0")],
        );
        let [mut idle, mut complete, mut partial] = [(); 3].map(|()| connect(&watchdog));
        let head = "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n";
        complete.write_all(format!("{head}ab").as_bytes()).unwrap();
        partial.write_all(format!("{head}a").as_bytes()).unwrap();
        wait::until("both calls to start", || watchdog.children().len() == 2);

        watchdog.signal(Signal::TERM);

        assert_eq!(idle.read(&mut [0]).unwrap(), 0);
        partial.write_all(b"b").unwrap();
        watchdog.release();
        for mut stream in [complete, partial] {
            let response = Response::read(&mut stream).unwrap();
            assert_eq!(
                (response.status, response.header("connection")),
                (200, Some("close"))
            );
        }
        assert!(watchdog.wait_for_exit().success());
        assert_eq!(watchdog.log().matches("POST / - 200 OK").count(), 2);
    }
}

#[test]
fn pipelined_requests_stay_in_order_across_handover_to_hyper() {
    let folder = TempDir::new().unwrap();
    let watchdog = Watchdog::start(&[
        ("mode", "static"),
        ("static_path", folder.path().to_str().unwrap()),
    ]);
    let mut requests: Vec<_> = (0..200)
        .map(|index| format!("GET /{index} HTTP/1.1\r\nHost: x\r\n\r\n"))
        .collect();
    requests[150] = "GET /150 HTTP/1.1\r\nHost: x\r\nExpect: nothing\r\n\r\n".to_owned();
    requests.push("GET /200 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".to_owned());
    let mut stream = watchdog.connect();
    let mut writer = stream.try_clone().unwrap();
    thread::spawn(move || writer.write_all(requests.concat().as_bytes()));

    let mut responses = String::new();
    stream.read_to_string(&mut responses).unwrap();

    assert_eq!(responses.matches("HTTP/1.1 404 ").count(), 201);
    wait::until("all log lines", || watchdog.log().contains("GET /200 "));
    let log = watchdog.log();
    let paths = log.split(" GET /").skip(1);
    let numbers = paths.map(|rest| rest.split_once(' ').unwrap().0.parse::<u32>().unwrap());
    assert!(numbers.eq(0..=200), "{log}");
}
