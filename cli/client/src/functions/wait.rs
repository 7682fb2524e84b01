//! Waits until a function's latest version has started, showing progress, and reports the reasons if it does not.

use std::time::Duration;

use api::{
    FunctionName, Message,
    backoff::Backoff,
    leader::sync::Phase,
    v1::{self, TrialResult},
};
use clap::Args;
use http::Method;
use tokio::time::{Instant, sleep};

use super::describe;
use crate::{
    connection::connect::{self, Api},
    failure::{Exit, Failure},
    output::{out::Out, table},
};

/// The pauses between requests. They start short, because a change of code takes only a moment.
const POLL_INTERVALS: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(300));

/// How long a version may stay untried before the bramble is asked to try it, because the function may be asleep.
const TRIAL_DELAY: Duration = Duration::from_millis(100);

/// How often that request is repeated, because a new leader does not know about it.
const TRIAL_INTERVAL: Duration = Duration::from_secs(5);

/// How long a function may appear stuck before the command gives up. Offline nodes can come back, and a replica that
/// crashed once may start on the next attempt.
const STUCK_TIMEOUT: Duration = Duration::from_secs(15);

/// How long to retry an unresponsive bramble, which may be electing a leader.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Whether and how long a command waits for its update of a function.
#[derive(Args, Clone, Debug)]
pub(crate) struct WaitFlags {
    /// Do not wait to see whether an updated function starts
    #[arg(long)]
    no_wait: bool,

    /// Maximum time to wait for each function, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u32,
}

impl WaitFlags {
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.into())
    }

    /// Waits until the latest version has started, unless the user has asked not to.
    ///
    /// # Errors
    /// [`Failure`] with the reason why it cannot start, and the version that serves.
    pub(crate) async fn until_started(
        &self,
        api: &Api,
        name: &FunctionName,
        out: &Out,
    ) -> Result<(), Failure> {
        if self.no_wait {
            return Ok(());
        }
        until(Goal::Started, api, name, self.timeout(), out).await
    }
}

/// The condition that a command waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Goal {
    /// The latest version has started.
    Started,
    /// It has also replaced all other replicas.
    Ready,
    /// The desired number of replicas is ready. No version is tried for this, which would wake a function.
    Scaled,
}

/// The progress of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Started,
    Ready {
        ready: usize,
    },
    Working {
        ready: usize,
        wanted: usize,
    },
    Stuck,
    /// The update has been given up.
    Failed,
}

/// Returns the rollout progress of `function`. Only replicas of the latest version are considered, and a replica is
/// ready only if it also has the latest source code.
fn progress(function: &v1::Function) -> Progress {
    let wanted = usize::try_from(function.status.replicas).unwrap_or(usize::MAX);
    // Runs that write files raise the version of the code beyond the latest version's number.
    let latest = function.trial.as_ref().map_or(u64::MAX, |trial| trial.latest);
    let code = function.source.map(|source| source.version.min(latest));
    let is_new = |placement: &&v1::Placement| placement.version >= function.version;
    let new: Vec<&v1::Placement> = function.placements.iter().filter(is_new).collect();
    let is_ready = |placement: &&&v1::Placement| placement.phase == Phase::Ready && placement.source >= code;
    let ready = new.iter().filter(is_ready).count();
    let surplus = function.placements.len().saturating_sub(wanted);
    if let Some(fallback) = &function.fallback {
        let is_starting = new.iter().any(|placement| placement.phase == Phase::Starting);
        match (fallback.is_final, is_starting) {
            (true, _) => Progress::Failed,
            (false, true) => Progress::Working { ready, wanted },
            (false, false) => Progress::Stuck,
        }
    } else if ready >= wanted && surplus == 0 {
        Progress::Ready { ready }
    } else if new.iter().any(|placement| placement.phase == Phase::Failing)
        || !function.refusals.is_empty()
        || function
            .trial
            .as_ref()
            .is_some_and(|trial| trial.result != TrialResult::Failed && trial.cause.is_some())
    {
        Progress::Stuck
    } else {
        Progress::Working { ready, wanted }
    }
}

