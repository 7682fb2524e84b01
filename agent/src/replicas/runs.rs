//! Keeps a replica running, and adjusts its CPU priority, while it hosts console runs.

use api::ReplicaId;

use super::{LAST_GENERATION, Replicas, TrackedReplica, handles::SharedReplicas, plan::Now};

/// Calls [`crate::engine::Engine::set_low_priority`].
pub(crate) type SetPriority = Box<dyn Fn(&str, bool) + Send + Sync>;

/// The console runs of one replica.
#[derive(Clone, Debug, Default)]
pub(super) struct RunCounts {
    pub(super) claims: u32,
    /// How many of the runs check a pupil's program.
    pub(super) checks: u32,
    low_priority: u32,
}

/// A guard that undoes a change by calling its closure on drop.
struct Undo<F: Fn()>(F);

impl<F: Fn()> Drop for Undo<F> {
    fn drop(&mut self) {
        self.0();
    }
}

impl Replicas {
    /// Resets the drain timer of replicas that have console runs, so that the runs can finish. If a replica must stop
    /// sooner, the leader stops its runs.
    pub(super) fn wait_for_runs(&mut self, now: Now) {
        if self.generation() != Some(LAST_GENERATION) {
            for known in self.tracked.values_mut().filter(|known| known.runs.claims > 0) {
                known.actual.unwanted_since = known.actual.unwanted_since.and(Some(now));
            }
        }
    }
}

impl SharedReplicas {
    /// Calls `count` with 1 now, and with -1 when the returned guard is dropped.
    fn count_until_dropped(
        &self,
        replica: ReplicaId,
        count: impl Fn(&mut TrackedReplica, i32) + Send,
    ) -> impl Send {
        let apply = move |delta| {
            if let Some(known) = self.lock().tracked.get_mut(&replica) {
                count(known, delta);
            }
            self.wake_reconciler();
        };
        apply(1);
        Undo(move || apply(-1))
    }

    /// Keeps a replica running until the returned guard is dropped, even if its function is scaled down or rebalanced.
    pub(crate) fn claim(&self, replica: ReplicaId, is_check: bool) -> impl Send {
        self.count_until_dropped(replica, move |known, step| {
            known.runs.claims = known.runs.claims.saturating_add_signed(step);
            if is_check {
                known.runs.checks = known.runs.checks.saturating_add_signed(step);
            }
        })
    }

    /// Lowers the replica's CPU priority until the returned guard is dropped.
    pub(crate) fn lower_priority(&self, replica: ReplicaId, set: &SetPriority) -> impl Send {
        self.count_until_dropped(replica, move |known, step| {
            known.runs.low_priority = known.runs.low_priority.saturating_add_signed(step);
            if let Some(seen) = &known.actual.seen {
                set(&seen.run, known.runs.low_priority > 0);
            }
        })
    }
}
