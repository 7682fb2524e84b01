//! Tests that a client cannot keep a function running past `exec_timeout` by reading slowly or not at all.

use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use crate::support::{self, Response, SHORT_TIMEOUT, Upstream, Watchdog, read_rest, send};

/// Larger than all the buffers between the caller and the function.
const RESPONSE_SIZE: usize = 300_000_000;

/// Starts a watchdog with metrics enabled, and returns it with the metrics port.
fn start_with_metrics(variables: &[(&str, &str)]) -> (Watchdog, u16) {
    let port = wait::free_port();
    let text = port.to_string();
    let defaults = [("bramble_metrics_port", text.as_str())];
    (Watchdog::start(&[&defaults, variables].concat()), port)
}

fn request_counters(port: u16) -> String {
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
    let fprocess = format!("head -c {RESPONSE_SIZE} /dev/zero");
    let (watchdog, port) = start_with_metrics(&[("fprocess", &fprocess), ("exec_timeout", SHORT_TIMEOUT)]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/long", &[], b"");

    wait::until("the timeout to be logged", || {
        let log = watchdog.log();
        log.contains("exec_timeout (3s)") && log.contains("GET /long - 500 Internal Server Error - ")
    });
    wait::until("the function to be killed", || watchdog.children().is_empty());

    let received = read_rest(stream);
    assert!(
        received.starts_with(b"HTTP/1.1 200 OK\r\n"),
        "the status was sent first"
    );
    assert!(
        !received.ends_with(b"0\r\n\r\n"),
        "the response looks complete after {} bytes",
        received.len()
    );
    assert!(!watchdog.log().contains("200 OK"), "{}", watchdog.log());
    assert_eq!(
        request_counters(port),
        "http_requests_total{code=\"500\",method=\"get\"} 1"
    );
}

#[test]
fn timeout_kills_a_process_that_writes_continuously() {
    let (watchdog, port) = start_with_metrics(&[
        ("fprocess", "yes"),
        ("exec_timeout", "500ms"),
        ("write_timeout", "30s"),
    ]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");

    let received = read_rest(stream);

    wait::until("the timeout to be logged", || {
        watchdog.log().contains("exec_timeout (500ms)")
    });
    assert!(!received.ends_with(b"0\r\n\r\n"), "the response looks complete");
    assert_eq!(
        request_counters(port),
        "http_requests_total{code=\"500\",method=\"get\"} 1"
    );
}

#[test]
fn timed_out_response_has_no_terminating_chunk() {
    let folder = tempfile::TempDir::new().unwrap();
    let fprocess = Watchdog::script(&folder, "echo begun; sleep 1000");
    let watchdog = Watchdog::start_in(
        folder,
        &[("fprocess", &fprocess), ("exec_timeout", SHORT_TIMEOUT)],
    );
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");

    let received = String::from_utf8(read_rest(stream)).unwrap();

    assert!(received.ends_with("6\r\nbegun\n\r\n"), "{received}");
}

#[test]
fn proxied_response_times_out_even_if_the_client_does_not_read() {
    // Allocate the body in advance, so that the allocation does not count towards the timeout.
    let body = vec![b'x'; RESPONSE_SIZE];
    let upstream = Upstream::start(move |_, stream| support::respond(stream, "200 OK", "", &body));
    for (limit, headers) in [(SHORT_TIMEOUT, &[][..]), ("10m", &[("X-Timeout", SHORT_TIMEOUT)])] {
        let variables = [
            ("mode", "http"),
            ("fprocess", "sleep 1000"),
            ("upstream_url", upstream.url.as_str()),
            ("exec_timeout", limit),
        ];
        let (watchdog, port) = start_with_metrics(&variables);
        let mut stream = watchdog.connect();
        send(&mut stream, "GET", "/long", headers, b"");

        wait::until("the log line", || {
            watchdog.log().contains("GET /long - 504 Gateway Timeout - ")
        });

        let received = read_rest(stream);
        assert!(
            received.starts_with(b"HTTP/1.1 200 OK\r\n"),
            "the head was sent first"
        );
        assert!(received.len() < RESPONSE_SIZE, "{}", received.len());
        assert!(
            watchdog.log().contains("took longer than 3s"),
            "{}",
            watchdog.log()
        );
        assert_eq!(
            request_counters(port),
            "http_requests_total{code=\"504\",method=\"get\"} 1"
        );
    }
}

#[test]
fn write_timeout_is_logged_and_counted_as_500() {
    let fprocess = format!("head -c {RESPONSE_SIZE} /dev/zero");
    let variables = [
        ("fprocess", fprocess.as_str()),
        ("exec_timeout", "0"),
        ("write_timeout", "500ms"),
    ];
    let (watchdog, port) = start_with_metrics(&variables);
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
        request_counters(port),
        "http_requests_total{code=\"500\",method=\"get\"} 1"
    );
}

#[test]
fn slow_client_gets_the_full_response_if_no_timeout_expires() {
    let (watchdog, port) = start_with_metrics(&[("fprocess", "head -c 20000000 /dev/zero")]);
    let mut stream = watchdog.connect();
    send(&mut stream, "GET", "/", &[], b"");
    thread::sleep(Duration::from_millis(500));

    let response = Response::read(&mut stream).unwrap();

    assert_eq!((response.status, response.body.len()), (200, 20_000_000));
    wait::until("the call to be counted", || {
        request_counters(port) == "http_requests_total{code=\"200\",method=\"get\"} 1"
    });
}
