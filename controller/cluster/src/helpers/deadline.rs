//! Works out how much time a call has left for its nested calls and jobs.
//!
//! The watchdog adds a [`Stamp`] header to each call, and the function's helpers send that header back to the same
//! node. The stamp's times are in milliseconds since that Pi started. Only durations are sent between Pis, because
//! their clocks differ.

use api::{Message, message};

/// The request header that holds a [`Stamp`]. The watchdog overwrites any value that a client sends.
pub const DEADLINE: &str = "x-bramble-deadline";

/// The start time and deadlines of one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    started: u64,
    /// The deadline if the call starts no job.
    deadline: u64,
    /// The latest possible deadline, including the maximum extension for waiting for jobs.
    extended_deadline: u64,
}

impl Stamp {
    /// Parses the header.
    pub fn parse(header: &str) -> Option<Self> {
        let mut times = header.split_whitespace().map(|time| time.parse().ok());
        Some(Self {
            started: times.next()??,
            deadline: times.next()??,
            extended_deadline: times.next()??,
        })
    }

    /// Returns the milliseconds that are left. `last_job` is when the function last started a job on this node.
    ///
    /// # Errors
    /// A message if the deadline has passed.
    pub fn remaining_ms(self, now: u64, last_job: Option<u64>) -> Result<u64, Message> {
        let end = if last_job >= Some(self.started) {
            self.extended_deadline
        } else {
            self.deadline
        };
        match end.saturating_sub(now) {
            0 => Err(message!(
                "helpers.out-of-time",
                "the call that started this work has run out of time; if it needs longer, raise exec_timeout for the first function"
            )),
            left => Ok(left),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starting_a_job_extends_the_call_deadline() {
        let stamp = Stamp::parse("100 110 710").unwrap();
        for (now, last_job, left) in [
            (104, None, Some(6)),
            (110, None, None),
            (110, Some(99), None),
            (110, Some(100), Some(600)),
            (710, Some(709), None),
        ] {
            assert_eq!(stamp.remaining_ms(now, last_job).ok(), left);
        }
        assert_eq!(["", "1 2", "1 2 x"].map(Stamp::parse), [None; 3]);
    }
}
