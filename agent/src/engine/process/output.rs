//! Buffers a child's most recent output in memory, and streams it to readers.

use std::{collections::VecDeque, sync::Arc, time::SystemTime};

use api::{Timestamp, functions::logs::MAX_LINE_BYTES};
use futures_util::{StreamExt, stream, stream::BoxStream};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::engine::{LogSelection, OutputLine};

/// The size of the buffer, in bytes.
const BUFFER_BYTES: usize = 64 << 10;

/// The bytes counted for each line in addition to its text.
const LINE_OVERHEAD: usize = 48;

/// The buffered output of one child process. Clones share the buffer.
#[derive(Clone, Debug, Default)]
pub(super) struct Output(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    lines: Mutex<Lines>,
    /// The total number of lines written, or `u64::MAX` once the output is closed.
    written: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Lines {
    buffer: VecDeque<(Timestamp, String)>,
    bytes: usize,
    /// The number that the next line will get.
    next: u64,
    /// The last line, still incomplete.
    partial: Vec<u8>,
}

impl Lines {
    fn push(&mut self, line: &[u8], at: Timestamp) {
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let text = String::from_utf8_lossy(line).into_owned();
        self.bytes += text.len() + LINE_OVERHEAD;
        self.buffer.push_back((at, text));
        self.next += 1;
        while self.bytes > BUFFER_BYTES
            && let Some((_, text)) = self.buffer.pop_front()
        {
            self.bytes -= text.len() + LINE_OVERHEAD;
        }
    }

    /// Returns the number of the oldest buffered line.
    fn first(&self) -> u64 {
        self.next - u64::try_from(self.buffer.len()).unwrap_or(0)
    }

    /// Returns the buffered lines, starting at number `from`.
    fn from(&self, from: u64) -> Vec<OutputLine> {
        let skip = usize::try_from(from.saturating_sub(self.first())).unwrap_or(usize::MAX);
        let lines = self.buffer.iter().skip(skip);
        lines
            .map(|(at, text)| OutputLine {
                time: at.to_rfc3339(),
                text: text.clone(),
            })
            .collect()
    }
}

impl Output {
    /// Appends output.
    pub(super) fn write(&self, mut bytes: &[u8]) {
        let at = now();
        let mut lines = self.0.lines.lock();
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
                lines.push(&line, at);
            }
        }
        self.0.written.send_replace(lines.next);
    }

    /// Marks the end of the output.
    pub(super) fn close(&self) {
        let mut lines = self.0.lines.lock();
        if !lines.partial.is_empty() {
            let line = std::mem::take(&mut lines.partial);
            lines.push(&line, now());
        }
        self.0.written.send_replace(u64::MAX);
    }

    /// Returns the most recent output, unmodified.
    pub(super) fn tail(&self) -> Vec<u8> {
        let lines = self.0.lines.lock();
        let last = lines.buffer.iter().rev().take(8).rev();
        let mut text: Vec<u8> = last
            .flat_map(|(_, text)| [text.as_bytes(), b"\n"].concat())
            .collect();
        text.extend(&lines.partial);
        text
    }

    /// Streams the requested lines.
    pub(super) fn read(&self, selection: LogSelection) -> BoxStream<'static, OutputLine> {
        let first = {
            let lines = self.0.lines.lock();
            let before = |(at, _): &&(Timestamp, String)| selection.since.is_some_and(|since| *at < since);
            let too_old = u64::try_from(lines.buffer.iter().take_while(before).count()).unwrap_or(0);
            let tail = selection
                .tail
                .map_or(0, |tail| lines.next.saturating_sub(tail.into()));
            (lines.first() + too_old).max(tail)
        };
        let (output, updates) = (self.clone(), self.0.written.subscribe());
        let chunks = stream::unfold(Some((output, updates, first)), move |reading| async move {
            let (output, mut updates, from) = reading?;
            loop {
                let ended = *updates.borrow_and_update() == u64::MAX;
                let (lines, next) = {
                    let lines = output.0.lines.lock();
                    (lines.from(from), lines.next)
                };
                if ended || !selection.follow {
                    return Some((lines, None));
                }
                if !lines.is_empty() {
                    return Some((lines, Some((output, updates, next))));
                }
                updates.changed().await.ok()?;
            }
        });
        chunks.flat_map(stream::iter).boxed()
    }
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    Timestamp::from_millis(since.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(lines: Vec<OutputLine>) -> Vec<String> {
        lines.into_iter().map(|line| line.text).collect()
    }

    #[tokio::test]
    async fn lines_are_assembled_from_chunks() {
        let output = Output::default();
        output.write(b"one\ntw");
        output.write(b"o\r\n\nthr");
        let all = LogSelection::default();
        assert_eq!(texts(output.read(all).collect().await), ["one", "two", ""]);
        assert_eq!(output.tail(), b"one\ntwo\n\nthr");
        output.close();
        let last = LogSelection { tail: Some(1), ..all };
        assert_eq!(texts(output.read(last).collect().await), ["thr"]);
    }

    #[tokio::test]
    async fn full_buffer_keeps_only_the_most_recent_lines() {
        let output = Output::default();
        for number in 0..100_000 {
            output.write(format!("line {number}\n").as_bytes());
        }
        output.write(&[b'x'; 1 << 20]);
        assert!(output.0.lines.lock().bytes <= BUFFER_BYTES);
        output.write(b"\nlast\n");
        let lines = texts(output.read(LogSelection::default()).collect().await);
        assert_eq!(lines.last().unwrap(), "last");
        assert!(lines.iter().all(|line| line.len() <= MAX_LINE_BYTES));
    }

    #[tokio::test]
    async fn follow_mode_streams_new_lines_until_the_output_ends() {
        let output = Output::default();
        output.write(b"before\n");
        let follow = LogSelection {
            follow: true,
            ..LogSelection::default()
        };
        let mut lines = output.read(follow);
        assert_eq!(lines.next().await.unwrap().text, "before");
        let writer = output.clone();
        tokio::spawn(async move {
            writer.write(b"after\n");
            writer.close();
        });
        assert_eq!(lines.next().await.unwrap().text, "after");
        assert_eq!(lines.next().await, None);
    }
}
