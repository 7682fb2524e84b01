//! The response bodies that the modes produce.

use std::fs::File;

use bytes::Bytes;

use super::buffered::BufferedResponse;
use super::streaming::Output;
use super::upstream_body::UpstreamBody;
use crate::deadline::Limit;

/// The content of a response, as produced by a mode.
pub(crate) enum Content {
    /// A complete body in memory.
    Whole(Bytes),
    /// A complete body that is large enough to be sent in chunks.
    Buffered(BufferedResponse),
    /// An upstream body that is forwarded as it arrives.
    Streamed {
        body: UpstreamBody,
        limit: Option<Limit>,
    },
    /// A process's output, forwarded as it is written.
    Output(Box<Output>),
    /// The next `remaining` bytes of a file.
    File { file: File, remaining: u64 },
}

impl Content {
    pub(crate) fn empty() -> Self {
        Self::Whole(Bytes::new())
    }

    pub(crate) fn text(text: String) -> Self {
        Self::Whole(text.into())
    }

    /// Returns the time limit for content that is still being streamed.
    pub(crate) fn limit(&self) -> Option<Limit> {
        match self {
            Self::Streamed { limit, .. } => *limit,
            Self::Output(output) => output.limit(),
            Self::Whole(_) | Self::Buffered(_) | Self::File { .. } => None,
        }
    }
}