/// Returns the progress of `function` towards `goal`. The leader judges the trial, so a single crash or a result of the
/// previous version is no failure. A leader of the previous release reports no trial.
fn progress_towards(goal: Goal, function: &v1::Function) -> Progress {
    let trial = function.trial.as_ref().filter(|_| goal != Goal::Scaled);
    match trial.map(|trial| trial.result) {
        Some(TrialResult::Failed) => Progress::Failed,
        Some(TrialResult::Blocked) => Progress::Stuck,
        Some(TrialResult::Pending) => Progress::Working {
            ready: 0,
            wanted: usize::try_from(function.status.replicas)
                .unwrap_or(usize::MAX)
                .max(1),
        },
        Some(TrialResult::Passed) if goal == Goal::Started => Progress::Started,
        Some(TrialResult::Passed) | None => progress(function),
    }
}

/// Explains why `function` is not ready.
fn explanation(function: &v1::Function) -> String {
    let trial = function.trial.as_ref();
    let reason = trial.and_then(|trial| {
        let cause = || {
            let text = format!(
                "version {} cannot start: {}",
                trial.latest,
                trial.cause.as_ref()?.text
            );
            Some(Message::from(text).sentence())
        };
        trial.note.as_ref().map(|note| note.text.clone()).or_else(cause)
    });
    let mut text = reason
        .map(String::from)
        .unwrap_or_else(|| describe::sentences(function).join(" "));
    if trial.is_some_and(|trial| trial.result == TrialResult::Failed && trial.serving == trial.latest) {
        text.push_str(" No earlier version serves instead, so calls fail until you deploy a fix.");
    }
    table::plain(&text)
}

/// Waits up to `timeout` until the latest version has passed its trial, the desired number of replicas run it, and no
/// others remain.
///
/// # Errors
/// [`Failure`] with the reasons that the function is not ready, and the version that serves.
pub(crate) async fn until_ready(
    api: &Api,
    name: &FunctionName,
    timeout: Duration,
    out: &Out,
) -> Result<(), Failure> {
    until(Goal::Ready, api, name, timeout, out).await
}

/// Like [`until_ready`], but leaves a function without replicas asleep.
pub(crate) async fn until_scaled(
    api: &Api,
    name: &FunctionName,
    timeout: Duration,
    out: &Out,
) -> Result<(), Failure> {
    until(Goal::Scaled, api, name, timeout, out).await
}

async fn until(
    goal: Goal,
    api: &Api,
    name: &FunctionName,
    timeout: Duration,
    out: &Out,
) -> Result<(), Failure> {
    let result = poll(goal, api, name, timeout, out).await;
    out.clear_progress();
    out.line(result?)
}

/// Fetches a function from the leader. Another node's copy may still describe the previous version.
async fn read_current(api: &Api, name: &FunctionName) -> Result<v1::Function, Failure> {
    let path = describe::path(name);
    let response = match api.get_response(&path).await {
        Ok(response) => response,
        Err(failure) => return Err(api.with_suggestion(failure, name).await),
    };
    if response.stale().is_some() {
        let name = connect::display_name(name);
        return Err(Failure::new(
            Exit::Unreachable,
            format!(
                "the bramble has no leader, so it cannot tell whether {name} has started. Run `bramble why {name}` later."
            ),
        ));
    }
    response
        .json(&format!("{}{path}", api.base()))
        .map_err(|error| api.failure(error))
}

