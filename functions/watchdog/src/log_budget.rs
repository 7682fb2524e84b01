//! Rate-limits a function's log output, so that a printing loop cannot wear out the SD card.
//!
//! Output passes unchanged until the budget is spent. After that, only the latest lines of each second are kept,
//! because the end of a flood usually contains the error that explains it.

use std::collections::VecDeque;
use std::time::Instant;

use crate::log_sink::Stream;

/// The burst size in bytes. Docker keeps about this much in one log file.
const BURST: f64 = (1 << 20) as f64;

/// Docker's storage overhead per line.
const LINE_OVERHEAD: usize = 32;

/// A log line, including its newline.
pub(crate) type Line = (Stream, Vec<u8>);

/// A token bucket for one replica's log output.
#[derive(Debug)]
pub(crate) struct Budget {
    /// Bytes per second.
    rate: u32,
    /// The number of bytes that may be written now. Can be negative after a long line.
    balance: f64,
    refilled: Instant,
    /// The most recent lines that were held back, and their total size in bytes, including the per-line overhead.
    held: VecDeque<Line>,
    held_cost: usize,
    dropped: u64,
}

fn cost((_, text): &Line) -> usize {
    text.len() + LINE_OVERHEAD
}

impl Budget {
    pub(crate) fn new(rate: u32, now: Instant) -> Self {
        Self {
            rate,
            balance: BURST,
            refilled: now,
            held: VecDeque::new(),
            held_cost: 0,
            dropped: 0,
        }
    }

    /// Whether lines are waiting for [`Self::release`].
    pub(crate) fn is_holding(&self) -> bool {
        !self.held.is_empty()
    }

    /// Returns the line if it may be written now, and holds it back otherwise.
    pub(crate) fn offer(&mut self, line: Line, now: Instant) -> Option<Line> {
        if !self.is_holding() && self.has_credit(now) {
            self.balance -= cost(&line) as f64;
            return Some(line);
        }
        self.held_cost += cost(&line);
        self.held.push_back(line);
        while self.held_cost > self.rate as usize && self.held.len() > 1 {
            self.held_cost -= self.held.pop_front().as_ref().map_or(0, cost);
            self.dropped += 1;
        }
        None
    }

    /// Whether the budget allows more output.
    pub(crate) fn has_credit(&mut self, now: Instant) -> bool {
        let earned = now.duration_since(self.refilled).as_secs_f64() * f64::from(self.rate);
        (self.balance, self.refilled) = ((self.balance + earned).min(BURST), now);
        self.balance > 0.0
    }

    /// Returns the number of dropped lines, and the newer lines that were held back.
    pub(crate) fn release(&mut self) -> (u64, VecDeque<Line>) {
        self.balance -= std::mem::take(&mut self.held_cost) as f64;
        (std::mem::take(&mut self.dropped), std::mem::take(&mut self.held))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn log_flood_is_rate_limited_and_keeps_its_last_line() {
        const RATE: u32 = 4096;
        let start = Instant::now();
        let mut budget = Budget::new(RATE, start);
        let (mut written, mut lost) = (Vec::new(), 0);
        for millisecond in 1..=100_000 {
            let now = start + Duration::from_millis(millisecond);
            written.extend(budget.offer((Stream::Stdout, format!("{millisecond:0100}\n").into()), now));
            if millisecond % 1000 == 0 && budget.has_credit(now) {
                let (dropped, lines) = budget.release();
                lost += dropped;
                written.extend(lines);
            }
        }
        assert!(written.iter().map(cost).sum::<usize>() <= (1 << 20) + 102 * RATE as usize);
        assert_eq!(written.len() as u64 + lost, 100_000);
        assert!(written.is_sorted_by_key(|(_, text)| text));
        assert!(written.last().unwrap().1.ends_with(b"100000\n"));
    }
}
