//! The limits of the fast path. The server enforces them, and the client tells whether a request keeps to them.

/// The maximum size of a fast-path request, including its body.
pub(crate) const MAX_REQUEST_BYTES: usize = 16 << 10;

/// The maximum number of headers in a fast-path request.
pub(crate) const MAX_HEADERS: usize = 64;
