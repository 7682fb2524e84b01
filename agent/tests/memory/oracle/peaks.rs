//! The invariants about the memory that replicas really use.

use api::{ReplicaId, leader::sync::DesiredReplica};

use crate::{
    script::{Ms, index_of},
    world::World,
};

/// The time within which every Pi must know of a measurement.
const KNOWN_AFTER: Ms = 4500;

/// A call that has waited this long may be served on its function's request.
const ENDLESS_WAIT: Ms = 9000;

/// The longest that a series of kills may last while the Pi could shed replicas.
const SHED_WITHIN: Ms = 30_000;

/// A series of kills has ended after this long without one.
const CALM_AFTER: Ms = 15_000;

impl World {
    /// Returns the MiB that every Pi must know this version to need.
    fn known_mib(&self, index: usize, version: u64) -> u32 {
        let (function, measured_at) = (
            &self.script.functions[index],
            self.oracle.measured_at.get(&(index, version)),
        );
        let is_known = measured_at.is_some_and(|at| self.now >= at + KNOWN_AFTER);
        if is_known {
            function.used_mib.max(function.mib)
        } else {
            function.mib
        }
    }

    /// Whether a replica of `function` could run within the charge of the container `host`, as two small versions do.
    pub(super) fn could_share(&self, pi: usize, host: ReplicaId, function: usize, guest: ReplicaId) -> bool {
        let containers = &self.pis[pi].engine.containers;
        let version = self.pis[pi]
            .replicas
            .desired(guest)
            .map(|desired| desired.version);
        let version = version.or(containers.get(&guest).map(|container| container.version));
        let (host, sizes) = (&containers[&host], &self.script.functions[function]);
        host.function == function
            && Some(host.version) != version
            && (2 * sizes.used_mib.min(sizes.mib) < sizes.mib || host.is_pulling())
    }

    /// Whether the container of `replica` runs within the charge of a newer version.
    pub(super) fn shares_charge(&self, pi: usize, replica: ReplicaId) -> bool {
        let containers = &self.pis[pi].engine.containers;
        let old = &containers[&replica];
        let mut newer = containers.iter().filter(|(_, new)| new.version > old.version);
        newer.any(|(new, _)| self.could_share(pi, *new, old.function, replica))
    }

    /// Checks that a cached replica which is about to load fits beside the others, at the sizes that are known.
    pub(super) fn check_charges(&mut self, pi: usize, replica: ReplicaId, desired: &DesiredReplica) {
        let index = index_of(&desired.spec.name);
        let containers = &self.pis[pi].engine.containers;
        let others = self
            .cached(pi)
            .filter(|(other, _)| !self.shares_charge(pi, *other));
        let others: Vec<_> = others.map(|(other, _)| &containers[&other]).collect();
        let sizes = others
            .iter()
            .map(|other| (other.function, other.version))
            .chain([(index, desired.version)]);
        let (known, requested) = sizes.fold((0, 0), |(known, requested), (index, version)| {
            (
                known + self.known_mib(index, version),
                requested + self.script.functions[index].mib,
            )
        });
        let is_exempt = self.script.functions[index].reserved > 0
            || others.is_empty()
            || others
                .iter()
                .any(|other| other.function == index && other.version != desired.version)
            || self.calls.values().any(|call| {
                call.is_at(replica) && (call.parent.is_some() || self.now >= call.since + ENDLESS_WAIT)
            })
            || self.pis[pi].replicas.generation() != self.leader.state.generation(self.pis[pi].id);
        if known > requested && known > self.cache_mib(pi) && !is_exempt {
            let details = format!("{replica} makes {known} of {} MiB", self.cache_mib(pi));
            self.fail(
                "a replica is loaded although the measurements leave no room",
                details,
            );
        }
    }

    /// Checks that a Pi whose kernel kills handlers sheds the replicas that their functions can do without.
    pub(crate) fn check_kill(&mut self, pi: usize) {
        let (since, last) = self.oracle.kills.entry(pi).or_insert((self.now, self.now));
        if self.now > std::mem::replace(last, self.now) + CALM_AFTER {
            *since = self.now;
        }
        let is_overdue = self.now > *since + SHED_WITHIN;
        let state = &self.leader.state;
        let placed: Vec<_> = state
            .replicas_on(self.pis[pi].id)
            .filter(|(_, replica)| !replica.is_draining())
            .collect();
        let has_spare = placed.into_iter().any(|(id, replica)| {
            let function = &self.script.functions[index_of(&replica.function)];
            let all = state
                .replicas_of(&replica.function)
                .filter(|(_, other)| !other.is_draining());
            function.used_mib > function.mib
                && self.pis[pi].engine.life(id).is_some()
                && all.count() > function.reserved.max(1) as usize
        });
        if is_overdue && has_spare {
            self.fail("the kernel keeps killing", format!("pi{pi}"));
        }
    }
}
