//! Finds apps that have stopped or have no room for a copy, and schedules that fail.

use std::{collections::BTreeMap, time::Duration};

use api::{
    FunctionName, Message, ToMessage, message,
    nodes::sensors::Severity,
    v1::{AppPhase, FunctionPhase},
};

use super::Evidence;
use crate::{
    access::visibility::is_private_function,
    apps,
    functions::Function,
    nodes::NodePhase,
    problems::{Onset, Problem, Survey},
    views::{engine, summary},
};

/// How long to wait before recording a failure, so that restarts and retries can fix it.
const RECOVERY_TIME: Duration = Duration::from_secs(45);

/// The time that an app may take to start, which includes pulling its images.
const START_TIME: Duration = Duration::from_mins(30);

/// The time that the leader may take to reach a time server.
const CLOCK_TIME: Duration = Duration::from_mins(5);

pub(super) fn check(evidence: &Evidence<'_>, survey: &mut Survey) {
    check_apps(evidence, survey);
    check_copies(evidence, survey);
    check_schedules(evidence, survey);
}

fn check_apps(&Evidence { state, memory, .. }: &Evidence<'_>, survey: &mut Survey) {
    for (name, app) in state.apps().iter().filter(|(_, app)| !app.stopped) {
        let id = format!("app-stopped:{name}");
        let (phase, mut text) = apps::view::phase(memory.nodes(state), name, app);
        let home = state.node(app.home.node);
        let docker = home.and_then(|node| engine::warning(memory, app.home.node, node));
        if docker
            .as_ref()
            .is_some_and(|warning| warning.severity == Severity::Notice)
        {
            survey.unknown.insert(id);
            continue;
        }
        let onset = match phase {
            AppPhase::Running => continue,
            _ if docker.is_some() => Onset::ListOnly,
            AppPhase::Offline if home.is_some() => Onset::ListOnly,
            AppPhase::Offline | AppPhase::Failing | AppPhase::Stopped => Onset::After(RECOVERY_TIME),
            AppPhase::Starting | AppPhase::Stopping | AppPhase::Moving | AppPhase::Restoring => {
                Onset::ExpectedFor(START_TIME)
            }
        };
        let fix = if let Some(warning) = docker {
            text = message!(
                "problems.app-without-docker",
                "Docker is not responding on its Pi, {node}.",
                node = state.node_name(app.home.node)
            );
            warning.cure
        } else if phase == AppPhase::Offline {
            message!(
                "problems.app-offline-fix",
                "Bring its Pi back, or recover the app from a standby copy or a backup."
            )
        } else {
            message!(
                "problems.app-stopped-fix",
                "Find the cause with `bramble app logs {name}`. If you no longer need the app, stop or remove it.",
                name
            )
        };
        let texts = [
            message!("problems.app-stopped", "The app {name} is not running", name),
            text,
            fix,
        ];
        survey.add(
            Problem::new(&id, Severity::Serious, &format!("/ui/apps/{name}"), texts),
            onset,
        );
    }
}

fn check_copies(&Evidence { state, memory, .. }: &Evidence<'_>, survey: &mut Survey) {
    let nodes = memory.nodes(state);
    for (name, app) in state
        .apps()
        .iter()
        .filter(|(_, app)| state.node(app.home.node).is_some())
    {
        let id = format!("app-copies:{name}");
        // The free space means little while a copy is being written, or while the volumes are out of reach.
        if app.updates.pending.is_some()
            || nodes.apps.copy(&app.home).is_none()
            || apps::plan::check_source(nodes, app).is_err()
        {
            survey.unknown.insert(id);
        } else if let Some(reason) = apps::copies::room::shortage(nodes, name, app) {
            let texts = [
                message!(
                    "problems.app-copies",
                    "There is no room for another copy of the app {name}",
                    name
                ),
                message!(
                    "problems.app-copies-text",
                    "Its next update must give up an earlier copy, or go without a new one ({reason}).",
                    reason
                ),
                message!(
                    "problems.app-copies-fix",
                    "Delete the earlier copies that you no longer need, or move the app to a larger disk."
                ),
            ];
            let problem = Problem::new(&id, Severity::Warning, &format!("/ui/apps/{name}"), texts);
            survey.add(problem, Onset::After(RECOVERY_TIME));
        }
    }
}

fn check_schedules(evidence: &Evidence<'_>, survey: &mut Survey) {
    let Evidence { state, memory, .. } = *evidence;
    // Skip pupils' functions, because their failures are a normal part of a lesson and may be private.
    let scheduled = state.functions().iter().filter(|(name, function)| {
        function.spec.schedule_annotation().is_some()
            && state.pupil(name.namespace()).is_none()
            && !is_private_function(state, name)
            && state.suspension(name).is_none()
    });
    let mut dead_letters = None;
    let mut needs_clock = false;
    for (name, function) in scheduled {
        needs_clock |= function
            .spec
            .schedule()
            .is_some_and(|schedule| schedule.needs_clock());
        let id = format!("schedule-failing:{name}");
        let dead_letter = dead_letters
            .get_or_insert_with(|| failed_last_runs(evidence))
            .remove(name);
        let Some(text) = failure(evidence, name, function).or(dead_letter) else {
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
        let link = format!("/ui/functions/{}/{}", name.namespace(), name.name());
        let problem = Problem {
            function: Some(name.clone()),
            ..Problem::new(&id, Severity::Warning, &link, texts)
        };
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
        let problem = Problem::new("clock-not-set", Severity::Warning, "/ui/settings#general", texts);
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
