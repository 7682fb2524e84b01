//! The two-way stream between a client and a process on any node.
//!
//! A request that asks to upgrade to [`PROTOCOL`] becomes a sequence of frames in each direction. A frame is one byte for
//! its [`Kind`], four bytes for the big-endian length of its payload, and the payload. The last frame from the process is
//! [`Kind::Exit`], so a stream that ends without one was interrupted. A client hangs up by closing the connection.

use std::io;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, Reason};

/// The value of the `Upgrade` header.
pub const PROTOCOL: &str = "bramble-stream";

/// The content type used to send the process's frames in a normal HTTP response, when the client did not request a
/// protocol upgrade.
pub const CONTENT_TYPE: &str = "application/vnd.bramble.stream";

/// The size of a frame without its payload.
pub const HEADER_BYTES: usize = 5;

/// The size limit for a payload.
pub const MAX_PAYLOAD: usize = 256 << 10;

/// The meaning of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Bytes for standard input.
    Input = 0,
    /// Bytes from standard output, or from the terminal.
    Output = 1,
    /// Bytes from standard error.
    Errors = 2,
    /// The end of standard input.
    InputEnd = 3,
    /// The terminal's new [`TerminalSize`], as JSON.
    Resize = 4,
    /// An [`Exit`], as JSON.
    Exit = 5,
    /// Keeps an idle connection open. Unknown frame kinds from later versions are also treated as heartbeats.
    Heartbeat = 6,
    /// An event from a [console run](crate::runs), such as a picture or a GPIO pin's state, as JSON.
    Event = 7,
    /// The sequence number of a console run's next output frame, as decimal text.
    Position = 8,
    /// A control message between a node and the watchdog of a console run. Clients never use this kind.
    Control = 9,
}

impl Kind {
    /// Returns the header for a payload of at most [`MAX_PAYLOAD`] bytes.
    pub fn header(self, length: usize) -> [u8; HEADER_BYTES] {
        let [a, b, c, d] = u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes();
        [self as u8, a, b, c, d]
    }

    /// Returns the kind and the length of the payload.
    ///
    /// # Errors
    /// The payload is larger than [`MAX_PAYLOAD`].
    pub fn parse([kind, length @ ..]: [u8; HEADER_BYTES]) -> io::Result<(Self, usize)> {
        let kind = match kind {
            0 => Self::Input,
            1 => Self::Output,
            2 => Self::Errors,
            3 => Self::InputEnd,
            4 => Self::Resize,
            5 => Self::Exit,
            7 => Self::Event,
            8 => Self::Position,
            9 => Self::Control,
            _ => Self::Heartbeat,
        };
        match usize::try_from(u32::from_be_bytes(length)) {
            Ok(length) if length <= MAX_PAYLOAD => Ok((kind, length)),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// The size of a terminal, in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TerminalSize {
    /// The terminal's height.
    pub rows: u16,
    /// The terminal's width.
    pub columns: u16,
}

/// The result of a process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The exit code.
    pub code: u16,
    /// Why the process could not run to completion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Reason>,
}

impl Exit {
    /// Returns the result of a process that failed for a known reason.
    pub fn failed(code: u16, error: Message) -> Self {
        let error = Some(error.into());
        Self { code, error }
    }
}
