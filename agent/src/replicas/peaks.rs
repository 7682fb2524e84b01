//! Records the memory that replicas really use, and the kills that show when the node has too little.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionName, Memory, ReplicaId,
    leader::sync::DesiredReplica,
    memory::{Peak, RecentPeak, tuning::PEAK_WINDOW},
};

use super::{Replicas, plan::Now};
use crate::{
    engine::{Exhausted, ExitInfo, Measured, ObservedReplica, State},
    memory::kills::Recovery,
};

/// A function, its version, and the version of its source code.
pub(super) type Program = (FunctionName, u64, Option<u64>);

/// The memory that a program has used during its last calls, and during the last minutes.
#[derive(Clone, Debug, Default)]
pub(super) struct Peaks {
    of_calls: Peak,
    recent: RecentPeak,
}

fn program(desired: &DesiredReplica) -> Program {
    (desired.spec.name.clone(), desired.version, desired.source)
}

impl Replicas {
    /// Records the peaks and kills among these measurements. The replicas in `worked` have had a call since their last
    /// one. Returns whether a charge has changed.
    pub fn record_peaks(
        &mut self,
        measured: &BTreeMap<ReplicaId, Measured>,
        worked: &BTreeSet<ReplicaId>,
        now: Now,
    ) -> bool {
        for (replica, measured) in measured
            .iter()
            .filter(|(_, measured)| measured.peak > Memory::ZERO)
        {
            if let Some(program) = self.desired(*replica).map(program) {
                let parent = self.sandboxes.parents.get(replica).copied().unwrap_or_default();
                let (peaks, used) = (
                    self.peaks.entry(program).or_default(),
                    measured.peak.saturating_sub(parent),
                );
                peaks.of_calls.record(used, worked.contains(replica), now);
                peaks.recent.record(used, PEAK_WINDOW, now);
            }
        }
        // Time also passes for the programs that are not running.
        for peaks in self.peaks.values_mut() {
            peaks.recent.record(Memory::ZERO, PEAK_WINDOW, now);
        }
        let has_changed = self.share_peaks();
        let was_killed = measured.values().any(|measured| measured.was_killed);
        if was_killed {
            self.record_kill(now);
        }
        has_changed || was_killed
    }

    /// Gives each desired replica the peak of its program, and forgets the other programs. Returns whether a charge has
    /// changed.
    pub(super) fn share_peaks(&mut self) -> bool {
        let (earlier, mut has_changed) = (std::mem::take(&mut self.peaks), false);
        let Some(wanted) = self.wanted.as_ref().filter(|_| !earlier.is_empty()) else {
            return false;
        };
        for (replica, desired) in &wanted.replicas {
            let found = earlier.get_key_value(&program(desired));
            self.peaks
                .extend(found.map(|(program, peaks)| (program.clone(), peaks.clone())));
            if let Some(tracked) = self.tracked.get_mut(replica) {
                let before = tracked.overuse();
                tracked.peak = found.map(|(_, peaks)| peaks.of_calls.get());
                tracked.recent_peak = found.and_then(|(_, peaks)| peaks.recent.get());
                has_changed |= tracked.overuse() != before;
            }
        }
        has_changed
    }

    /// Records the machine's available memory, and returns whether that changes the capacity.
    pub fn set_available(&mut self, available: Memory, now: Now) -> bool {
        self.available = Some(available);
        let in_replicas: Memory = self.tracked.values().filter_map(|tracked| tracked.measured).sum();
        let found = available.saturating_add(in_replicas);
        let recovery = self
            .recovery
            .and_then(|recovery| recovery.after_reading(self.room(), found, now));
        std::mem::replace(&mut self.recovery, recovery) != recovery
    }

    /// Records a kill if a replica in this new listing has exited because the node ran out of memory.
    pub(super) fn notice_kills(&mut self, listed: &BTreeMap<ReplicaId, ObservedReplica>, now: Now) {
        let was_killed = listed.iter().any(|(replica, seen)| {
            let tracked = self
                .tracked
                .get(replica)
                .filter(|tracked| tracked.residence().holds_memory());
            let is_news =
                |tracked: &&super::TrackedReplica| !matches!(tracked.actual.listed(), Some(State::Exited(_)));
            match (&seen.state, tracked.filter(is_news)) {
                (State::Exited(exit), Some(tracked)) => {
                    self.ran_out_first(exit, tracked.measured.max(tracked.peak).unwrap_or_default())
                }
                _ => false,
            }
        });
        if was_killed {
            self.record_kill(now);
        }
    }

    /// Whether a container that had `used` this much was killed before it reached a limit of its own.
    fn ran_out_first(&self, exit: &ExitInfo, used: Memory) -> bool {
        // The readings are seconds apart, so the sum alone could blame the node for a container that grew quickly.
        let nearly_full = self
            .available
            .filter(|available| available.bytes() < self.capacity.bytes() / 6);
        let is_out_of_reach =
            |limit| nearly_full.is_some_and(|available| available.saturating_add(used) < limit);
        exit.out_of_memory
            && exit.memory_limit.is_none_or(|limit| match exit.exhausted {
                Exhausted::Limit => false,
                Exhausted::Node => true,
                Exhausted::Unknown => is_out_of_reach(limit),
            })
    }

    fn record_kill(&mut self, now: Now) {
        let entries = self.requests(now).entries;
        let loaded = entries.iter().filter(|entry| entry.residence.holds_memory());
        let charges = loaded
            .map(|entry| entry.charge.max(entry.peak.unwrap_or_default()))
            .sum();
        self.recovery = Some(Recovery::after_kill(self.recovery, self.room(), charges, now));
    }

    /// Returns the memory that apps leave for replicas.
    fn room(&self) -> Memory {
        self.capacity.saturating_sub(self.advice.app_memory)
    }
}
