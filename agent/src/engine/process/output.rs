//! Splits a child's output into lines, adds them to its function's tail, and buffers the most recent ones.

use std::{collections::VecDeque, sync::Arc};

use api::functions::logs::MAX_LINE_BYTES;
use jiff::Timestamp;
use parking_lot::Mutex;

use crate::{
    engine::{LogSelection, OutputLine, last_output::SEARCHED_LINES},
    logs::Writer,
};

/// The size of the buffer, in bytes.
const BUFFER_BYTES: usize = 64 << 10;

/// The bytes counted for each line in addition to its text.
const LINE_OVERHEAD: usize = 48;

/// The buffered output of one child process. Clones share the buffer.
#[derive(Clone, Debug)]
pub(super) struct Output(Arc<Mutex<Lines>>);

#[derive(Debug)]
struct Lines {
    writer: Writer,
    buffer: VecDeque<(Timestamp, String)>,
    bytes: usize,
    /// The last line, still incomplete.
    partial: Vec<u8>,
}

impl Lines {
    fn push(&mut self, line: &[u8]) {
        let at = Timestamp::now();
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let text = String::from_utf8_lossy(line).into_owned();
        self.writer.write(at, &text);
        self.bytes += text.len() + LINE_OVERHEAD;
        self.buffer.push_back((at, text));
        while self.bytes > BUFFER_BYTES
            && let Some((_, text)) = self.buffer.pop_front()
        {
            self.bytes -= text.len() + LINE_OVERHEAD;
        }
    }
}

impl Output {
    pub(super) fn new(writer: Writer) -> Self {
        Self(Arc::new(Mutex::new(Lines {
            writer,
            buffer: VecDeque::new(),
            bytes: 0,
            partial: Vec::new(),
        })))
    }

    /// Appends output.
    pub(super) fn write(&self, mut bytes: &[u8]) {
        let mut lines = self.0.lock();
        while !bytes.is_empty() {
            let room = MAX_LINE_BYTES - lines.partial.len();
            let end = bytes.iter().take(room).position(|byte| *byte == b'\n');
            let (chunk, rest) = match end {
                Some(end) => (&bytes[..end], &bytes[end + 1..]),
                None => bytes.split_at(room.min(bytes.len())),
            };
            lines.partial.extend_from_slice(chunk);
            bytes = rest;
            if end.is_some() || lines.partial.len() >= MAX_LINE_BYTES {
                let line = std::mem::take(&mut lines.partial);
                lines.push(&line);
            }
        }
    }

    /// Marks the end of the output.
    pub(super) fn close(&self) {
        let mut lines = self.0.lock();
        if !lines.partial.is_empty() {
            let line = std::mem::take(&mut lines.partial);
            lines.push(&line);
        }
    }

    /// Returns the most recent output, unmodified.
    pub(super) fn tail(&self) -> Vec<u8> {
        let lines = self.0.lock();
        let last = lines.buffer.iter().rev().take(SEARCHED_LINES as usize).rev();
        let mut text: Vec<u8> = last
            .flat_map(|(_, text)| [text.as_bytes(), b"\n"].concat())
            .collect();
        text.extend(&lines.partial);
        text
    }

    /// Returns the requested lines.
    pub(super) fn read(&self, selection: LogSelection) -> Vec<OutputLine> {
        let lines = self.0.lock();
        let limit = selection.tail.and_then(|tail| usize::try_from(tail).ok());
        let excess = limit.map_or(0, |limit| lines.buffer.len().saturating_sub(limit));
        let since = i64::try_from(selection.since.unwrap_or_default().millis()).unwrap_or(i64::MAX);
        let selected = lines
            .buffer
            .range(excess..)
            .filter(|(at, _)| at.as_millisecond() >= since);
        selected
            .map(|(at, text)| OutputLine {
                time: at.to_string(),
                text: text.clone(),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::{Origin, Tails};

    fn output() -> Output {
        let origin = Origin {
            replica: api::ReplicaId(1),
            version: 1,
        };
        Output::new(Tails::default().writer(&"env.ada".parse().unwrap(), origin))
    }

    fn texts(lines: Vec<OutputLine>) -> Vec<String> {
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn lines_are_assembled_from_chunks() {
        let output = output();
        output.write(b"one\ntw");
        output.write(b"o\r\n\nthr");
        let all = LogSelection::default();
        assert_eq!(texts(output.read(all)), ["one", "two", ""]);
        assert_eq!(output.tail(), b"one\ntwo\n\nthr");
        output.close();
        let last = LogSelection { tail: Some(1), ..all };
        assert_eq!(texts(output.read(last)), ["thr"]);
    }

    #[test]
    fn full_buffer_keeps_only_the_most_recent_lines() {
        let output = output();
        for number in 0..100_000 {
            output.write(format!("line {number}\n").as_bytes());
        }
        output.write(&[b'x'; 1 << 20]);
        assert!(output.0.lock().bytes <= BUFFER_BYTES);
        output.write(b"\nlast\n");
        let lines = texts(output.read(LogSelection::default()));
        assert_eq!(lines.last().unwrap(), "last");
        assert!(lines.iter().all(|line| line.len() <= MAX_LINE_BYTES));
    }
}
