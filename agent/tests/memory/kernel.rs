//! Imitates the kernel's accounts of memory, and its killing of handlers when a Pi runs out.

use std::collections::{BTreeMap, BTreeSet};

use agent::engine::Measured;
use api::{Memory, ReplicaId};

use crate::world::World;

/// A Pi runs out once it exceeds its capacity by that divided by this number, which the system's reserve has to spare.
const SLACK_DIVISOR: u32 = 6;

impl World {
    /// Returns the MiB that functions, apps and other programs really hold on `pi`.
    pub(crate) fn used_mib(&self, pi: usize) -> u32 {
        let pi = &self.pis[pi];
        let containers = pi.engine.containers.values();
        let replicas: u32 = containers
            .map(|container| container.used_mib(&self.script.functions))
            .sum();
        replicas + pi.app_mib + pi.intruder_mib
    }

    pub(crate) fn available(&self, pi: usize) -> Memory {
        Memory::from_mib(self.pis[pi].capacity_mib.saturating_sub(self.used_mib(pi)))
    }

    /// Kills the handlers of the largest replicas until the rest fits. Their watchdogs stay ready.
    pub(crate) fn kill_if_full(&mut self, index: usize) {
        let capacity = self.pis[index].capacity_mib;
        while self.used_mib(index) > capacity + capacity / SLACK_DIVISOR {
            let (pi, functions) = (&mut self.pis[index], &self.script.functions);
            let greedy =
                pi.engine.containers.iter_mut().filter(|(_, container)| {
                    container.used_mib(functions) > functions[container.function].mib
                });
            let Some((&replica, victim)) = greedy.max_by_key(|(_, container)| container.used_mib(functions))
            else {
                return;
            };
            victim.has_worked = false;
            pi.killed.insert(replica);
            self.trace(format_args!("pi{index} kills the handlers of {replica}"));
            self.count("kill");
            self.check_kill(index);
            self.kill_handlers(|call| call.is_at(replica));
        }
    }

    /// Measures the replicas that have had calls, or `all`, as the agent does.
    pub(crate) fn measure(&mut self, index: usize, all: bool) {
        let (now, available, activity) = (self.time(), self.available(index), self.activity(index));
        let pi = &mut self.pis[index];
        let has_worked = |replica: &&ReplicaId| {
            activity[replica].started > pi.measured_calls.get(replica).copied().unwrap_or(0)
        };
        let worked: BTreeSet<_> = activity.keys().filter(has_worked).copied().collect();
        pi.measured_calls = activity
            .iter()
            .map(|(replica, calls)| (*replica, calls.ended()))
            .collect();

        let mut measured = BTreeMap::new();
        for replica in pi
            .replicas
            .runs()
            .into_keys()
            .filter(|replica| all || worked.contains(replica))
        {
            let Some(container) = pi.engine.containers.get(&replica) else {
                continue;
            };
            let (function, was_killed) = (
                &self.script.functions[container.function],
                pi.killed.remove(&replica),
            );
            let memory = Memory::from_mib(container.used_mib(&self.script.functions));
            let peak = if was_killed {
                Memory::from_mib(function.used_mib)
            } else {
                memory
            };
            if container.has_worked && pi.replicas.desired(replica).is_some() {
                self.oracle
                    .measured_at
                    .entry((container.function, container.version))
                    .or_insert(self.now);
            }
            let peak = peak.saturating_add(container.parent());
            measured.insert(
                replica,
                Measured {
                    memory,
                    peak,
                    was_killed,
                    ..Measured::default()
                },
            );
        }
        pi.replicas.set_sandboxes(pi.engine.stock(self.now));
        let mut has_changed = pi.replicas.record_peaks(&measured, &worked, now);
        if all {
            pi.replicas.set_measured(
                &measured
                    .iter()
                    .map(|(replica, used)| (*replica, used.memory))
                    .collect(),
            );
            has_changed |= pi.replicas.set_available(available, now);
        }
        if has_changed {
            self.wake(index);
        }
    }
}