/// Returns the line that reports success.
async fn poll(
    goal: Goal,
    api: &Api,
    name: &FunctionName,
    timeout: Duration,
    out: &Out,
) -> Result<String, Failure> {
    let (started, shown) = (Instant::now(), connect::display_name(name));
    let (mut stuck_since, mut unreachable_since) = (None, None);
    let (mut polls, mut ask_at) = (0, started + TRIAL_DELAY);
    loop {
        if polls > 0 {
            sleep(POLL_INTERVALS.nth(polls - 1)).await;
        }
        polls += 1;
        let now = Instant::now();
        let timed_out = now.duration_since(started) > timeout;
        let function = match read_current(api, name).await {
            Ok(function) => function,
            Err(failure) if failure.exit == Exit::Unreachable && !timed_out => {
                if now.duration_since(*unreachable_since.get_or_insert(now)) > UNREACHABLE_TIMEOUT {
                    return Err(failure);
                }
                continue;
            }
            Err(failure) => return Err(failure),
        };
        unreachable_since = None;
        let result = function.trial.as_ref().map(|trial| trial.result);
        if goal != Goal::Scaled && result == Some(TrialResult::Pending) && Instant::now() >= ask_at {
            // If this is refused, the function's status says why.
            let path = format!("{}/trial", describe::path(name));
            let response = api
                .send_bytes(Method::POST, &path, Vec::new(), Duration::ZERO)
                .await;
            if response.is_ok_and(|response| !response.status.is_server_error()) {
                (polls, ask_at) = (1, now + TRIAL_INTERVAL);
            }
        }
        let (sentences, elapsed) = (explanation(&function), started.elapsed().as_secs_f64());
        match progress_towards(goal, &function) {
            Progress::Started => return Ok(format!("{shown} has started after {elapsed:.1} s.")),
            Progress::Ready { ready: 0 } => return Ok(format!("{shown} is scaled to zero.")),
            Progress::Ready { ready: 1 } => return Ok(format!("{shown} is ready after {elapsed:.1} s.")),
            Progress::Ready { ready } => {
                return Ok(format!(
                    "{shown} is ready with {ready} replicas after {elapsed:.1} s."
                ));
            }
            Progress::Failed => return Err(Failure::failed(format!("{shown}: {sentences}"))),
            Progress::Working { ready, wanted } => {
                stuck_since = None;
                out.progress(&format!("{shown}: {ready} of {wanted} ready. {sentences}"));
            }
            Progress::Stuck => {
                stuck_since.get_or_insert(now);
                out.progress(&format!("{shown}: {sentences}"));
            }
        }
        let given_up = stuck_since.is_some_and(|since: Instant| now.duration_since(since) > STUCK_TIMEOUT);
        if timed_out || given_up {
            return Err(Failure::failed(format!(
                "{shown} is not ready after {elapsed:.0} s. {sentences}"
            )));
        }
    }
}

#[cfg(test)]
mod tests {
    use api::{functions::source::Runtime, v1::SourceInUse};

    use super::*;

    /// Builds a function at version 9. Each replica is given as (phase, version, source version).
    fn function(wanted: u32, replicas: &[(&str, u64, Option<u64>)], refused: bool) -> v1::Function {
        let placement = |(phase, version, source): &(&str, u64, Option<u64>)| {
            serde_json::json!({"replica": "r1", "node": "pi", "node_id": "00000000000000000000000000000001",
                "phase": phase, "reason": "", "restarts": 0, "version": version, "source": source})
        };
        let refusals = if refused {
            serde_json::json!([{"node": "pi", "reason": "no memory"}])
        } else {
            serde_json::json!([])
        };
        serde_json::from_value(serde_json::json!({
            "name": "f", "image": "x", "namespace": "openfaas-fn", "labels": {}, "annotations": {}, "version": 9,
            "replicas": wanted, "createdAt": "", "placements": replicas.iter().map(placement).collect::<Vec<_>>(),
            "refusals": refusals, "sentences": [], "why": [], "events": [], "invocations_by_code": {},
        }))
        .unwrap()
    }

    #[test]
    fn only_replicas_of_the_new_version_make_an_update_ready() {
        let old = function(1, &[("ready", 7, None)], false);
        assert_eq!(progress(&old), Progress::Working { ready: 0, wanted: 1 });
        let both = function(1, &[("ready", 7, None), ("ready", 9, None)], false);
        assert_eq!(progress(&both), Progress::Working { ready: 1, wanted: 1 });
        let new = function(1, &[("ready", 9, None)], false);
        assert_eq!(progress(&new), Progress::Ready { ready: 1 });
    }

