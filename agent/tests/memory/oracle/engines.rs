//! The invariants about engines whose starts hang.

use api::leader::sync::Phase;

use crate::{
    script::{Condition, Ms, index_of},
    world::World,
};

/// The time within which work must leave a Pi whose starts hang. A slow card can triple the usual half minute.
const STUCK_NOTICED: Ms = 32_000;

/// The time within which a repaired engine must be trusted again, even on a bad card.
const RECOVERY: Ms = 15_000;

impl World {
    /// Whether the starts on `pi` hang, which it has yet to find out. [`Self::check_engine`] limits that time.
    pub(super) fn is_secretly_stuck(&self, pi: usize) -> bool {
        self.pis[pi].engine.condition == Condition::Stuck && !self.pis[pi].starts_hang
    }

    pub(super) fn check_engine(&mut self, index: usize) {
        let pi = &self.pis[index];
        if !pi.engine.works() {
            self.oracle.broken_at.insert(index, self.now);
        }
        let has_just_broken = self
            .oracle
            .broken_at
            .get(&index)
            .is_some_and(|at| self.now < at + RECOVERY);
        if pi.starts_hang && !has_just_broken {
            return self.fail("a working engine is condemned", format!("pi{index}"));
        }
        if pi.engine.condition != Condition::Stuck {
            return;
        }
        let patience = STUCK_NOTICED
            * if self.outcome.counts.contains_key("crawling engine") {
                3
            } else {
                1
            };
        let stranded = pi.engine.containers.iter().find(|(replica, container)| {
            let placed = self
                .leader
                .state
                .replica(**replica)
                .filter(|placed| placed.phase == Phase::Starting);
            let has_refuge = |function: usize| {
                let is_refuge = |other: usize| {
                    let is_steady = self
                        .oracle
                        .broken_at
                        .get(&other)
                        .is_none_or(|at| self.now > at + RECOVERY);
                    is_steady && self.script.functions[function].charge_mib() <= self.sure_cache_mib(other)
                };
                (0..self.pis.len()).any(is_refuge)
            };
            container
                .creating_since()
                .is_some_and(|since| self.now > since.max(pi.condition_since) + patience)
                && placed.is_some_and(|placed| {
                    self.leader.state.replicas_of(&placed.function).count() == 1
                        && has_refuge(index_of(&placed.function))
                })
        });
        if let Some((replica, _)) = stranded {
            self.fail(
                "a Pi whose starts hang keeps its work",
                format!("{replica} on pi{index}"),
            );
        }
    }
}
