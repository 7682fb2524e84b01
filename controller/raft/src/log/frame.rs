//! Frames have the form `[length u32][crc32 u32][payload]`, little-endian. The checksum covers the length and the payload.
//!
//! The log writes one frame per batch, and starts a frame only when all earlier ones are durable. Unwritten parts of its files
//! are zeros. A power cut can therefore corrupt only the last frame: a bad frame followed by a good one is damage, and a bad last
//! frame is a torn write.
//!
//! Reading is pure. It takes bytes and returns offsets.

use std::{
    io::{self, BufWriter, Write},
    iter,
};

use api::encoding::versioned::{self, Versioned};

use super::disk::DiskFile;
use crate::types::Envelope;

/// The size of a frame's length and checksum fields.
pub(crate) const HEADER_BYTES: usize = 8;

/// Every payload starts with these bytes (the envelope of `api::encoding::versioned`), so a scan can skip most offsets
/// without computing a checksum.
const PAYLOAD_PREFIX: &[u8] = b"{\"v\":";

/// Size of the buffer for a frame that is written straight to a file.
const WRITE_BYTES: usize = 128 << 10;

/// Encodes `value` with its format version, and wraps it in a frame.
///
/// # Panics
/// If the encoded value is 4 GiB or larger.
pub(crate) fn encode<T: Versioned>(value: &T) -> Vec<u8> {
    let payload = versioned::encode(value);
    let length = u32::try_from(payload.len())
        .expect("commands and states are far below 4 GiB")
        .to_le_bytes();
    let mut frame = Vec::with_capacity(HEADER_BYTES + payload.len());
    frame.extend_from_slice(&length);
    frame.extend_from_slice(&checksum(length, &payload).to_le_bytes());
    frame.extend_from_slice(&payload);
    frame
}

/// Streams the frame that [`encode`] would return into `file` at `offset`, without holding the whole frame in memory.
/// Returns the frame's end offset.
pub(crate) fn write<T: Versioned>(file: &mut dyn DiskFile, offset: u64, value: &T) -> io::Result<u64> {
    let start = offset + HEADER_BYTES as u64;
    let payload = Payload {
        file,
        end: start,
        sum: crc32fast::Hasher::new(),
    };
    let mut payload = BufWriter::with_capacity(WRITE_BYTES, payload);
    serde_json::to_writer(&mut payload, &Envelope::of(value))?;
    let Payload { file, end, sum } = payload.into_inner()?;
    let length = u32::try_from(end - start).map_err(io::Error::other)?;
    let mut total = crc32fast::Hasher::new();
    total.update(&length.to_le_bytes());
    total.combine(&sum);
    let header = [length.to_le_bytes(), total.finalize().to_le_bytes()];
    file.write_at(offset, header.as_flattened())?;
    Ok(end)
}

/// A payload that is being written, and its checksum so far.
struct Payload<'a> {
    file: &'a mut dyn DiskFile,
    end: u64,
    sum: crc32fast::Hasher,
}

impl Write for Payload<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(self.end, bytes)?;
        self.end += bytes.len() as u64;
        self.sum.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn checksum(length: [u8; 4], payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&length);
    hasher.update(payload);
    hasher.finalize()
}

/// The result of trying to read a frame at an offset in a file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReadResult<'a> {
    /// A complete frame. The next one would start at `next`.
    Frame {
        /// The framed bytes.
        payload: &'a [u8],
        /// The offset after the frame.
        next: usize,
    },
    /// Only zeros remain, or the file has ended.
    LogEnd,
    /// A torn write: invalid data with no intact frame after it.
    Torn,
    /// Invalid data followed by an intact frame, so data that was once durable has been lost.
    Damaged,
}

/// Reads the frame at `offset`, or determines why there is none.
pub(crate) fn read_at(file: &[u8], offset: usize) -> ReadResult<'_> {
    if let Some((payload, next)) = intact_frame(file, offset) {
        return ReadResult::Frame { payload, next };
    }
    if used_length(&file[offset..]) == 0 {
        return ReadResult::LogEnd;
    }
    let later_offsets = offset + 1..file.len();
    if later_offsets
        .into_iter()
        .any(|offset| intact_frame(file, offset).is_some())
    {
        ReadResult::Damaged
    } else {
        ReadResult::Torn
    }
}