    fn on_trial(result: TrialResult, serving: u64) -> v1::Function {
        let trial = v1::Trial {
            latest: 9,
            serving,
            result,
            cause: (result == TrialResult::Failed)
                .then(|| Message::from("handler.py, line 3: SyntaxError").into()),
            note: None,
        };
        v1::Function {
            trial: Some(trial),
            ..function(1, &[("ready", 9, None)], false)
        }
    }

    #[test]
    fn ready_replica_does_not_count_until_its_version_has_passed() {
        for (result, expected) in [
            (TrialResult::Pending, Progress::Working { ready: 0, wanted: 1 }),
            (TrialResult::Blocked, Progress::Stuck),
            (TrialResult::Failed, Progress::Failed),
            (TrialResult::Passed, Progress::Ready { ready: 1 }),
        ] {
            let function = on_trial(result, 7);
            assert_eq!(progress_towards(Goal::Ready, &function), expected);
            assert_eq!(
                progress_towards(Goal::Scaled, &function),
                Progress::Ready { ready: 1 }
            );
        }
    }

    #[test]
    fn failed_first_deployment_is_explained_with_its_cause() {
        let text = explanation(&on_trial(TrialResult::Failed, 9));
        assert!(
            text.contains("start: handler.py, line 3: SyntaxError. No earlier version serves"),
            "{text}"
        );
    }

    #[test]
    fn a_serving_fallback_does_not_make_an_update_ready() {
        for (wanted, is_final, expected) in [
            (1, true, Progress::Failed),
            (1, false, Progress::Stuck),
            (0, false, Progress::Stuck),
        ] {
            let mut function = function(wanted, &[("ready", 7, None)][..wanted as usize], false);
            function.fallback = Some(v1::Fallback {
                version: 7,
                image: "x".to_owned(),
                is_final,
            });
            assert_eq!(progress(&function), expected);
        }
    }

    #[test]
    fn function_is_ready_once_every_replica_has_the_latest_code() {
        let with_code = |codes: [Option<u64>; 2]| {
            let source = SourceInUse {
                runtime: Runtime::Python,
                version: 12,
            };
            v1::Function {
                source: Some(source),
                ..function(2, &codes.map(|code| ("ready", 9, code)), false)
            }
        };
        for codes in [[Some(12), Some(9)], [Some(12), None]] {
            let expected = Progress::Working { ready: 1, wanted: 2 };
            assert_eq!(progress(&with_code(codes)), expected, "{codes:?}");
        }
        // Another user may have saved a newer version in the meantime.
        let all = with_code([Some(12), Some(13)]);
        assert_eq!(progress(&all), Progress::Ready { ready: 2 });
    }

    #[test]
    fn node_that_cannot_provide_code_which_has_passed_is_reported() {
        let mut behind = function(2, &[("ready", 9, Some(9))], false);
        behind.trial = on_trial(TrialResult::Passed, 9).trial;
        behind.trial.as_mut().unwrap().cause = Some(Message::from("pi cannot run it yet: disk full").into());
        assert_eq!(progress_towards(Goal::Ready, &behind), Progress::Stuck);
        assert!(explanation(&behind).ends_with("pi cannot run it yet: disk full."));
    }

    #[test]
    fn rollout_progress_follows_the_state_of_the_replicas() {
        let state = |wanted, replicas: &[_], refused| progress(&function(wanted, replicas, refused));
        assert_eq!(state(0, &[], false), Progress::Ready { ready: 0 });
        assert_eq!(state(1, &[("failing", 9, None)], false), Progress::Stuck);
        assert_eq!(state(2, &[("ready", 9, None)], true), Progress::Stuck);
        assert_eq!(
            state(2, &[("ready", 9, None), ("starting", 9, None)], false),
            Progress::Working { ready: 1, wanted: 2 }
        );
    }
}
