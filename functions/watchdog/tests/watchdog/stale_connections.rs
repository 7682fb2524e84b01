//! Tests http mode with a function that closes a pooled connection just as the watchdog reuses it. A server inside the
//! test process acts as the function, so the watchdog just starts `sleep` as a placeholder.

use std::collections::HashSet;
use std::io::Write;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::support::{Upstream, Watchdog, respond};

/// Counts the requests that the function has received.
#[derive(Default)]
struct RequestCounts {
    total: AtomicUsize,
    /// Requests that arrived on a reused connection.
    reused: AtomicUsize,
}

impl RequestCounts {
    fn snapshot(&self) -> (usize, usize) {
        (
            self.total.load(Ordering::SeqCst),
            self.reused.load(Ordering::SeqCst),
        )
    }
}

/// Starts a function that responds only to the first request on each connection. For later requests, and for `/never`,
/// it sends `final_bytes` and closes the connection.
fn start_closing_function(final_bytes: &'static [u8]) -> (Watchdog, Arc<RequestCounts>) {
    let counts = Arc::new(RequestCounts::default());
    let server_counts = counts.clone();
    let seen_peers = Mutex::new(HashSet::new());
    let upstream = Upstream::start(move |request, stream| {
        server_counts.total.fetch_add(1, Ordering::SeqCst);
        let is_first = seen_peers.lock().insert(stream.peer_addr().unwrap());
        if !is_first {
            server_counts.reused.fetch_add(1, Ordering::SeqCst);
        }
        if is_first && !request.target().ends_with("/never") {
            respond(stream, "200 OK", "", b"");
            return;
        }
        _ = stream.write_all(final_bytes);
        stream.shutdown(Shutdown::Both).unwrap();
    });
    let variables = [
        ("mode", "http"),
        ("fprocess", "sleep 1000"),
        ("upstream_url", upstream.url.as_str()),
    ];
    (Watchdog::start(&variables), counts)
}

#[test]
fn request_with_a_safe_method_is_retried_if_the_connection_is_stale() {
    for method in ["GET", "HEAD", "OPTIONS", "TRACE"] {
        let (watchdog, counts) = start_closing_function(b"");
        let mut sent = 0;
        while counts.snapshot().1 < 2 {
            // Connections are not reused after a HEAD request, so send a GET first to put a connection in the pool.
            if method == "HEAD" {
                watchdog.get("/");
                sent += 1;
            }
            assert_eq!(
                watchdog.request(method, "/", &[("X-A", "1")], b"").status,
                200,
                "{method}"
            );
            sent += 1;
        }

        assert_eq!(counts.snapshot().0, sent + 2, "{method}");
    }
}

#[test]
fn request_is_not_retried_if_repeating_it_is_unsafe() {
    for (method, body, final_bytes) in [
        ("POST", &b""[..], &b""[..]),
        ("POST", b"x", b""),
        ("PUT", b"", b""),
        ("DELETE", b"", b""),
        ("PATCH", b"", b""),
        ("GET", b"x", b""),
        // The function has already started to respond.
        ("GET", b"", b"HTTP/1.1 2"),
    ] {
        let (watchdog, counts) = start_closing_function(final_bytes);
        let mut sent = 0;
        while counts.snapshot().1 < 2 {
            let before = counts.snapshot().1;
            let status = watchdog.request(method, "/", &[], body).status;
            sent += 1;
            let expected = if counts.snapshot().1 > before { 500 } else { 200 };
            assert_eq!(status, expected, "{method}");
        }

        assert_eq!(counts.snapshot().0, sent, "{method}");
    }
}

#[test]
fn request_that_gets_no_response_is_retried_at_most_once() {
    let (watchdog, counts) = start_closing_function(b"");
    while counts.snapshot().1 == 0 {
        assert_eq!(watchdog.get("/").status, 200);
        let before = counts.snapshot();
        assert_eq!(watchdog.get("/never").status, 500);
        let (total, reused) = counts.snapshot();
        assert_eq!(total - before.0, 1 + reused - before.1);
    }
}
