//! Keeps a run's recent output, so that a client can reconnect without losing any.

use std::collections::VecDeque;

use api::streams::Kind;
use bytes::Bytes;

/// `CAPACITY` is the maximum number of bytes stored. The user's program blocks once `MAX_UNSENT` bytes of its output
/// are waiting to be sent.
const CAPACITY: usize = 768 << 10;
const MAX_UNSENT: usize = 256 << 10;

/// A bounded queue of sequentially numbered frames.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    frames: VecDeque<(Kind, Bytes)>,
    /// The sequence numbers of the oldest frame and the first unsent frame.
    first: u64,
    first_unsent: u64,
    size: usize,
    unsent_size: usize,
}

/// Returns roughly how much memory a frame needs.
fn cost(payload: &[u8]) -> usize {
    payload.len() + 64
}

impl Backlog {
    pub(super) fn has_room(&self) -> bool {
        self.unsent_size < MAX_UNSENT
    }

    /// Adds a frame, and drops the oldest ones if necessary.
    pub(super) fn push(&mut self, kind: Kind, payload: &[u8]) {
        self.size += cost(payload);
        self.unsent_size += cost(payload);
        self.frames.push_back((kind, Bytes::copy_from_slice(payload)));
        while self.size > CAPACITY {
            self.mark_sent(self.first);
            self.size -= self.frames.pop_front().map_or(0, |(_, oldest)| cost(&oldest));
            self.first += 1;
        }
    }

    /// Returns the frame number closest to `wanted` from which a client can still resume reading.
    pub(super) fn nearest(&self, wanted: u64) -> u64 {
        wanted.clamp(self.first, self.first + self.frames.len() as u64)
    }

    pub(super) fn get(&self, number: u64) -> Option<(Kind, Bytes)> {
        let index = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.frames.get(index).cloned()
    }

    /// Records that all frames up to this one have been sent.
    pub(super) fn mark_sent(&mut self, number: u64) {
        while self.first_unsent <= number
            && let Some((_, payload)) = self.get(self.first_unsent)
        {
            self.unsent_size -= cost(&payload);
            self.first_unsent += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use api::streams::MAX_PAYLOAD;

    use super::*;

    #[test]
    fn slow_reader_loses_no_console_output() {
        let (mut random, mut backlog) = (fastrand::Rng::with_seed(1), Backlog::default());
        let (mut written, mut next) = (VecDeque::new(), 0);
        for _ in 0..5000 {
            if backlog.has_room() && random.u8(..4) > 0 {
                let length = random.usize(..=MAX_PAYLOAD) >> random.u32(..12);
                backlog.push(Kind::Output, &vec![0; length]);
                written.push_back(length);
            } else if let Some(length) = written.pop_front() {
                assert_eq!(backlog.get(next).unwrap().1.len(), length);
                backlog.mark_sent(next);
                next += 1;
            }
            assert!(backlog.size <= CAPACITY);
        }
        assert!(next > 1000 && backlog.nearest(0) > 0);
    }
}
