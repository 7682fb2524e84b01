//! Decides whether this node is short of memory.
//!
//! ```text
//! none ── too little is free ──► short ── still, after a while ──► lasting
//!   ▲                              │                                  │
//!   └──────────── enough has been free for a while ───────────────────┘
//! ```
//!
//! The logic is pure, with readings and time passed in. During a shortage, [`crate::memory`] unloads idle
//! replicas. If it lasts, the leader places no new replicas on the node (`cluster::placement::schedule`).

use std::time::Duration;

use api::{Memory, nodes::facts::Shortage};

/// How long an uninterrupted shortage takes to become `Shortage::Lasting`. Stopping a few replicas to free memory takes
/// about this long.
const LASTING_AFTER: Duration = Duration::from_secs(15);

/// A shortage ends once enough memory has been free for this long. The wait is needed because new replicas take a while
/// to use their memory.
const RECOVERY_TIME: Duration = Duration::from_secs(60);

/// Memory is short if processes have waited for it during this percentage of the last minute, and little is available.
/// Pressure alone proves nothing, because a container at its own limit causes it too.
const PRESSURE: f64 = 20.0;

/// The memory of a machine at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryReading {
    /// The memory visible to the operating system, or zero if unknown.
    pub(crate) total: Memory,
    /// Memory that could still be used without swapping.
    pub(crate) available: Memory,
    /// The percentage of the last minute in which any process waited for memory, if the kernel tracks it.
    pub(crate) pressure: Option<f64>,
}

impl MemoryReading {
    /// Returns the threshold below which available memory counts as short: a tenth of the total, clamped to 48–256 MiB.
    /// That is enough for one more replica on a small board and for occasional system tasks.
    fn low_threshold(&self) -> u64 {
        let (min, max) = (Memory::from_mib(48).bytes(), Memory::from_mib(256).bytes());
        (self.total.bytes() / 10).clamp(min, max)
    }

    fn is_short(&self) -> bool {
        let is_known = self.total > Memory::ZERO;
        let has_pressure = self.pressure.is_some_and(|pressure| pressure >= PRESSURE);
        is_known && (self.available.bytes() < self.low_threshold() || has_pressure && !self.is_enough())
    }

    fn is_enough(&self) -> bool {
        self.available.bytes() >= 2 * self.low_threshold()
    }
}

/// Tracks a machine's memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryMonitor {
    shortage: Shortage,
    short_since: Option<Duration>,
    enough_since: Option<Duration>,
    fine_since: Option<Duration>,
}

impl MemoryMonitor {
    /// Records the reading at `now`, and returns the resulting shortage.
    pub(crate) fn update(&mut self, reading: MemoryReading, now: Duration) -> Shortage {
        let since = |since: Option<Duration>, condition: bool| condition.then(|| since.unwrap_or(now));
        self.short_since = since(self.short_since, reading.is_short());
        self.enough_since = since(self.enough_since, reading.is_enough());
        self.fine_since = since(self.fine_since, !reading.is_short());
        let has_lasted = |since: Option<Duration>, time: Duration| {
            since.is_some_and(|since| now.saturating_sub(since) >= time)
        };
        self.shortage = match self.shortage {
            _ if has_lasted(self.short_since, LASTING_AFTER) => Shortage::Lasting,
            _ if has_lasted(self.enough_since, RECOVERY_TIME) => Shortage::None,
            Shortage::None if self.short_since.is_some() => Shortage::Short,
            // Free memory is still low, but has stayed above the lower threshold, so new replicas are accepted again.
            Shortage::Lasting if has_lasted(self.fine_since, RECOVERY_TIME) => Shortage::Short,
            shortage => shortage,
        };
        self.shortage
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a 1 GB Pi, given its available memory at each second.
    fn simulate(available_mib: impl IntoIterator<Item = u32>) -> Vec<Shortage> {
        let mut monitor = MemoryMonitor::default();
        let update = |(second, available)| {
            let reading = MemoryReading {
                total: Memory::from_mib(924),
                available: Memory::from_mib(available),
                pressure: None,
            };
            monitor.update(reading, Duration::from_secs(second))
        };
        (0..).zip(available_mib).map(update).collect()
    }

    #[test]
    fn memory_shortage_escalates_over_time_and_ends_after_recovery() {
        let states = simulate(
            [[500; 10], [60; 10], [60; 10]]
                .concat()
                .into_iter()
                .chain([500; 100]),
        );
        assert_eq!(states[9], Shortage::None);
        assert_eq!((states[10], states[24]), (Shortage::Short, Shortage::Short));
        assert_eq!((states[25], states[89]), (Shortage::Lasting, Shortage::Lasting));
        assert_eq!(states[90], Shortage::None);
    }

    #[test]
    fn shortage_state_is_stable_when_free_memory_fluctuates() {
        // Oscillates around the lower threshold, and then around the upper one.
        for (low, high) in [(90, 95), (180, 190)] {
            let states = simulate((0..1000).map(|second| if second % 20 < 10 { low } else { high }));
            let changes = states.windows(2).filter(|pair| pair[0] != pair[1]).count();
            assert!(changes <= 1, "{changes} changes");
            assert_ne!(states.last(), Some(&Shortage::Lasting));
        }
    }

    #[test]
    fn memory_pressure_counts_only_while_little_is_available() {
        let is_short = |pressure, available| {
            let reading = MemoryReading {
                total: Memory::from_mib(924),
                available: Memory::from_mib(available),
                pressure: Some(pressure),
            };
            reading.is_short()
        };
        assert!(!is_short(19.0, 150) && is_short(20.0, 150));
        assert!(!is_short(90.0, 400), "one container is at its own limit");
    }

    #[test]
    fn unknown_memory_is_treated_as_sufficient() {
        let reading = MemoryReading {
            total: Memory::ZERO,
            available: Memory::ZERO,
            pressure: None,
        };
        assert!(!reading.is_short());
    }
}
