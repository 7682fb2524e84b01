//! Tests that a client cannot keep a function running past `exec_timeout` by reading slowly or not at all.

use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use crate::support::{self, AFTER_START, Response, Upstream, Watchdog, free_port, read_rest, send};

/// Larger than all the buffers between the caller and the function.
const LONG: usize = 300_000_000;

/// Starts a watchdog with metrics enabled, and returns it with the metrics port.
fn measured(variables: &[(&str, &str)]) -> (Watchdog, u16) {
    let port = free_port();
    let text = port.to_string();
    let own = [("bramble_metrics_port", text.as_str())];
    (Watchdog::start(&[&own, variables].concat()), port)
}

fn counted(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    send(&mut stream, "GET", "/metrics", &[], b"");
    let text = Response::read(&mut stream).unwrap().text().to_owned();
    let lines = text
        .lines()
        .filter(|line| line.starts_with("http_requests_total{"));
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn timeout_kills_the_process_even_if_the_client_does_not_read() {
    let endless = format!("head -c {LONG} /dev/zero");
    let (watchdog, port) = measured(&[("fprocess", &endless), ("exec_timeout", AFTER_START)]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/long", &[], b"");

    wait::until("the timeout to be logged", || {
        let log = watchdog.log();
        log.contains("exec_timeout (3s)") && log.contains("GET /long - 500 Internal Server Error - ")
    });
    wait::until("the function to be killed", || watchdog.children().is_empty());

    let came = read_rest(stream);
    assert!(
        came.starts_with(b"HTTP/1.1 200 OK\r\n"),
        "the status was sent first"
    );
    assert!(
        !came.ends_with(b"0\r\n\r\n"),
        "it looks complete, after {} bytes",
        came.len()
    );
    assert!(!watchdog.log().contains("200 OK"), "{}", watchdog.log());
    assert_eq!(
        counted(port),
        "http_requests_total{code=\"500\",method=\"get\"} 1"
    );
}

#[test]
fn timeout_kills_a_process_that_writes_continuously() {
    let (watchdog, port) = measured(&[
        ("fprocess", "yes"),
        ("exec_timeout", "500ms"),
        ("write_timeout", "30s"),
    ]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");

    let came = read_rest(stream);

    wait::until("the timeout to be logged", || {
        watchdog.log().contains("exec_timeout (500ms)")
    });
    assert!(!came.ends_with(b"0\r\n\r\n"), "it looks complete");
    assert_eq!(
        counted(port),
        "http_requests_total{code=\"500\",method=\"get\"} 1"
    );
}

#[test]
fn timed_out_response_has_no_terminating_chunk() {
    let folder = tempfile::TempDir::new().unwrap();
    let fprocess = Watchdog::script(&folder, "echo begun; sleep 1000");
    let watchdog = Watchdog::start_in(folder, &[("fprocess", &fprocess), ("exec_timeout", AFTER_START)]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");

    let came = String::from_utf8(read_rest(stream)).unwrap();

    assert!(came.ends_with("6\r\nbegun\n\r\n"), "{came}");
}

#[test]
fn proxied_response_times_out_even_if_the_client_does_not_read() {
    // Allocate the body first, so that this does not count towards the timeout.
    let long = vec![b'x'; LONG];
    let upstream = Upstream::start(move |_, stream| support::respond(stream, "200 OK", "", &long));
    for (limit, headers) in [(AFTER_START, &[][..]), ("10m", &[("X-Timeout", AFTER_START)])] {
        let own = [
            ("mode", "http"),
            ("fprocess", "sleep 1000"),
            ("upstream_url", upstream.url.as_str()),
            ("exec_timeout", limit),
        ];
        let (watchdog, port) = measured(&own);
        let mut stream = watchdog.connect();
        send(&mut stream, "GET", "/long", headers, b"");

        wait::until("the log line", || {
            watchdog.log().contains("GET /long - 504 Gateway Timeout - ")
        });

        let came = read_rest(stream);
        assert!(
            came.starts_with(b"HTTP/1.1 200 OK\r\n"),
            "the head was sent first"
        );
        assert!(came.len() < LONG, "{}", came.len());
        assert!(
            watchdog.log().contains("took longer than 3s"),
            "{}",
            watchdog.log()
        );
        assert_eq!(
            counted(port),
            "http_requests_total{code=\"504\",method=\"get\"} 1"
        );
    }
}

#[test]
fn write_timeout_is_logged_and_counted_as_500() {
    let endless = format!("head -c {LONG} /dev/zero");
    let own = [
        ("fprocess", endless.as_str()),
        ("exec_timeout", "0"),
        ("write_timeout", "500ms"),
    ];
    let (watchdog, port) = measured(&own);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");

    wait::until("the function to be killed", || {
        watchdog.log().contains("GET / - 500 ") && watchdog.children().is_empty()
    });

    assert!(
        watchdog
            .log()
            .contains("the response was not completed within write_timeout")
    );
    assert_eq!(
        counted(port),
        "http_requests_total{code=\"500\",method=\"get\"} 1"
    );
}

#[test]
fn a_slow_reader_within_the_limit_gets_everything() {
    let (watchdog, port) = measured(&[("fprocess", "head -c 20000000 /dev/zero")]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");
    thread::sleep(Duration::from_millis(500));

    let response = Response::read(&mut stream).unwrap();

    assert_eq!((response.status, response.body.len()), (200, 20_000_000));
    wait::until("the call to be counted", || {
        counted(port) == "http_requests_total{code=\"200\",method=\"get\"} 1"
    });
}
