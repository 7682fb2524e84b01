//! Finds updates of functions that do not work, and schedules that fail or need a clock that is not set.

use std::{collections::BTreeMap, time::Duration};

use api::{
    FunctionName, Message, ToMessage, message, nodes::sensors::Severity, problems::ProblemKind,
    v1::FunctionPhase,
};

use super::{Evidence, RECOVERY_TIME};
use crate::{
    access::visibility::is_private_function,
    functions::Function,
    nodes::NodePhase,
    problems::{Onset, Problem, Survey},
    queue::runs::last_failure,
    state::State,
    views::{summary, trial},
};

/// The time that the leader may take to reach a time server.
const CLOCK_TIME: Duration = Duration::from_mins(5);

pub(super) fn check(evidence: &Evidence<'_>, survey: &mut Survey) {
    check_updates(evidence, survey);
    check_schedules(evidence, survey);
}

/// Whether a function's failures are listed. Those of pupils are a normal part of a lesson, and may be private.
pub(super) fn is_listed(state: &State, name: &FunctionName) -> bool {
    state.pupil(name.namespace()).is_none()
        && !is_private_function(state, name)
        && state.suspension(name).is_none()
}

pub(super) fn function_problem(id: &str, name: &FunctionName, texts: [Message; 3]) -> Problem {
    let link = format!("/ui/functions/{}/{}", name.namespace(), name.name());
    Problem {
        function: Some(name.clone()),
        ..Problem::new(id, Severity::Warning, &link, texts)
    }
}

fn check_updates(&Evidence { state, memory, .. }: &Evidence<'_>, survey: &mut Survey) {
    for (name, function) in state.functions() {
        let Some(note) = trial::note(state, memory, function).filter(|_| is_listed(state, name)) else {
            continue;
        };
        let title = match function.fallback {
            Some(_) => message!(
                "problems.function-update",
                "The update of {name} does not work",
                name
            ),
            None => message!(
                "problems.function-unloadable",
                "The code of {name} cannot be loaded",
                name
            ),
        };
        let texts = [
            title,
            note,
            message!(
                "problems.function-update-fix",
                "Find the details with `bramble logs {name}`, then deploy a corrected version or the previous one (`bramble rollback {name}`).",
                name
            ),
        ];
        let problem = function_problem(&ProblemKind::FunctionUpdateFailed.id(name), name, texts);
        survey.add(problem, Onset::After(RECOVERY_TIME));
    }
}

fn check_schedules(evidence: &Evidence<'_>, survey: &mut Survey) {
    let Evidence { state, memory, .. } = *evidence;
    let scheduled = state
        .functions()
        .iter()
        .filter(|(name, function)| function.spec.schedule_annotation().is_some() && is_listed(state, name));
    let mut dead_letters = None;
    let mut needs_clock = false;
    for (name, function) in scheduled {
        needs_clock |= function
            .spec
            .schedule()
            .is_some_and(|schedule| schedule.needs_clock());
        let id = ProblemKind::ScheduleFailing.id(name);
        let dead_letter = dead_letters
            .get_or_insert_with(|| failed_last_runs(evidence))
            .remove(name);
        let last_run = last_failure(state, name).or(dead_letter);
        let Some(text) = failure(evidence, name, function).or(last_run) else {
            // A power cut or a deployment clears the record of failures, so only a successful call proves that the
            // problem has ended.
            if !memory.failures.last_call_succeeded(name, function) {
                survey.unknown.insert(id);
            }
            continue;
        };
        let texts = [
            message!(
                "problems.schedule-failing",
                "The scheduled function {name} is failing",
                name
            ),
            text,
            message!(
                "problems.schedule-failing-fix",
                "Find the cause with `bramble why {name}` and `bramble logs {name}`. The next successful run clears this problem.",
                name
            ),
        ];
        let problem = function_problem(&id, name, texts);
        let awaits_lost_node = state.wanted(function) > 0
            && state.nodes().values().any(|node| node.phase == NodePhase::Down)
            && state.replicas_of(name).all(|(_, replica)| {
                state
                    .node(replica.node)
                    .is_none_or(|node| node.phase == NodePhase::Down)
            });
        survey.add(
            problem,
            if awaits_lost_node {
                Onset::ListOnly
            } else {
                Onset::After(RECOVERY_TIME)
            },
        );
    }
    if needs_clock && !evidence.is_clock_set() {
        let texts = [
            message!("problems.clock", "The clock is not set"),
            message!(
                "problems.clock-text",
                "Schedules may run at the wrong time, or not at all."
            ),
            message!(
                "problems.clock-fix",
                "Set the clocks under Settings or with `bramble clock --set`."
            ),
        ];
        let problem = Problem::new(
            ProblemKind::ClockNotSet.as_str(),
            Severity::Warning,
            "/ui/settings#general",
            texts,
        );
        survey.add(problem, Onset::ExpectedFor(CLOCK_TIME));
    }
}

/// Returns the reason why a scheduled function cannot run, or why its calls fail.
fn failure(
    &Evidence { state, memory, .. }: &Evidence<'_>,
    name: &FunctionName,
    function: &Function,
) -> Option<Message> {
    if let Err(error) = function.spec.check_schedule() {
        return Some(error.message().sentence());
    }
    let replicas: Vec<_> = state.replicas_of(name).map(|(_, replica)| replica).collect();
    if !replicas.iter().any(|replica| state.is_serving(replica))
        && matches!(
            summary::phase(state, memory, name, function, &replicas, 0),
            FunctionPhase::Failing | FunctionPhase::Waiting
        )
    {
        return Some(summary::sentence(state, memory, name));
    }
    memory.failures.failing(name, function)
}

/// Returns the failure reason for each function whose latest triggered run, or a later call, became a dead letter.
fn failed_last_runs<'a>(evidence: &Evidence<'a>) -> BTreeMap<&'a FunctionName, Message> {
    let queue = evidence.state.queue();
    let failed = queue.calls().filter(|(_, call, batch)| {
        call.failed.is_some() && queue.fired(&call.function).is_some_and(|fired| batch.at >= fired)
    });
    failed
        .filter_map(|(_, call, _)| Some((&call.function, call.failure()?.sentence())))
        .collect()
}
