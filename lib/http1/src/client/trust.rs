//! Tracks whether a server can be trusted to send exactly one response per request.
//!
//! HTTP/1.1 matches responses to requests only by their order. If a server sends more than it declared, the next caller
//! on that connection would receive the surplus as its response (docs/internals/decisions/0032-the-invocation-path.md).

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use memchr::memmem;

use crate::{Headers, Name};

/// The known behaviour of one server, shared by all connections to it.
#[derive(Debug, Default)]
pub struct Trust {
    is_node: bool,
    /// Whether any response lacked [`crate::name::FRAMED`].
    is_foreign: AtomicBool,
    has_sent_surplus: AtomicBool,
}

impl Trust {
    /// Creates the trust state for another node's gateway. A gateway is always trusted, because it writes the framing
    /// of every response itself.
    pub fn node() -> Self {
        Self {
            is_node: true,
            ..Self::default()
        }
    }

    /// Whether Bramble's own code wrote the framing of every response so far. Connections to such a server need no
    /// precautions against extra bytes.
    pub fn is_fully_trusted(&self) -> bool {
        !self.is_foreign.load(Relaxed)
    }

    /// Whether the server has ever sent extra bytes after a response. If so, no connection to that server is reused.
    pub(super) fn is_lost(&self) -> bool {
        self.has_sent_surplus.load(Relaxed)
    }

    pub(super) fn record_foreign_response(&self) {
        // Check before writing, to avoid contention on the flag.
        if !self.is_node && self.is_fully_trusted() {
            self.is_foreign.store(true, Relaxed);
        }
    }

    pub(super) fn record_surplus(&self) {
        // On a connection between nodes, unexpected bytes are TLS alerts.
        self.has_sent_surplus.store(!self.is_node, Relaxed);
    }
}

/// Returns whether a response comes from Python's `http.server`. Unlike other servers, that server neither skips an
/// unread request body nor closes the connection. It parses the body as the next request, so the next caller receives
/// an error that quotes the body.
pub(super) fn leaves_bodies_unread(response: &Headers) -> bool {
    const SERVER: Name = Name::new("server");
    let server = response.get(SERVER).unwrap_or_default();
    server.starts_with(b"BaseHTTP/") || server.starts_with(b"SimpleHTTP/")
}

/// Detects possible request smuggling by searching a streamed request for the string `HTTP`.
///
/// This is a heuristic. A forged HTTP message must contain that string, unless the function decodes its input. The
/// forged message could be read as a second request, if the server leaves the body unread, or as a second response, if
/// the server echoes its input with the wrong length.
#[derive(Debug, Default)]
pub(super) struct ForgeryScan {
    last_bytes: [u8; 3],
    pub(super) has_match: bool,
}

impl ForgeryScan {
    pub(super) fn feed(&mut self, chunk: &[u8]) {
        const NEEDLE: &[u8; 4] = b"HTTP";
        let (start, rest) = chunk.split_at(chunk.len().min(3));
        for byte in start {
            let [first, second, third] = self.last_bytes;
            self.has_match |= [first, second, third, *byte] == *NEEDLE;
            self.last_bytes = [second, third, *byte];
        }
        if !rest.is_empty() && !self.has_match {
            self.has_match = memmem::find(chunk, NEEDLE).is_some();
            self.last_bytes = chunk.last_chunk().copied().unwrap_or_default();
        }
    }
}
