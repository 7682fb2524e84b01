//! The limits that both ends of a connection between nodes use.

use std::time::Duration;

/// How long requests in progress may continue after shutdown starts.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// The size limit for headers, which is the OpenFaaS limit plus room for the headers that gateways add.
pub(crate) const MAX_HEADER_LIST_BYTES: u32 = (1 << 20) + (16 << 10);

/// The flow-control window of one stream. It is enough to saturate a gigabit link with a 4 ms round trip.
pub(crate) const STREAM_WINDOW: u32 = 512 << 10;

/// The flow-control window of one connection, across all streams. It bounds the memory that a peer can fill, and is
/// large enough that 32 stalled streams do not block the others.
pub(crate) const CONNECTION_WINDOW: u32 = 16 << 20;

/// The maximum HTTP/2 frame size. Each frame costs one write at either end.
pub(crate) const MAX_FRAME_BYTES: u32 = 64 << 10;

/// How many bytes a stream buffers before the sender must wait.
pub(crate) const SEND_BUFFER: usize = 128 << 10;
