//! Tests the metrics port of the real binary (docs/reference/openfaas.md, "The watchdog").

use std::net::{TcpListener, TcpStream};

use crate::support::{Response, Watchdog, send};

fn request(port: u16, method: &str, path: &str) -> Response {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    send(&mut stream, method, path, &[], b"");
    Response::read(&mut stream).unwrap()
}

/// Starts a watchdog with metrics enabled, and returns it with the metrics port.
fn start_with_metrics(variables: &[(&str, &str)]) -> (Watchdog, u16) {
    let port = wait::free_port();
    let defaults = [("bramble_metrics_port", port.to_string())];
    let defaults = defaults.each_ref().map(|(name, value)| (*name, value.as_str()));
    (Watchdog::start(&[&defaults, variables].concat()), port)
}

#[test]
fn requests_are_counted_by_status_code_and_method() {
    let (watchdog, port) = start_with_metrics(&[("fprocess", "sh -c exit${IFS}3"), ("mode", "serializing")]);
    watchdog.get("/");
    watchdog.get("/");
    watchdog.post(b"x");
    watchdog.get("/_/health");
    watchdog.get("/_/ready");

    let response = request(port, "GET", "/metrics");

    assert_eq!(response.status, 200);
    assert_eq!(
        response.header("content-type"),
        Some("text/plain; version=0.0.4; charset=utf-8")
    );
    let lines: Vec<_> = response.text().lines().collect();
    for line in [
        "# TYPE http_requests_total counter",
        "http_requests_total{code=\"500\",method=\"get\"} 2",
        "http_requests_total{code=\"500\",method=\"post\"} 1",
        "http_request_duration_seconds_bucket{code=\"500\",method=\"get\",le=\"10\"} 2",
        "http_request_duration_seconds_bucket{code=\"500\",method=\"get\",le=\"+Inf\"} 2",
        "http_request_duration_seconds_count{code=\"500\",method=\"post\"} 1",
        "http_requests_in_flight 0",
    ] {
        assert!(lines.contains(&line), "{line} in {lines:#?}");
    }
    assert!(
        !response.text().contains("code=\"200\""),
        "health checks should not be counted"
    );
}

#[test]
fn in_flight_and_rejected_requests_are_counted() {
    let variables = [
        ("fprocess", "sleep 1000"),
        ("max_inflight", "1"),
        ("exec_timeout", "0"),
    ];
    let (watchdog, port) = start_with_metrics(&variables);
    let mut stream = watchdog.connect();
    send(&mut stream, "POST", "/", &[], b"x");
    wait::until("the call to start", || watchdog.children().len() == 1);
    assert_eq!(watchdog.post(b"x").status, 429);

    let text = request(port, "GET", "/metrics").text().to_owned();

    assert!(text.contains("http_requests_in_flight 1\n"), "{text}");
    assert!(
        text.contains("http_requests_total{code=\"429\",method=\"post\"} 1\n"),
        "{text}"
    );
    assert!(
        !text.contains("code=\"200\""),
        "the call is still in flight: {text}"
    );
}

#[test]
fn failed_streaming_call_is_counted_under_the_status_already_sent() {
    let (watchdog, port) = start_with_metrics(&[("fprocess", "false")]);

    assert_eq!(watchdog.get("/").status, 200);

    assert!(
        request(port, "GET", "/metrics")
            .text()
            .contains("http_requests_total{code=\"200\",method=\"get\"} 1\n")
    );
}

#[test]
fn readiness_probes_are_not_counted_as_requests() {
    let (watchdog, port) = start_with_metrics(&[("fprocess", "true"), ("ready_path", "/ready")]);

    assert_eq!(watchdog.get("/_/ready").status, 200);

    assert!(!request(port, "GET", "/metrics").text().contains("code="));
}

#[test]
fn metrics_and_function_are_served_on_separate_ports() {
    let (watchdog, port) = start_with_metrics(&[("fprocess", "echo the function")]);

    assert_eq!(request(port, "GET", "/").status, 404);
    assert_eq!(request(port, "GET", "/_/health").status, 404);
    assert_eq!(request(port, "POST", "/metrics").status, 405);
    assert_eq!(watchdog.get("/metrics").text(), "the function\n");
}

#[test]
fn metrics_port_conflict_is_logged_but_not_fatal() {
    let taken = TcpListener::bind("[::]:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let text = port.to_string();

    let watchdog = Watchdog::start(&[("fprocess", "cat"), ("bramble_metrics_port", &text)]);

    assert_eq!(watchdog.post(b"served").text(), "served");
    assert!(
        watchdog
            .log()
            .contains(&format!("Cannot serve metrics on port {port}: ")),
        "{}",
        watchdog.log()
    );
}

#[test]
fn metrics_are_served_during_shutdown() {
    let (watchdog, port) = start_with_metrics(&[("fprocess", "cat"), ("healthcheck_interval", "5s")]);

    watchdog.signal(rustix::process::Signal::TERM);
    wait::until("the lock file to be removed", || !watchdog.lock_file().exists());

    assert_eq!(request(port, "GET", "/metrics").status, 200);
}
