//! Tests http mode with a function that closes a pooled connection just as it is reused. The function is a server in
//! this process, and the watchdog only forks `sleep`.

use std::collections::HashSet;
use std::io::Write;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::support::{Upstream, Watchdog, respond};

/// Counts the requests that the function has received.
#[derive(Default)]
struct Asked {
    in_all: AtomicUsize,
    /// Requests that arrived on a reused connection.
    again: AtomicUsize,
}

impl Asked {
    fn figures(&self) -> (usize, usize) {
        (
            self.in_all.load(Ordering::SeqCst),
            self.again.load(Ordering::SeqCst),
        )
    }
}

/// Starts a function that responds only to the first request on each connection. For later requests, and for `/never`,
/// it sends `final_bytes` and closes the connection.
fn tired(last_words: &'static [u8]) -> (Watchdog, Arc<Asked>) {
    let asked = Arc::new(Asked::default());
    let counted = asked.clone();
    let known = Mutex::new(HashSet::new());
    let upstream = Upstream::start(move |request, stream| {
        counted.in_all.fetch_add(1, Ordering::SeqCst);
        let is_first = known.lock().insert(stream.peer_addr().unwrap());
        if !is_first {
            counted.again.fetch_add(1, Ordering::SeqCst);
        }
        if is_first && !request.target().ends_with("/never") {
            respond(stream, "200 OK", "", b"");
            return;
        }
        _ = stream.write_all(last_words);
        stream.shutdown(Shutdown::Both).unwrap();
    });
    let own = [
        ("mode", "http"),
        ("fprocess", "sleep 1000"),
        ("upstream_url", upstream.url.as_str()),
    ];
    (Watchdog::start(&own), asked)
}

#[test]
fn safe_request_is_retried_after_a_stale_connection() {
    for method in ["GET", "HEAD", "OPTIONS", "TRACE"] {
        let (watchdog, asked) = tired(b"");
        let mut sent = 0;
        while asked.figures().1 < 2 {
            // Connections are not reused after HEAD, so another request has to open one.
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

        assert_eq!(asked.figures().0, sent + 2, "{method}");
    }
}

#[test]
fn no_retry_for_unsafe_method_request_body_or_partial_response() {
    for (method, body, last_words) in [
        ("POST", &b""[..], &b""[..]),
        ("POST", b"x", b""),
        ("PUT", b"", b""),
        ("DELETE", b"", b""),
        ("PATCH", b"", b""),
        ("GET", b"x", b""),
        // The function has already started to respond.
        ("GET", b"", b"HTTP/1.1 2"),
    ] {
        let (watchdog, asked) = tired(last_words);
        let mut sent = 0;
        while asked.figures().1 < 2 {
            let before = asked.figures().1;
            let status = watchdog.request(method, "/", &[], body).status;
            sent += 1;
            let expected = if asked.figures().1 > before { 500 } else { 200 };
            assert_eq!(status, expected, "{method}");
        }

        assert_eq!(asked.figures().0, sent, "{method}");
    }
}

#[test]
fn a_function_that_never_responds_is_tried_at_most_twice() {
    let (watchdog, asked) = tired(b"");
    while asked.figures().1 == 0 {
        assert_eq!(watchdog.get("/").status, 200);
        let before = asked.figures();
        assert_eq!(watchdog.get("/never").status, 500);
        let (in_all, again) = asked.figures();
        assert_eq!(in_all - before.0, 1 + again - before.1);
    }
}
