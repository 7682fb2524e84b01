//! Chooses the signal for each node's status light. The agent adds conditions that only it can detect.

use std::{cell::RefCell, collections::BTreeMap, time::Duration};

use api::{
    FunctionName, Generation, NodeId, Timestamp,
    leader::sync::{Orders, Phase},
    nodes::light::{Glow, Light, LightSignal, REPLICA_PIXELS, ReplicaLight},
};

use crate::{leader::memory::LeaderMemory, placement::Replica, state::State};

/// The longest time that a board blinks its light after a request to identify it.
pub const MAX_IDENTIFY_DURATION: Duration = Duration::from_secs(3600);

/// A node that serves fewer calls per second than this is shown as idle, because its last call was several seconds ago.
const MIN_WORKING_RATE: f64 = 0.1;

/// The leader's local time.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// The time on the leader's clock.
    pub wall: Timestamp,
    /// Minute of the day, local time.
    pub minute_of_day: u16,
}

/// Caches the number of serving replicas of each function until the routes change.
#[derive(Clone, Debug, Default)]
pub(super) struct ServingCounts(RefCell<(Generation, BTreeMap<FunctionName, usize>)>);

impl ServingCounts {
    fn of(&self, state: &State, function: &FunctionName) -> usize {
        let (revision, counts) = &mut *self.0.borrow_mut();
        if *revision != state.routes_revision() {
            *revision = state.routes_revision();
            counts.clear();
        }
        let count = || {
            state
                .replicas_of(function)
                .filter(|(_, replica)| state.is_serving(replica))
                .count()
        };
        *counts.entry(function.clone()).or_insert_with(count)
    }
}

/// Adds the status light signal to the leader's `orders` for `node`, and stores the signal in `memory`.
pub fn add_light(orders: &mut Orders, state: &State, memory: &mut LeaderMemory, node: NodeId, now: Now) {
    // For a brief sync request from a node with many replicas, reuse the previous signal. The node's next full request
    // updates the signal within a second.
    let last = memory
        .light(node)
        .filter(|last| orders.brief && last.replicas.len() == REPLICA_PIXELS);
    orders.light = last.cloned().unwrap_or_else(|| light(state, memory, node, now));
    memory.record_light(node, orders.light.clone());
}

/// Returns what the status light of `node` should show.
pub fn light(state: &State, memory: &LeaderMemory, node: NodeId, now: Now) -> Light {
    let mut replicas: Vec<&Replica> = state
        .replicas_on(node)
        .map(|(_, replica)| replica)
        .filter(|replica| !replica.is_draining())
        .collect();
    // Sort by function, so that all nodes' LED strips show the functions in the same order.
    replicas.sort_by(|a, b| a.function.cmp(&b.function));
    // Count each job worker as one call per second. The usual estimate would be wrong, because a job's calls are not
    // spread over all replicas.
    let ordinary: Vec<_> = replicas
        .iter()
        .copied()
        .filter(|replica| !memory.jobs.crews.contains(&replica.function))
        .collect();
    let calls_per_second = calls_per_second(state, memory, &ordinary) + memory.jobs.workers_on(node) as f64;
    let signal = light_signal(state, memory, node, &replicas, calls_per_second, now.wall);
    Light {
        // A leader that has lost its quorum is cut off, so the nodes that report to it show that signal too.
        says: if memory.standstill {
            signal.max(LightSignal::CutOff)
        } else {
            signal
        },
        calls_per_second,
        brightness: state.lights().brightness_at(now.minute_of_day),
        replicas: replicas
            .iter()
            .filter_map(|replica| {
                Some(ReplicaLight {
                    function: replica.function.clone(),
                    glow: glow(replica.phase)?,
                })
            })
            .take(REPLICA_PIXELS)
            .collect(),
    }
}

fn glow(phase: Phase) -> Option<Glow> {
    match phase {
        Phase::Ready => Some(Glow::Ready),
        Phase::Starting => Some(Glow::Starting),
        Phase::Frozen | Phase::Stopped => Some(Glow::Asleep),
        Phase::Failing | Phase::Draining => None,
    }
}

/// Returns the highest-priority signal that applies to `node`.
fn light_signal(
    state: &State,
    memory: &LeaderMemory,
    node: NodeId,
    replicas: &[&Replica],
    calls_per_second: f64,
    wall: Timestamp,
) -> LightSignal {
    if is_identifying(state, node, wall) {
        return LightSignal::Identify;
    }
    if state.node(node).is_some_and(|node| node.power.is_some()) {
        return LightSignal::ShuttingDown;
    }
    let problems = memory
        .reports
        .vitals(node)
        .map_or(&[][..], |vitals| vitals.problems.as_slice());
    if let Some(warning) = problems.iter().filter_map(|problem| problem.light).max() {
        return warning;
    }
    if replicas.iter().any(|replica| replica.phase == Phase::Starting) {
        return LightSignal::Starting;
    }
    match (state.leader() == Some(node), calls_per_second >= MIN_WORKING_RATE) {
        (true, true) => LightSignal::LeaderWorking,
        (true, false) => LightSignal::Leader,
        (false, true) => LightSignal::Working,
        (false, false) => LightSignal::Joined,
    }
}

/// Whether `node` should be blinking because a user asked to identify it. `MAX_IDENTIFY_DURATION` applies even if the
/// clock has been changed since the request.
fn is_identifying(state: &State, node: NodeId, wall: Timestamp) -> bool {
    let until = state.identify_until(node);
    until.is_some_and(|until| wall < until && until.since(wall) <= MAX_IDENTIFY_DURATION)
}

/// Estimates the calls per second that these replicas serve, assuming that a function's calls are spread evenly over
/// its ready replicas.
fn calls_per_second(state: &State, memory: &LeaderMemory, replicas: &[&Replica]) -> f64 {
    let share = |replica: &&Replica| {
        let rate = memory.rates.rate(&replica.function);
        (rate > 0.0 && state.is_serving(replica))
            .then(|| rate / memory.serving.of(state, &replica.function).max(1) as f64)
    };
    replicas
        .iter()
        .filter_map(share)
        .fold(0.0, |sum, share| sum + share)
}

#[cfg(test)]
mod tests;
