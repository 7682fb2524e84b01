//! What Run and Check need to know about a function's latest version, which they use even if an older one serves.

use api::{FunctionName, Message, ReplicaId, Timestamp, leader::sync::Phase, v1::TrialResult};

use super::{problem, status_text, trial};
use crate::{
    functions::fallback::Stage,
    leader::{memory::LeaderMemory, trials::LASTING_FAILURE},
    placement::{Replica, probation::load::last_error},
    state::State,
    time::has_passed,
};

/// Whether it is not known yet if the latest version of the function `name` can start.
pub fn is_trial_pending(state: &State, memory: &LeaderMemory, name: &FunctionName) -> bool {
    let function = state.function(name);
    function.is_some_and(|function| trial::of(state, memory, function).result == TrialResult::Pending)
}

/// Like [`problem`], but counts only the replicas of the latest version. One that cannot load its code is failing and
/// still accepts runs, so report this only after an attempt has been refused.
pub fn latest_problem(
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    wall: Timestamp,
) -> Option<Message> {
    let function = state.function(name)?;
    if memory.start_blocker(state, function).is_some() {
        return Some(status_text(state, memory, name));
    }
    let replicas = Vec::from_iter(state.replicas_of(name).filter(|(_, replica)| {
        replica.version == function.version && state.is_up(replica.node) && !replica.is_draining()
    }));
    if replicas
        .iter()
        .any(|(_, replica)| replica.phase != Phase::Failing)
    {
        return None;
    }
    let trial = trial::of(state, memory, function);
    let explanation = || {
        trial
            .note
            .clone()
            .map_or_else(|| status_text(state, memory, name), |note| note.text)
    };
    if replicas.is_empty() {
        let is_given_up = function.stage() == Some(Stage::Failed) && function.fallback_code().is_none();
        let is_stuck = is_given_up || trial.result == TrialResult::Blocked;
        return is_stuck
            .then(explanation)
            .or_else(|| problem(state, memory, name, wall));
    }
    // Until the trial has failed, an error from loading is about earlier code.
    let keeps_failing = |(id, replica): &(ReplicaId, &Replica)| {
        has_passed(replica.since, LASTING_FAILURE, wall)
            && last_error(memory.report(replica.node, *id)).is_none()
    };
    (trial.result == TrialResult::Failed || replicas.iter().all(keeps_failing)).then(explanation)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, bramble, changed, moment, name};

    /// Returns whether calls have a problem, and the one that runs have, long after the last change.
    fn problems(world: &World) -> (bool, Option<Message>) {
        let (state, wall) = (&world.state, Timestamp::from_millis(1 << 40));
        let memory = LeaderMemory::new(state, moment(0));
        let for_calls = problem(state, &memory, &name("env"), wall);
        (
            for_calls.is_some(),
            latest_problem(state, &memory, &name("env"), wall),
        )
    }

    #[test]
    fn runs_wait_for_the_latest_version_unless_it_fits_nowhere_or_keeps_failing() {
        let serving = || bramble().pi(1).deployed("env").settled();
        let starting = serving().deployed("env").planned();
        assert_eq!(problems(&starting), (false, None));

        let failing = starting.does(changed(2, 1, Phase::Failing));
        let too_large = serving()
            .deployed(r#"env,"requests":{"memory":"64Gi"}"#)
            .planned();
        for (world, cause) in [(failing, "is failing"), (too_large, "memory")] {
            let (for_calls, for_runs) = problems(&world);
            assert!(!for_calls && for_runs.unwrap().contains(cause), "{cause}");
        }
    }
}
