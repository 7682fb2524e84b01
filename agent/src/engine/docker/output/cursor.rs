//! Finds the place at which an earlier stream of a container's log ended. Docker resumes only at whole seconds.

use jiff::Timestamp;

/// The place of a line in relation to those that were read before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Position {
    Repeated,
    Next,
    AfterGap,
}

/// A place in a log. A time is not enough, because lines can share one, and the two output streams overtake each other.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    newest: Option<Timestamp>,
    /// The number of lines read, starting with the first that had the time `newest`.
    count: u64,
    /// How many of those the current stream has passed.
    passed: u64,
    /// Whether the last stream was closed because nobody needed its lines.
    pub(super) is_paused: bool,
}

impl Cursor {
    /// Prepares for a new stream, and returns the time at which it has to start.
    pub(super) fn rewind(&mut self, now: Timestamp) -> Option<api::Timestamp> {
        if self.newest > Some(now) {
            // The clock was set back. Repeating some lines is better than skipping all new ones.
            *self = Self::default();
        }
        self.passed = 0;
        self.is_paused = false;
        let millis = u64::try_from(self.newest?.as_millisecond()).ok()?;
        Some(api::Timestamp::from_millis(millis.saturating_sub(1000)))
    }

    /// Moves past a line that was written at `time`.
    pub(super) fn advance(&mut self, time: Timestamp) -> Position {
        let is_seeking = self.passed == 0 && self.newest.is_some();
        if Some(time) > self.newest {
            self.newest = Some(time);
            self.count = 1;
            self.passed = 1;
            return if is_seeking {
                Position::AfterGap
            } else {
                Position::Next
            };
        }
        if !is_seeking || Some(time) == self.newest {
            self.passed += 1;
        }
        if self.passed <= self.count {
            return Position::Repeated;
        }
        self.count = self.passed;
        Position::Next
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    proptest! {
        #[test]
        fn interrupted_streams_yield_each_line_once(times in vec(0..6_i64, 0..20), ends in vec(0..20_usize, 0..5)) {
            let mut cursor = Cursor::default();
            let mut read = Vec::new();
            for end in ends.into_iter().chain([20]) {
                cursor.rewind(at(9));
                for time in times.iter().take(end) {
                    if cursor.advance(at(*time)) == Position::Next {
                        read.push(*time);
                    }
                }
            }
            prop_assert_eq!(read, times);
        }
    }

    #[test]
    fn stream_that_starts_too_late_has_a_gap() {
        let mut cursor = Cursor::default();
        cursor.advance(at(1));
        cursor.rewind(at(9));
        assert_eq!(cursor.advance(at(5)), Position::AfterGap);
        assert_eq!(cursor.advance(at(6)), Position::Next);
    }
}
