//! Decides how much of its capacity a node does without after the kernel has killed a replica for lack of memory.
//!
//! The charges were evidently wrong, or another program has the memory. A smaller capacity covers both: the cache unloads
//! replicas, and the leader moves or removes those that no longer fit.

use std::time::Duration;

use api::{
    Memory,
    memory::{
        Kills,
        tuning::{PEAK_WINDOW, SHED_DIVISOR, SHEDDING_TIME},
    },
};

/// A node's recovery from kills.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Recovery {
    withheld: Memory,
    killed_at: Duration,
    /// When `withheld` last grew.
    shed_at: Duration,
}

impl Recovery {
    /// Returns the state after a kill, on a node that has `room` for replicas and has loaded these `charges`.
    pub(crate) fn after_kill(earlier: Option<Self>, room: Memory, charges: Memory, now: Duration) -> Self {
        if let Some(earlier) = earlier.filter(|earlier| now < earlier.shed_at + SHEDDING_TIME) {
            return Self {
                killed_at: now,
                ..earlier
            };
        }
        let withheld = earlier.map(|earlier| earlier.withheld).unwrap_or_default();
        Self {
            withheld: withhold(room, charges.min(room.saturating_sub(withheld))),
            killed_at: now,
            shed_at: now,
        }
    }

    /// Returns the state after a reading, or `None` if the node may use all of its `room` again. `found` is the memory that
    /// is available or in replicas. While another program keeps the rest, a new attempt would only lead to more kills.
    pub(crate) fn after_reading(mut self, room: Memory, found: Memory, now: Duration) -> Option<Self> {
        if self.report(now).is_shedding {
            self.withheld = self.withheld.max(withhold(room, found));
        }
        let is_over = now >= self.killed_at + PEAK_WINDOW && found.bytes() >= room.bytes() / 8 * 7;
        (!is_over).then_some(self)
    }

    pub(crate) fn report(&self, now: Duration) -> Kills {
        Kills {
            withheld: self.withheld,
            is_shedding: now < self.killed_at + SHEDDING_TIME,
        }
    }
}

/// Returns the part of `room` to do without, so that replicas get clearly less than `too_much`.
fn withhold(room: Memory, too_much: Memory) -> Memory {
    room.saturating_sub(Memory::from_bytes(
        too_much.bytes() - too_much.bytes() / SHED_DIVISOR,
    ))
}