/// Returns the payloads of all intact frames, skipping any damage between them.
pub(crate) fn intact_payloads(file: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut offset = 0;
    iter::from_fn(move || {
        while offset < file.len() {
            match intact_frame(file, offset) {
                Some((payload, next)) => {
                    offset = next;
                    return Some(payload);
                }
                None => offset += 1,
            }
        }
        None
    })
}

/// Returns the payload and end offset of the frame at `offset`, if it is intact.
fn intact_frame(file: &[u8], offset: usize) -> Option<(&[u8], usize)> {
    let (header, rest) = file.get(offset..)?.split_at_checked(HEADER_BYTES)?;
    if !rest.starts_with(PAYLOAD_PREFIX) {
        return None;
    }
    let length: [u8; 4] = header[..4].try_into().expect("four bytes");
    let sum: [u8; 4] = header[4..].try_into().expect("four bytes");
    let payload = rest.get(..usize::try_from(u32::from_le_bytes(length)).ok()?)?;
    (checksum(length, payload) == u32::from_le_bytes(sum))
        .then_some((payload, offset + HEADER_BYTES + payload.len()))
}

/// Returns the length of `content` without its trailing zeros.
pub(super) fn used_length(mut content: &[u8]) -> usize {
    // Most of a segment is usually unused, so compare whole pages first.
    while let Some(rest) = content.strip_suffix(&[0; 4096]) {
        content = rest;
    }
    content
        .iter()
        .rposition(|&byte| byte != 0)
        .map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Text(String);

    impl Versioned for Text {
        const NAME: &'static str = "text";
        const VERSION: u32 = 1;
    }

    fn frame(text: &str) -> Vec<u8> {
        encode(&Text(text.to_owned()))
    }

    #[test]
    fn reading_past_the_last_frame_returns_log_end() {
        let mut file = frame("hello");
        let next = file.len();
        file.extend([0; 100]);
        let ReadResult::Frame {
            payload,
            next: frame_end,
        } = read_at(&file, 0)
        else {
            panic!("no frame")
        };
        assert_eq!(payload, br#"{"v":1,"body":"hello"}"#);
        assert_eq!(frame_end, next);
        assert_eq!(read_at(&file, next), ReadResult::LogEnd);
        assert_eq!(read_at(&file[..next], next), ReadResult::LogEnd);
    }

    #[test]
    fn corruption_counts_as_a_torn_write_only_in_the_last_frame() {
        let (first, second) = (frame("first"), frame("second"));
        for at in 0..first.len() {
            let mut file = [first.clone(), second.clone(), vec![0; 64]].concat();
            file[at] ^= 0x5a;
            assert_eq!(read_at(&file, 0), ReadResult::Damaged, "byte {at}");

            let mut file = [first.clone(), vec![0; 64]].concat();
            file[at] ^= 0x5a;
            assert_eq!(read_at(&file, 0), ReadResult::Torn, "byte {at}");
        }
    }

    #[test]
    fn truncated_frame_is_reported_as_a_torn_write() {
        let whole = frame("hello");
        for cut in 0..whole.len() {
            let expected = if cut == 0 {
                ReadResult::LogEnd
            } else {
                ReadResult::Torn
            };
            assert_eq!(read_at(&whole[..cut], 0), expected, "cut at {cut}");
        }
    }

    #[test]
    fn streamed_frame_matches_the_frame_encoded_in_memory() {
        use crate::log::{Disk, sim::SimDisk};
        for text in [String::new(), "a\n".repeat(WRITE_BYTES)] {
            let disk = SimDisk::new();
            let end = write(&mut *disk.create("file").unwrap(), 3, &Text(text.clone())).unwrap();
            let file = disk.read("file").unwrap();
            assert_eq!(end, file.len() as u64);
            assert!(file[3..] == frame(&text));
        }
    }

    #[test]
    fn zeros_before_an_intact_frame_are_reported_as_damage() {
        let file = [vec![0; 20], frame("hello")].concat();
        assert_eq!(read_at(&file, 0), ReadResult::Damaged);
    }
}
