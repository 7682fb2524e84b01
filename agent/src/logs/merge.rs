//! Combines a function's tail with the engine's history of its replicas. Performs no I/O.
//!
//! The two overlap, and either may be ahead. Both have the engine's timestamps, so equal lines are the same line.

use std::{
    collections::{BTreeMap, HashSet},
    hash::{BuildHasher, RandomState},
    ops::RangeInclusive,
};

use jiff::Timestamp;

use super::{Line, Origin};

/// Selects the lines for one request.
#[derive(Debug, Default)]
pub(super) struct Merge {
    started: Timestamp,
    since: Timestamp,
    /// The maximum number of earlier lines per replica.
    limit: Option<usize>,
    /// The time of the oldest selected line, for each replica that has reached the limit.
    cutoffs: BTreeMap<Origin, Timestamp>,
    /// The period that the engine's history covers for each replica.
    covered: BTreeMap<Origin, RangeInclusive<Timestamp>>,
    /// The hashes of the lines in the engine's history.
    seen: HashSet<u64>,
    hasher: RandomState,
}

impl Merge {
    pub(super) fn new(started: Timestamp, since: Timestamp, limit: Option<usize>) -> Self {
        Self {
            started,
            since: if limit == Some(0) {
                since.max(started)
            } else {
                since
            },
            limit,
            ..Self::default()
        }
    }

    /// Records a line of the engine's history, and returns whether it was requested.
    pub(super) fn record(&mut self, line: &Line) -> bool {
        self.seen.insert(self.hasher.hash_one(line));
        let period = self.covered.entry(line.origin).or_insert(line.time..=line.time);
        *period = line.time.min(*period.start())..=line.time.max(*period.end());
        line.time >= self.since
    }

    /// Whether a line from the tail was requested, and is not in the engine's history.
    pub(super) fn admits(&self, line: &Line, now: Timestamp) -> bool {
        let is_repeated = if line.text.is_some() {
            self.seen.contains(&self.hasher.hash_one(line))
        } else {
            self.covered
                .get(&line.origin)
                .is_some_and(|period| period.contains(&line.time))
        };
        let earliest = self.cutoffs.get(&line.origin).unwrap_or(&self.since);
        // If the clock was set back, new lines only seem old.
        !is_repeated && (line.time >= *earliest || now < self.started)
    }

    /// Returns the earlier lines of one replica, given its lines in the tail and its whole history in the engine.
    pub(super) fn combine(&mut self, mut kept: Vec<Line>, mut history: Vec<Line>) -> Vec<Line> {
        history.retain(|line| self.record(line));
        kept.retain(|line| self.admits(line, self.started));
        kept.append(&mut history);
        kept.sort_by_key(|line| line.time);
        if let Some(excess) = self.limit.and_then(|limit| kept.len().checked_sub(limit)) {
            kept.drain(..excess);
            if let Some(first) = kept.first() {
                self.cut_off(first);
            }
        }
        kept
    }

    /// Leaves out the replica's lines before `first`, if the request limits their number.
    pub(super) fn cut_off(&mut self, first: &Line) {
        if self.limit.is_some() {
            self.cutoffs
                .insert(first.origin, first.time.min(self.started).max(self.since));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use api::ReplicaId;
    use proptest::prelude::*;

    use super::*;

    const ORIGIN: Origin = Origin {
        replica: ReplicaId(1),
        version: 1,
    };

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn lines(seconds: Range<i64>) -> Vec<Line> {
        seconds
            .map(|second| Line::new(ORIGIN, at(second), "same text"))
            .collect()
    }

    proptest! {
        #[test]
        fn follower_gets_each_line_once_however_far_the_tail_lags(
            restart in 0..20_i64, lag in 0..20_i64, since in 0..25_i64, limit in proptest::option::of(0..30_u8),
        ) {
            let kept = (20 - lag).max(restart);
            let first = limit.map_or(0, |limit| 20 - i64::from(limit));
            let mut merge = Merge::new(at(20), at(since), limit.map(usize::from));
            let mut sent = merge.combine(lines(0..kept), lines(restart.max(first)..20));
            sent.extend(lines(kept..30).into_iter().filter(|line| merge.admits(line, at(30))));
            prop_assert_eq!(sent, lines(first.max(since)..30));
        }
    }

    #[test]
    fn gap_is_shown_unless_the_engine_fills_it() {
        let gaps = vec![Line::gap(ORIGIN, at(2)), Line::gap(ORIGIN, at(7))];
        let sent = Merge::new(at(20), at(0), None).combine(gaps.clone(), lines(5..9));
        assert_eq!(sent[0], gaps[0]);
        assert_eq!(sent[1..], lines(5..9));
    }

    #[test]
    fn follower_gets_lines_after_the_clock_is_set_back() {
        let merge = Merge::new(at(900), at(600), None);
        assert!(merge.admits(&Line::new(ORIGIN, at(5), "new"), at(5)));
    }
}
