//! Scales idle functions to zero, if their labels, their lesson or the bramble's setting allow it
//! (docs/reference/openfaas.md, "Sleep"). The next call wakes them.
//!
//! The `make_way` module puts functions to sleep early. Each node separately freezes and unloads its cached replicas.

mod make_way;

use std::{collections::BTreeMap, time::Duration};

use api::{FunctionName, FunctionSpec, functions::spec::IDLE_LIMIT, leader::sync::Phase, message};

pub(crate) use make_way::{MakeWay, can_make_room};

use crate::{
    PlacementAction,
    functions::Mobility,
    state::{State, action::Action},
    time::Moment,
};

/// A function's call counts, summed over all gateways.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    /// The number of calls that have started.
    pub started: u64,
    /// The number of calls in flight.
    pub in_flight: u32,
}

/// Tracks the idle time of each function that is allowed to sleep.
#[derive(Clone, Debug, Default)]
pub struct IdleTracker(BTreeMap<FunctionName, IdleRecord>);

#[derive(Clone, Debug)]
struct IdleRecord {
    since: Moment,
    /// The number of calls that have started, and the function's version.
    uses: (u64, u64),
    wanted: u32,
}

impl State {
    /// Returns the idle time after which a function with `spec` goes to sleep, or `None` if it keeps running.
    pub fn idle_limit(&self, spec: &FunctionSpec) -> Option<Duration> {
        let sleeps_by_default = match Mobility::of(spec) {
            _ if self.is_task(spec) => true,
            Mobility::Free => self.is_in_lesson(spec.name.namespace()),
            // The function may be blinking a light or watching a button between calls.
            Mobility::DeviceBound => false,
        };
        let setting = self
            .sleep_after_s()
            .map(|seconds| Duration::from_secs(seconds.into()));
        spec.idle_limit(setting.or(sleeps_by_default.then_some(IDLE_LIMIT)))
    }

    /// Whether a function gives up its quota when another needs it. Even handouts that never sleep do, because a pupil
    /// can have more of them than the quota lets run.
    fn may_make_way(&self, spec: &FunctionSpec) -> bool {
        self.idle_limit(spec).is_some() || self.is_handout(&spec.name)
    }
}

impl IdleTracker {
    /// Returns the actions that put idle functions to sleep.
    pub fn decide(
        &mut self,
        state: &State,
        calls: &BTreeMap<FunctionName, Calls>,
        now: Moment,
    ) -> Vec<Action> {
        let previous = std::mem::take(&mut self.0);
        let mut actions = Vec::new();
        for (name, function) in state.functions() {
            if function.wanted == 0 || !state.may_make_way(&function.spec) {
                continue;
            }
            let calls = calls.get(name).copied().unwrap_or_default();
            // A starting replica is not idle, because its image may take a long time to arrive.
            let mut replicas = state.replicas_of(name);
            let is_busy =
                calls.in_flight > 0 || replicas.any(|(_, replica)| replica.phase == Phase::Starting);
            let (uses, wanted) = ((calls.started, function.version), function.wanted);
            let since = match previous.get(name) {
                // Scaling a function up counts as using it.
                Some(record) if !is_busy && record.uses == uses && record.wanted >= wanted => record.since,
                _ => now,
            };
            self.0.insert(name.clone(), IdleRecord { since, uses, wanted });
            let idle = now.since(since);
            if state
                .idle_limit(&function.spec)
                .is_some_and(|limit| idle >= limit)
            {
                let seconds = idle.as_secs();
                let reason = message!("scaling.idle", "it has not been called for {seconds} s", seconds);
                actions.push(PlacementAction::scale(name.clone(), 0, reason).into());
            }
        }
        actions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        SettingsAction,
        testing::{World, bramble, moment, name},
    };

    const MAY_SLEEP: &str =
        r#"env,"labels":{"com.openfaas.scale.zero":"true","com.openfaas.scale.zero-duration":"5m"}"#;

    fn deployed(function: &str) -> World {
        bramble().nodes(1).deployed(function).reported(Phase::Ready)
    }

    /// Runs the tracker at time `seconds`, with a total of `started` calls. Returns the reason if it puts the function
    /// to sleep.
    fn decide(idle: &mut IdleTracker, world: &World, seconds: u64, started: u64) -> Option<String> {
        let calls = Calls {
            started,
            in_flight: 0,
        };
        let calls = [(name("env"), calls)].into();
        let actions = idle.decide(&world.state, &calls, moment(seconds * 1000));
        actions.into_iter().next().map(|action| match action {
            Action::Placement(PlacementAction::ScaleFunction {
                replicas: 0, reason, ..
            }) => reason.into(),
            other => panic!("{other}"),
        })
    }

    #[test]
    fn a_function_sleeps_after_the_idle_time_in_its_label() {
        let (mut idle, world) = (IdleTracker::default(), deployed(MAY_SLEEP));
        assert_eq!(decide(&mut idle, &world, 0, 1), None);
        assert_eq!(decide(&mut idle, &world, 299, 1), None);
        assert_eq!(decide(&mut idle, &world, 300, 2), None, "it was called");
        assert_eq!(decide(&mut idle, &world, 599, 2), None);
        let reason = decide(&mut idle, &world, 600, 2).unwrap();
        assert_eq!(reason, "it has not been called for 300 s");
    }

    #[test]
    fn function_without_a_sleep_label_follows_the_global_sleep_setting() {
        let set = SettingsAction::SetSleep { after_s: Some(60) };
        let (mut idle, world) = (IdleTracker::default(), deployed("env").does(set.clone()));
        assert_eq!(decide(&mut idle, &world, 0, 1), None);
        assert_eq!(decide(&mut idle, &world, 59, 1), None);
        assert!(decide(&mut idle, &world, 60, 1).is_some());

        let opts_out = r#"env,"labels":{"com.openfaas.scale.zero":"false"}"#;
        let (mut idle, world) = (IdleTracker::default(), deployed(opts_out).does(set));
        assert_eq!(decide(&mut idle, &world, 0, 1), None);
        assert_eq!(decide(&mut idle, &world, 1_000_000, 1), None);
    }

    #[test]
    fn unlabelled_and_busy_functions_stay_awake() {
        let (mut idle, world) = (IdleTracker::default(), deployed("env"));
        assert_eq!(decide(&mut idle, &world, 0, 1), None);
        assert_eq!(decide(&mut idle, &world, 1_000_000, 1), None);

        let (mut idle, world) = (IdleTracker::default(), deployed(MAY_SLEEP));
        let calls = Calls {
            started: 1,
            in_flight: 1,
        };
        for seconds in [0, 1_000_000] {
            let calls = [(name("env"), calls)].into();
            let actions = idle.decide(&world.state, &calls, moment(seconds * 1000));
            assert!(actions.is_empty(), "a long call is never interrupted");
        }
    }
}
