//! Sorts the log lines of several replicas by timestamp. This module performs no I/O, and the caller supplies the
//! current time.

use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

use api::Timestamp;

/// How long a log line is buffered in case a line with an earlier timestamp arrives.
const REORDER_WINDOW: Duration = Duration::from_millis(250);

/// The maximum size of the waiting lines, in bytes. Beyond that, lines are sent out of order to limit memory use.
const MAX_BYTES: usize = 4 << 20;

/// A line's sort key: its timestamp, then its order of arrival.
type SortKey = (Timestamp, u64);

/// Buffers log lines briefly, so that they can be emitted in timestamp order.
#[derive(Debug, Default)]
pub(crate) struct ReorderBuffer {
    lines: BTreeMap<SortKey, String>,
    /// Arrival times, oldest first. Entries for lines that were already emitted are dropped when they reach the front.
    arrivals: VecDeque<(Instant, SortKey)>,
    count: u64,
    bytes: usize,
}

impl ReorderBuffer {
    /// Adds a line. `written` is the line's timestamp, and `now` is its arrival time.
    pub(crate) fn push(&mut self, line: String, written: Timestamp, now: Instant) {
        let key = (written, self.count);
        self.count += 1;
        self.bytes += line.len();
        self.lines.insert(key, line);
        self.arrivals.push_back((now, key));
    }

    /// Returns when the next line is due, or `None` if no line is waiting.
    pub(crate) fn due(&self) -> Option<Instant> {
        let (arrived, _) = self.arrivals.front()?;
        Some(*arrived + REORDER_WINDOW)
    }

    /// Whether the waiting lines exceed the limit.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes > MAX_BYTES
    }

    /// Removes and returns the line with the earliest timestamp.
    pub(crate) fn pop(&mut self) -> Option<String> {
        let (_, line) = self.lines.pop_first()?;
        self.bytes -= line.len();
        while let Some((_, key)) = self.arrivals.front()
            && !self.lines.contains_key(key)
        {
            self.arrivals.pop_front();
        }
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Timestamp {
        Timestamp::from_millis(ms)
    }

    #[test]
    fn lines_are_sorted_by_timestamp_and_then_by_arrival() {
        let mut buffer = ReorderBuffer::default();
        let now = Instant::now();
        for (line, written) in [("c", 3), ("a", 1), ("d1", 4), ("d2", 4), ("b", 2)] {
            buffer.push(line.to_owned(), at(written), now);
        }
        let lines: Vec<_> = std::iter::from_fn(|| buffer.pop()).collect();
        assert_eq!(lines, ["a", "b", "c", "d1", "d2"]);
        assert_eq!((buffer.due(), buffer.bytes), (None, 0));
    }

    #[test]
    fn log_lines_are_held_back_briefly_for_sorting() {
        let mut buffer = ReorderBuffer::default();
        let started = Instant::now();
        let later = started + Duration::from_millis(100);
        buffer.push("second".to_owned(), at(2), started);
        buffer.push("first".to_owned(), at(1), later);
        assert_eq!(buffer.due(), Some(started + REORDER_WINDOW));
        assert_eq!(buffer.pop().as_deref(), Some("first"));
        assert_eq!(buffer.due(), Some(started + REORDER_WINDOW));
        assert_eq!(buffer.pop().as_deref(), Some("second"));
    }

    #[test]
    fn buffer_reports_full_when_it_exceeds_its_size_limit() {
        let mut buffer = ReorderBuffer::default();
        let mut written = 0;
        while !buffer.is_full() {
            written += 1;
            buffer.push("x".repeat(1 << 16), at(written), Instant::now());
        }
        assert!(written <= 65, "{written}");
        buffer.pop();
        assert!(!buffer.is_full());
    }
}
