//! Every transition of a replica's [`Residence`].
//!
//! ```text
//! Unloaded ◄─► Waiting ──► Loading ──► Busy ◄─► Idle ──► Frozen ──► Busy
//!     ▲                                          │         │
//!     └─────────────── Unloading ◄───────────────┴─────────┘
//! ```
//!
//! A step causes a transition when it begins. The other transitions follow from calls, probes and listings.

use api::memory::Residence;

use super::{
    plan::{Now, Step},
    tracked::TrackedReplica,
};
use crate::memory::{Class, Need};

/// A replica's residence, and the time at which it began.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stay {
    residence: Residence,
    since: Now,
}

impl TrackedReplica {
    pub(super) fn residence(&self) -> Residence {
        self.stay.residence
    }

    pub(super) fn since(&self) -> Now {
        self.stay.since
    }

    fn enter(&mut self, residence: Residence, since: Now) {
        if residence != self.residence() {
            self.stay = Stay { residence, since };
        }
        self.is_held &= residence == Residence::Frozen;
    }

    /// Makes the transition that the beginning of `step` causes.
    pub(super) fn enter_step(&mut self, step: &Step, now: Now) {
        let next = match step {
            Step::Start { .. } => Residence::Loading,
            Step::Freeze { .. } => Residence::Frozen,
            Step::Stop { .. } | Step::Unload { .. } if self.residence().holds_memory() => {
                Residence::Unloading
            }
            Step::Stop { .. } | Step::Unload { .. } | Step::Thaw { .. } => return,
        };
        self.enter(next, now);
    }

    /// Makes the transition that the latest facts call for, if any.
    pub(super) fn advance(&mut self, now: Now) {
        self.update_demand(now);
        let next = if self.actual.busy.is_some() {
            match self.residence() {
                Residence::Loading if self.history.is_ready() => Residence::Busy,
                unchanged => unchanged,
            }
        } else if self.actual.address().is_some() {
            self.residence_with_process(now)
        } else {
            self.residence_without_process(now)
        };
        self.enter(next, now);
    }

    fn residence_with_process(&self, now: Now) -> Residence {
        if self.actual.is_frozen() && self.history.is_ready() {
            Residence::Frozen
        } else if self.history.is_starting(now) && now >= self.busy_until() {
            Residence::Loading
        } else if self.need() == Need::Call || now < self.busy_until() {
            Residence::Busy
        } else {
            Residence::Idle
        }
    }

    fn residence_without_process(&self, now: Now) -> Residence {
        let is_needed = self.need() == Need::Call || !self.history.is_presumed_ready();
        match self.class {
            // A reservation outlasts a crash, so the restart does not queue.
            Class::Reserved if self.residence().holds_memory() => Residence::Loading,
            Class::Reserved => Residence::Waiting,
            Class::Cached if is_needed && now >= self.actual.retry_at => Residence::Waiting,
            Class::Cached | Class::Leaving => Residence::Unloaded,
        }
    }
}
