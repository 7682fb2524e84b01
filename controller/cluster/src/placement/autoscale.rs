//! Scales functions by load: up immediately, and down only after a quiet period.
//!
//! ```text
//! replicas = total load ÷ target load per replica, rounded up, between min and max
//! ```
//!
//! Load is measured as requests in flight, requests per second, CPU use or queued calls, and includes failed requests.
//! A function without scaling labels uses requests in flight or requests per second, whichever needs more replicas. A
//! replica count set by a user stays until the load needs more. [`mod@crate::placement::plan`] wakes functions that
//! were scaled to zero.

mod alert;
mod policy;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use api::{Cpu, FunctionName, Message, NodeId, message};

pub use alert::after_alert;
pub use policy::{Measure, Policy, Target};

use crate::{
    PlacementAction,
    functions::Function,
    placement::schedule::{Draft, PlacementRequest, Reason},
    state::{State, action::Action},
    time::Moment,
};

/// The time between two load samples. Nodes report their load once a second.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(900);

/// How long a function stays on its fewest replicas after a call has written files.
const WRITER_MEMORY: Duration = Duration::from_secs(3600);

/// The total load of one function across all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Load {
    /// Requests in flight, including those waiting for a replica.
    pub in_flight: u32,
    /// Requests finished per second, averaged over the last few seconds.
    pub per_second: f64,
    /// CPU use, averaged over the last few seconds.
    pub cpu: Cpu,
    /// Unfinished queued calls.
    pub queued: u32,
}

impl Load {
    /// Adds 25%, so that small variations in load do not remove a replica that will soon be needed again.
    fn with_headroom(self) -> Self {
        Self {
            in_flight: self.in_flight.saturating_add(self.in_flight / 4),
            per_second: self.per_second * 1.25,
            cpu: self.cpu.saturating_add(Cpu::from_millis(self.cpu.millis() / 4)),
            queued: self.queued.saturating_add(self.queued / 4),
        }
    }
}

/// Tracks each function's recommended replica counts over the last few minutes.
#[derive(Clone, Debug, Default)]
pub struct Autoscaler {
    last_sample: Option<Moment>,
    /// The newest version of any function at the last sample.
    newest_version: u64,
    histories: BTreeMap<FunctionName, History>,
    /// The functions whose calls write files, with the version that last did so, and when.
    writers: BTreeMap<FunctionName, (u64, Moment)>,
}

#[derive(Clone, Debug, Default)]
struct History {
    /// Requests in flight at the last sample. Used to ignore a spike that lasts only one sample.
    in_flight: u32,
    /// The replica counts that recent load samples needed, with headroom, oldest first. The first entry may be older
    /// than the scale-down window.
    recommended: VecDeque<(Moment, u32)>,
}

impl Autoscaler {
    /// Whether a scaling decision is due. That happens once a second, and immediately after a deployment that may have
    /// set fewer replicas than the load needs.
    pub fn is_due(&self, state: &State, now: Moment) -> bool {
        let is_early = self
            .last_sample
            .is_some_and(|sampled| now.since(sampled) < SAMPLE_INTERVAL);
        let is_short = |name: &FunctionName, function: &Function| {
            let last = self
                .histories
                .get(name)
                .and_then(|history| history.recommended.back());
            last.is_some_and(|(_, enough)| *enough > function.wanted)
        };
        let mut functions = state.functions().iter();
        !is_early
            || functions
                .any(|(name, function)| function.version > self.newest_version && is_short(name, function))
    }

    /// Records that a call of `function` has written files. Calls take turns only within a replica, so more replicas would
    /// make them conflict. The function therefore scales only if one of its labels asks for that.
    pub fn note_writer(&mut self, function: &Function, now: Moment) {
        let is_set = |key: &str| {
            function
                .spec
                .labels
                .contains_key(&format!("com.openfaas.scale.{key}"))
        };
        if !["max", "type", "target", "target-proportion"]
            .into_iter()
            .any(is_set)
        {
            self.writers
                .insert(function.spec.name.clone(), (function.number(), now));
        }
    }

    /// Returns the actions for the current load. `draft` determines how many replicas fit.
    pub fn decide(
        &mut self,
        mut draft: Draft<'_>,
        loads: &BTreeMap<FunctionName, Load>,
        now: Moment,
    ) -> Vec<Action> {
        let state = draft.state;
        (self.last_sample, self.newest_version) = (Some(now), newest_version(state));
        self.histories.retain(|name, _| state.function(name).is_some());
        self.writers.retain(|name, (number, at)| {
            state.function(name).map(Function::number) == Some(*number) && now.since(*at) < WRITER_MEMORY
        });
        let functions = state.functions().iter();
        functions
            .filter_map(|(name, function)| {
                let policy = Policy::of(&function.spec).filter(|_| state.wanted(function) > 0);
                let Some(policy) = policy else {
                    self.histories.remove(name);
                    return None;
                };
                let (replicas, reason) = if self.writers.contains_key(name) {
                    self.histories.remove(name);
                    (function.scaled_by_load && function.wanted > policy.min).then(|| {
                        let reason = message!(
                            "scaling.writes-files",
                            "its calls write files, which would conflict on several replicas"
                        );
                        (policy.min, reason)
                    })?
                } else {
                    let load = loads.get(name).copied().unwrap_or_default();
                    let history = self.histories.entry(name.clone()).or_default();
                    history.evaluate(&mut draft, function, &policy, load, now)?
                };
                Some(Action::Placement(PlacementAction::scale(
                    name.clone(),
                    replicas,
                    reason,
                )))
            })
            .collect()
    }
}

