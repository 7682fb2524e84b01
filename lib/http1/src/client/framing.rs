//! Decodes body framing from buffered bytes, without I/O.

use bytes::{Buf as _, Bytes, BytesMut};
use httparse::Status;

use super::Error;

/// The size limit for a chunk-size line, and for all trailers together.
const MAX_LINE_BYTES: usize = 16 << 10;

/// The state of the body decoder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// A fixed-length body with this many bytes left.
    Length(u64),
    /// The body continues until the connection closes.
    UntilClosed,
    /// A chunk-size line comes next.
    ChunkSize,
    /// This many bytes of chunk data come next, followed by a line ending.
    Chunk(u64),
    /// The trailers and a final empty line come next. The trailers are discarded. Holds the number of trailer bytes
    /// read so far.
    Trailers(usize),
}

/// The next step in reading a body.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Data(Bytes),
    End,
    /// More input is needed.
    NeedMore,
}

impl Framing {
    /// Decodes and consumes the next part of the body from `buffer`.
    pub(crate) fn step(&mut self, buffer: &mut BytesMut) -> Result<Step, Error> {
        self.skip_to_data(buffer)?;
        let chunk = match self {
            Self::Length(0) => return Ok(Step::End),
            Self::ChunkSize | Self::Chunk(0) | Self::Trailers(_) => return Ok(Step::NeedMore),
            _ if buffer.is_empty() => return Ok(Step::NeedMore),
            Self::UntilClosed => buffer.split(),
            Self::Length(left) | Self::Chunk(left) => {
                let bytes = usize::try_from(*left).map_or(buffer.len(), |left| left.min(buffer.len()));
                *left -= bytes as u64;
                buffer.split_to(bytes)
            }
        };
        // Look ahead, so that the last chunk can be sent together with the end of the body. An error can be ignored
        // here, because the next step reports it again.
        _ = self.skip_to_data(buffer);
        Ok(Step::Data(chunk.freeze()))
    }

    /// Consumes the complete framing lines before the next chunk's data.
    fn skip_to_data(&mut self, buffer: &mut BytesMut) -> Result<(), Error> {
        while matches!(self, Self::ChunkSize | Self::Chunk(0) | Self::Trailers(_)) {
            let mut line = buffer.iter().take(MAX_LINE_BYTES);
            let Some(end) = line.position(|byte| *byte == b'\n') else {
                return if buffer.len() < MAX_LINE_BYTES {
                    Ok(())
                } else {
                    Err(Error::Invalid("an overlong line between chunks"))
                };
            };
            *self = match (*self, &buffer[..=end]) {
                (Self::Trailers(_), b"\r\n") => Self::Length(0),
                (Self::Trailers(_), line) if !is_field(line) => {
                    return Err(Error::Invalid("an invalid trailer"));
                }
                (Self::Trailers(bytes), _) if bytes < MAX_LINE_BYTES => Self::Trailers(bytes + end + 1),
                (Self::Trailers(_), _) => return Err(Error::Invalid("too many trailers")),
                (Self::Chunk(_), b"\r\n") => Self::ChunkSize,
                (Self::Chunk(_), _) => {
                    return Err(Error::Invalid("a chunk that is longer than its declared size"));
                }
                (_, line) => match httparse::parse_chunk_size(line) {
                    Ok(Status::Complete((_, 0))) if line[0] == b'0' => Self::Trailers(0),
                    Ok(Status::Complete((_, size @ 1..))) => Self::Chunk(size),
                    _ => return Err(Error::Invalid("a chunk without a size")),
                },
            };
            buffer.advance(end + 1);
        }
        Ok(())
    }
}

/// Whether `line` is one header field, with its line ending.
fn is_field(line: &[u8]) -> bool {
    line.ends_with(b"\r\n")
        && httparse::parse_headers(line, &mut [httparse::EMPTY_HEADER]) == Ok(Status::Partial)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_header_fields_may_follow_the_last_chunk() {
        let after_last_chunk =
            |rest: &str| Framing::ChunkSize.step(&mut format!("0\r\n{rest}\r\n").as_str().into());
        for trailers in ["", "a: b\r\nc:\r\n"] {
            assert_eq!(after_last_chunk(trailers).unwrap(), Step::End);
        }
        for other in ["2\r\nhi\r\n0\r\n", "HTTP/1.1 200 OK\r\n", "a: b\rc\r\n", "\n"] {
            assert!(after_last_chunk(other).is_err(), "{other:?}");
        }
    }
}
