//! Decides whether this node is short of memory.
//!
//! ```text
//! none ── too little is free ──► short ── still, after a while ──► lasting
//!   ▲                              │                                  │
//!   └──────────── enough has been free for a while ───────────────────┘
//! ```
//!
//! The logic is pure, with readings and time passed in. During a shortage, [`crate::replicas::sleep`] stops idle
//! replicas. If it lasts, the leader places no new replicas on the node (`cluster::placement::schedule`).

use std::time::Duration;

use api::{Memory, node::Shortage};

/// How long memory has to have been short without a break until the shortage lasts: stopping a few replicas takes as long.
const LASTS: Duration = Duration::from_secs(15);

/// The time for which enough memory must be free to end a shortage. New replicas take a while to use their memory.
const ENDS: Duration = Duration::from_secs(60);

/// Share of the last minute in which programs waited for memory, in percent: from the first number on, memory is short; below
/// the second, it is enough.
const PRESSURE: (f64, f64) = (20.0, 10.0);

/// The memory of a machine at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryReading {
    /// Memory that the operating system sees; zero where that is unknown.
    pub(crate) total: Memory,
    /// Memory that could still be used without swapping.
    pub(crate) available: Memory,
    /// Share of the last minute in which some program waited for memory, in percent; `None` where the kernel does not count it.
    pub(crate) pressure: Option<f64>,
}

impl MemoryReading {
    /// A tenth of the memory: enough for one more replica on a small board, and for what the system does now and then.
    fn low(&self) -> u64 {
        let (least, most) = (Memory::from_mib(48).bytes(), Memory::from_mib(256).bytes());
        (self.total.bytes() / 10).clamp(least, most)
    }

    fn is_short(&self) -> bool {
        let is_known = self.total > Memory::ZERO;
        let waits = self.pressure.is_some_and(|pressure| pressure >= PRESSURE.0);
        is_known && (self.available.bytes() < self.low() || waits)
    }

    fn is_enough(&self) -> bool {
        let waits = self.pressure.is_some_and(|pressure| pressure >= PRESSURE.1);
        self.available.bytes() >= 2 * self.low() && !waits
    }
}

/// Follows a machine's memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryMonitor {
    shortage: Shortage,
    short_since: Option<Duration>,
    enough_since: Option<Duration>,
    fine_since: Option<Duration>,
}

impl MemoryMonitor {
    /// Records the reading at `now`, and returns the resulting shortage.
    pub(crate) fn look(&mut self, reading: MemoryReading, now: Duration) -> Shortage {
        let since = |since: Option<Duration>, is_so: bool| is_so.then(|| since.unwrap_or(now));
        self.short_since = since(self.short_since, reading.is_short());
        self.enough_since = since(self.enough_since, reading.is_enough());
        self.fine_since = since(self.fine_since, !reading.is_short());
        let is_for = |since: Option<Duration>, time: Duration| {
            since.is_some_and(|since| now.saturating_sub(since) >= time)
        };
        self.shortage = match self.shortage {
            _ if is_for(self.short_since, LASTS) => Shortage::Lasting,
            _ if is_for(self.enough_since, ENDS) => Shortage::None,
            Shortage::None if self.short_since.is_some() => Shortage::Short,
            // Not much is free, but it is as much as the functions leave: new replicas may come again.
            Shortage::Lasting if is_for(self.fine_since, ENDS) => Shortage::Short,
            shortage => shortage,
        };
        self.shortage
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a 1 GB Pi, given its available memory at each second.
    fn follow(available_mib: impl IntoIterator<Item = u32>) -> Vec<Shortage> {
        let mut monitor = MemoryMonitor::default();
        let look = |(second, available)| {
            let reading = MemoryReading {
                total: Memory::from_mib(924),
                available: Memory::from_mib(available),
                pressure: None,
            };
            monitor.look(reading, Duration::from_secs(second))
        };
        (0..).zip(available_mib).map(look).collect()
    }

    #[test]
    fn a_shortage_begins_at_once_lasts_after_a_while_and_ends_when_enough_has_been_free_for_long() {
        let seen = follow(
            [[500; 10], [60; 10], [60; 10]]
                .concat()
                .into_iter()
                .chain([500; 100]),
        );
        assert_eq!(seen[9], Shortage::None);
        assert_eq!((seen[10], seen[24]), (Shortage::Short, Shortage::Short));
        assert_eq!((seen[25], seen[89]), (Shortage::Lasting, Shortage::Lasting));
        assert_eq!(seen[90], Shortage::None);
    }

    #[test]
    fn memory_that_comes_and_goes_changes_nothing_to_and_fro() {
        // Around the limit, then around what is enough.
        for (one, other) in [(90, 95), (180, 190)] {
            let seen = follow((0..1000).map(|second| if second % 20 < 10 { one } else { other }));
            let changes = seen.windows(2).filter(|two| two[0] != two[1]).count();
            assert!(changes <= 1, "{changes} changes");
            assert_ne!(seen.last(), Some(&Shortage::Lasting));
        }
    }

    #[test]
    fn programs_that_wait_for_memory_tell_that_it_is_short_whatever_is_available() {
        let mut monitor = MemoryMonitor::default();
        let mut look = |pressure, second| {
            let reading = MemoryReading {
                total: Memory::from_mib(924),
                available: Memory::from_mib(400),
                pressure: Some(pressure),
            };
            monitor.look(reading, Duration::from_secs(second))
        };
        assert_eq!(look(19.0, 0), Shortage::None);
        assert_eq!(look(20.0, 1), Shortage::Short);
        assert_eq!(look(12.0, 2), Shortage::Short);
        assert_eq!(look(12.0, 100), Shortage::Short, "it is not over yet");
        assert_eq!(look(5.0, 101), Shortage::Short);
        assert_eq!(look(5.0, 161), Shortage::None);
    }

    #[test]
    fn a_machine_that_does_not_tell_has_enough() {
        let reading = MemoryReading {
            total: Memory::ZERO,
            available: Memory::ZERO,
            pressure: None,
        };
        assert!(!reading.is_short());
    }
}
