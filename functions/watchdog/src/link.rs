//! The frames of `api::streams`, and the connection over which a console's supervisor exchanges them with the node.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;

use parking_lot::Mutex;

pub(crate) const INPUT: u8 = 0;
pub(crate) const OUTPUT: u8 = 1;
pub(crate) const ERRORS: u8 = 2;
pub(crate) const INPUT_END: u8 = 3;
pub(crate) const EVENT: u8 = 7;
/// A control frame, which holds a command, a space and an argument. `agent::runs::session` lists the commands.
pub(crate) const CONTROL: u8 = 9;

pub(crate) const MAX_PAYLOAD: u32 = 256 << 10;

/// Appends a frame to `output`. Its payload consists of `parts`.
fn encode(output: &mut Vec<u8>, kind: u8, parts: &[&[u8]]) -> io::Result<()> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    output.push(kind);
    output.extend(u32::try_from(length).map_err(io::Error::other)?.to_be_bytes());
    parts.iter().for_each(|part| output.extend_from_slice(part));
    Ok(())
}

/// Appends a control frame to `output`.
pub(crate) fn encode_control(output: &mut Vec<u8>, command: &str, argument: &[u8]) -> io::Result<()> {
    encode(output, CONTROL, &[command.as_bytes(), b" ", argument])
}

pub(crate) struct Link {
    stream: UnixStream,
    sending: Mutex<()>,
}

impl Link {
    pub(crate) fn new(stream: UnixStream) -> Self {
        let sending = Mutex::default();
        Self { stream, sending }
    }

    pub(crate) fn receive(&self) -> io::Result<(u8, Vec<u8>)> {
        let mut header = [0; 5];
        (&self.stream).read_exact(&mut header)?;
        let [kind, length @ ..] = header;
        let length = u32::from_be_bytes(length);
        if length > MAX_PAYLOAD {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut payload = vec![0; length as usize];
        (&self.stream).read_exact(&mut payload)?;
        Ok((kind, payload))
    }

    pub(crate) fn send(&self, kind: u8, payload: &[u8]) -> io::Result<()> {
        let mut frame = Vec::new();
        encode(&mut frame, kind, &[payload])?;
        let _sending = self.sending.lock();
        (&self.stream).write_all(&frame)
    }

    pub(crate) fn control(&self, command: &str, argument: impl AsRef<[u8]>) -> io::Result<()> {
        self.send(CONTROL, &[command.as_bytes(), b" ", argument.as_ref()].concat())
    }
}