/// Returns the function that `action` scales, and the kind of change: `up`, `down`, `sleep` (to zero) or `wake` (from
/// zero).
pub fn decision(state: &State, action: &Action) -> Option<(FunctionName, &'static str)> {
    let Action::Placement(
        PlacementAction::ScaleFunction { name, replicas, .. }
        | PlacementAction::Rescale { name, replicas, .. },
    ) = action
    else {
        return None;
    };
    let kind = match (state.function(name)?.wanted, *replicas) {
        (0, _) => "wake",
        (_, 0) => "sleep",
        (before, now) if now > before => "up",
        _ => "down",
    };
    Some((name.clone(), kind))
}

/// Returns the newest version of any function.
fn newest_version(state: &State) -> u64 {
    let versions = state.functions().values().map(|function| function.version);
    versions.max().unwrap_or_default()
}

impl History {
    /// Returns the new number of replicas and the reason, or `None` if it is unchanged.
    fn evaluate<'a>(
        &mut self,
        draft: &mut Draft<'a>,
        function: &'a Function,
        policy: &Policy,
        load: Load,
        now: Moment,
    ) -> Option<(u32, Message)> {
        let sustained = Load {
            in_flight: load
                .in_flight
                .min(std::mem::replace(&mut self.in_flight, load.in_flight)),
            ..load
        };
        let (recommended, reason) = policy.recommend(sustained);
        self.recommended
            .push_back((now, policy.recommend(sustained.with_headroom()).0));
        let is_covered = |(at, _): &(Moment, u32)| now.since(*at) >= policy.window;
        // Keep one entry from before the scale-down window, as proof that the history covers the whole window.
        while self.recommended.get(1).is_some_and(is_covered) {
            self.recommended.pop_front();
        }
        if recommended > function.wanted {
            let allowed = recommended.min(draft.state.max_replicas(&function.spec, function.wanted));
            let (fitting, is_measured) = fitting(draft, function, allowed);
            let reason = if fitting < allowed {
                message!(
                    "scaling.limited-by-nodes",
                    "{reason}; the Pis only have room for {most}",
                    reason,
                    most = fitting
                )
            } else if allowed < recommended {
                message!(
                    "scaling.limited-by-quota",
                    "{reason}; the namespace's quota only allows {most}",
                    reason,
                    most = allowed
                )
            } else {
                reason
            };
            // Replicas that have had to leave a crowded node would otherwise stay listed as missing.
            let gives_up = is_measured && function.scaled_by_load && fitting < function.wanted;
            return (fitting > function.wanted || gives_up).then_some((fitting, reason));
        }
        if !function.scaled_by_load || !self.recommended.front().is_some_and(is_covered) {
            return None;
        }
        let peak = self.recommended.iter().map(|(_, number)| *number).max()?;
        (peak < function.wanted).then(|| {
            let seconds = policy.window.as_secs();
            (
                peak,
                message!(
                    "scaling.load-dropped",
                    [
                        "1 replica would have been enough for the last {seconds} s",
                        "{count} replicas would have been enough for the last {seconds} s"
                    ],
                    count = peak,
                    seconds
                ),
            )
        })
    }
}

/// Returns how many replicas of `function` fit, up to `wanted`. Room is left for one replica of another function, and a
/// version that is not serving yet is not scaled up. Also returns whether measured memory sets the limit.
fn fitting<'a>(draft: &mut Draft<'a>, function: &'a Function, wanted: u32) -> (u32, bool) {
    let state = draft.state;
    let (mut counts, mut serving, mut is_proven) = (BTreeMap::<NodeId, u32>::new(), 0, false);
    for (_, replica) in state.replicas_of(&function.spec.name) {
        if state.is_up(replica.node) && !replica.is_draining() {
            *counts.entry(replica.node).or_default() += 1;
        }
        if state.is_serving(replica) {
            serving += 1;
            is_proven |= replica.version == function.target_version();
        }
    }
    let wanted = if is_proven { wanted } else { wanted.min(serving) };
    let running: u32 = counts.values().sum();
    for number in running..wanted {
        let node = match draft.schedule(PlacementRequest::of(function), &counts) {
            Ok(node) => node,
            Err(reasons) => {
                // During an update, there is one extra replica.
                let most = number.saturating_sub(1).max(running.min(function.wanted));
                let is_in_use = reasons
                    .values()
                    .any(|reason| matches!(reason, Reason::MemoryInUse { .. }));
                return (most, is_in_use && most >= function.replicas_when_woken());
            }
        };
        draft.add(node, function);
        *counts.entry(node).or_default() += 1;
    }
    (wanted, false)
}
