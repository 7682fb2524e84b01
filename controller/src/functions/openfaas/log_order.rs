//! Sorts the log lines of several replicas by timestamp. Pure: time is passed in.

use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

use api::Timestamp;

/// How long a line waits for earlier ones that may still arrive.
const PATIENCE: Duration = Duration::from_millis(250);

/// The maximum size of the waiting lines, in bytes. Beyond that, lines are sent out of order to limit memory use.
const MAX_BYTES: usize = 4 << 20;

/// A line's sort key: its timestamp, then its order of arrival.
type Place = (Timestamp, u64);

/// Buffers log lines briefly, so that they can be emitted in timestamp order.
#[derive(Debug, Default)]
pub(crate) struct Ordered {
    lines: BTreeMap<Place, String>,
    /// Arrival times, oldest first. Entries for lines that were already emitted are dropped when they reach the front.
    came: VecDeque<(Instant, Place)>,
    count: u64,
    bytes: usize,
}

impl Ordered {
    /// Adds a line with the timestamp `written` that arrived at `now`.
    pub(crate) fn put(&mut self, line: String, written: Timestamp, now: Instant) {
        let place = (written, self.count);
        self.count += 1;
        self.bytes += line.len();
        self.lines.insert(place, line);
        self.came.push_back((now, place));
    }

    /// Returns when the next line is due, or `None` if no line is waiting.
    pub(crate) fn due(&self) -> Option<Instant> {
        let (came, _) = self.came.front()?;
        Some(*came + PATIENCE)
    }

    /// Whether the waiting lines exceed the limit.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes > MAX_BYTES
    }

    /// Removes and returns the line with the earliest timestamp.
    pub(crate) fn first(&mut self) -> Option<String> {
        let (_, line) = self.lines.pop_first()?;
        self.bytes -= line.len();
        while let Some((_, place)) = self.came.front()
            && !self.lines.contains_key(place)
        {
            self.came.pop_front();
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
        let mut ordered = Ordered::default();
        let now = Instant::now();
        for (line, written) in [("c", 3), ("a", 1), ("d1", 4), ("d2", 4), ("b", 2)] {
            ordered.put(line.to_owned(), at(written), now);
        }
        let lines: Vec<_> = std::iter::from_fn(|| ordered.first()).collect();
        assert_eq!(lines, ["a", "b", "c", "d1", "d2"]);
        assert_eq!((ordered.due(), ordered.bytes), (None, 0));
    }

    #[test]
    fn a_line_waits_a_limited_time_for_earlier_ones() {
        let mut ordered = Ordered::default();
        let began = Instant::now();
        let later = began + Duration::from_millis(100);
        ordered.put("second".to_owned(), at(2), began);
        ordered.put("first".to_owned(), at(1), later);
        assert_eq!(ordered.due(), Some(began + PATIENCE));
        assert_eq!(ordered.first().as_deref(), Some("first"));
        assert_eq!(ordered.due(), Some(began + PATIENCE));
        assert_eq!(ordered.first().as_deref(), Some("second"));
    }

    #[test]
    fn the_buffer_is_bounded() {
        let mut ordered = Ordered::default();
        let mut written = 0;
        while !ordered.is_full() {
            written += 1;
            ordered.put("x".repeat(1 << 16), at(written), Instant::now());
        }
        assert!(written <= 65, "{written}");
        ordered.first();
        assert!(!ordered.is_full());
    }
}
