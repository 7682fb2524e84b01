//! Sums the CPU and memory usage that agents measure for each function.

use std::{collections::BTreeMap, time::Duration};

use api::{
    FunctionName, NodeId, ReplicaId,
    leader::sync::{ReplicaReport, ReplicaUsage, SILENCE},
};

use crate::{
    leader::memory::LeaderMemory,
    nodes::NodePhase,
    placement::{Replica, capacity::Amounts},
    state::State,
    time::Moment,
};

/// Returns the current usage of each measured replica on a node that is up.
pub fn of_replicas<'a>(
    state: &'a State,
    memory: &'a LeaderMemory,
) -> impl Iterator<Item = (ReplicaId, &'a Replica, ReplicaUsage)> {
    state.replicas().iter().filter_map(|(id, replica)| {
        let node = state.node(replica.node)?;
        let usage = memory.report(replica.node, *id)?.usage?;
        (node.phase == NodePhase::Up).then_some((*id, replica.as_ref(), usage))
    })
}

/// Returns the current usage of each function that has a measured replica.
pub fn of_functions(state: &State, memory: &LeaderMemory) -> BTreeMap<FunctionName, Amounts> {
    let mut functions: BTreeMap<FunctionName, Amounts> = BTreeMap::new();
    for (_, replica, ReplicaUsage { cpu, memory, .. }) in of_replicas(state, memory) {
        let sum = functions.entry(replica.function.clone()).or_default();
        *sum = sum.plus(Amounts { memory, cpu });
    }
    functions
}

/// A function's accumulated usage.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Used {
    /// Processor time.
    pub cpu_time: Duration,
    /// Memory use multiplied by its duration, in gigabyte-seconds (1 GB is 10⁹ bytes).
    pub gigabyte_seconds: f64,
}

/// The CPU and memory usage that functions have accumulated since this leader was elected.
#[derive(Clone, Debug, Default)]
pub struct UsageTotals {
    functions: BTreeMap<FunctionName, Used>,
    /// The last reported CPU time of each replica. `None` if the replica was already running at its node's first report
    /// and has not been measured yet.
    replicas: BTreeMap<ReplicaId, Option<Duration>>,
    last_report: BTreeMap<NodeId, Moment>,
}

impl UsageTotals {
    /// Returns the accumulated usage of `function`.
    pub fn of(&self, function: &FunctionName) -> Used {
        self.functions.get(function).copied().unwrap_or_default()
    }

    /// Records the reports from `node` about all of its replicas.
    pub(crate) fn record(
        &mut self,
        state: &State,
        node: NodeId,
        reports: &BTreeMap<ReplicaId, ReplicaReport>,
        now: Moment,
    ) {
        let last = self.last_report.insert(node, now);
        // Count at most `SILENCE`, because the replicas may not have been running throughout a longer gap between
        // reports.
        let seconds = last.map_or(Duration::ZERO, |last| now.since(last).min(SILENCE));
        for (id, report) in reports {
            let Some(replica) = state.replica(*id) else {
                continue;
            };
            // A replica that was not in the node's first report must have started later, so count its CPU time from
            // zero.
            let known = self.replicas.entry(*id).or_insert(last.map(|_| Duration::ZERO));
            let Some(usage) = report.usage else { continue };
            let cpu_time = Duration::from_millis(usage.cpu_time_ms);
            let before = known.replace(cpu_time).unwrap_or(cpu_time);
            let used = self.functions.entry(replica.function.clone()).or_default();
            // A lower value means that the process was restarted.
            used.cpu_time += cpu_time.checked_sub(before).unwrap_or(cpu_time);
            used.gigabyte_seconds += usage.memory.bytes() as f64 / 1e9 * seconds.as_secs_f64();
        }
    }

    /// Forgets functions, replicas and nodes that were removed.
    pub(crate) fn forget_removed(&mut self, state: &State) {
        self.functions.retain(|name, _| state.function(name).is_some());
        self.replicas.retain(|id, _| state.replica(*id).is_some());
        self.last_report.retain(|node, _| state.node(*node).is_some());
    }
}

#[cfg(test)]
mod tests {
    use api::{Cpu, Memory};

    use super::*;
    use crate::{
        leader::sync::receive,
        testing::{World, bramble, moment, name, pi, report},
    };

    /// Reports this CPU time for each replica on Pi 1. `None` means that it has not been measured yet.
    fn report_usage(world: &World, memory: &mut LeaderMemory, second: u64, cpu_time_ms: Option<u64>) {
        let mut request = report(&world.state, 1);
        for replica in request.replicas.iter_mut().flat_map(BTreeMap::values_mut) {
            replica.usage = cpu_time_ms.map(|cpu_time_ms| ReplicaUsage {
                cpu_time_ms,
                cpu: Cpu::from_millis(200),
                memory: Memory::from_bytes(50_000_000),
            });
        }
        receive(&world.state, memory, pi(1), &request, moment(second * 1000)).unwrap();
    }

    fn used_ms(memory: &LeaderMemory) -> u128 {
        memory.usage.of(&name("env")).cpu_time.as_millis()
    }

    #[test]
    fn usage_is_accumulated_from_the_start_of_the_leaders_term() {
        let world = bramble().nodes(1).deployed("env").settled();
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        report_usage(&world, &mut memory, 0, None);
        report_usage(&world, &mut memory, 1, Some(90_000));
        assert_eq!(used_ms(&memory), 0, "earlier usage is excluded");
        report_usage(&world, &mut memory, 2, Some(90_500));
        report_usage(&world, &mut memory, 3, Some(90_500));
        assert_eq!(used_ms(&memory), 500);
        report_usage(&world, &mut memory, 4, Some(40));
        assert_eq!(used_ms(&memory), 540, "it was restarted");
        let world = world.scaled("env", 2).settled();
        report_usage(&world, &mut memory, 5, Some(40));
        assert_eq!(used_ms(&memory), 580, "a new replica's start-up is included");
        let gigabyte_seconds = memory.usage.of(&name("env")).gigabyte_seconds;
        assert!((gigabyte_seconds - 0.3).abs() < 1e-9, "{gigabyte_seconds}");
    }

    #[test]
    fn replicas_on_an_unreachable_node_have_no_known_usage() {
        let world = bramble().nodes(1).deployed("env").scaled("env", 2).settled();
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        report_usage(&world, &mut memory, 0, Some(0));
        let both = Amounts {
            memory: Memory::from_bytes(100_000_000),
            cpu: Cpu::from_millis(400),
        };
        assert_eq!(of_functions(&world.state, &memory), [(name("env"), both)].into());
        let world = world.down(1);
        assert_eq!(of_functions(&world.state, &memory), BTreeMap::new());
    }
}
