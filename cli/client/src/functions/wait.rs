//! Waits until a function is ready, showing progress, and reports the reasons if it does not become ready.

use std::time::Duration;

use api::{FunctionName, leader::sync::Phase, v1};
use tokio::time::{Instant, sleep};

use super::describe;
use crate::{
    connection::connect::{self, Api},
    failure::{Exit, Failure},
    output::out::Out,
};

const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// How long a function may appear stuck before the command gives up. Offline nodes can come back, and a replica that
/// crashed once may start on the next attempt.
const STUCK_TIMEOUT: Duration = Duration::from_secs(15);

/// How long to retry an unresponsive bramble, which may be electing a leader.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The message ids that a node reports when it cannot provide a function's packages or data files.
const PACKAGE_FAILURES: [&str; 6] = [
    "files.no-room",
    "files.unavailable",
    "replicas.install-failed",
    "replicas.no-room-for-packages",
    "replicas.packages-not-locked",
    "replicas.wheel-unavailable",
];

/// Describes a replica that still serves the previous code because its node cannot install the packages.
fn package_failure(function: &v1::Function) -> Option<String> {
    let mut ready = function
        .placements
        .iter()
        .filter(|placement| placement.phase == Phase::Ready);
    let failed = ready.find(|placement| {
        let id = placement.reason.id();
        id.is_some_and(|id| PACKAGE_FAILURES.contains(&&*id.id))
    })?;
    Some(format!(
        "{} still runs the previous code: {}.",
        failed.node, failed.reason
    ))
}

/// The progress of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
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
    let code = function.source.map(|source| source.version);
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
        || package_failure(function).is_some()
    {
        Progress::Stuck
    } else {
        Progress::Working { ready, wanted }
    }
}

/// Waits up to `timeout` until the desired number of replicas run the latest version and no others remain.
///
/// # Errors
/// [`Failure`] with the reasons that the function is not ready.
pub(crate) async fn until_ready(
    api: &Api,
    name: &FunctionName,
    timeout: Duration,
    out: &Out,
) -> Result<(), Failure> {
    let started = Instant::now();
    let mut stuck_since = None;
    let mut unreachable_since = None;
    loop {
        let now = Instant::now();
        let timed_out = now.duration_since(started) > timeout;
        let function = match describe::read(api, name).await {
            Ok(function) => function,
            Err(failure) if failure.exit == Exit::Unreachable && !timed_out => {
                let since = *unreachable_since.get_or_insert(now);
                if now.duration_since(since) > UNREACHABLE_TIMEOUT {
                    out.clear_progress();
                    return Err(failure);
                }
                sleep(POLL_INTERVAL).await;
                continue;
            }
            Err(failure) => {
                out.clear_progress();
                return Err(failure);
            }
        };
        unreachable_since = None;
        let sentences =
            package_failure(&function).unwrap_or_else(|| describe::sentences(&function).join(" "));
        let state = progress(&function);
        match state {
            Progress::Ready { ready } => {
                out.clear_progress();
                let elapsed = started.elapsed().as_secs_f64();
                return out.line(match ready {
                    0 => format!("{} is scaled to zero.", connect::display_name(name)),
                    1 => format!("{} is ready after {elapsed:.1} s.", connect::display_name(name)),
                    n => format!(
                        "{} is ready with {n} replicas after {elapsed:.1} s.",
                        connect::display_name(name)
                    ),
                });
            }
            Progress::Working { ready, wanted } => {
                stuck_since = None;
                out.progress(&format!(
                    "{}: {ready} of {wanted} ready. {sentences}",
                    connect::display_name(name)
                ));
            }
            Progress::Stuck | Progress::Failed => {
                stuck_since.get_or_insert(now);
                out.progress(&format!("{}: {sentences}", connect::display_name(name)));
            }
        }
        let given_up = stuck_since.is_some_and(|since: Instant| now.duration_since(since) > STUCK_TIMEOUT);
        if timed_out || given_up || state == Progress::Failed {
            out.clear_progress();
            return Err(Failure::failed(format!(
                "{} is not ready after {:.0} s. {sentences}",
                connect::display_name(name),
                started.elapsed().as_secs_f64()
            )));
        }
        sleep(POLL_INTERVAL).await;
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
    fn failed_package_installation_is_reported() {
        let mut behind = function(1, &[("ready", 9, Some(9))], false);
        behind.source = Some(SourceInUse {
            runtime: Runtime::Python,
            version: 12,
        });
        let working = Progress::Working { ready: 0, wanted: 1 };
        for (id, expected) in [
            ("installing-packages", working),
            ("install-failed", Progress::Stuck),
        ] {
            let id = serde_json::json!({"id": format!("replicas.{id}")});
            behind.placements[0].reason =
                api::Message::from_parts("disk full", serde_json::from_value(id).unwrap());
            assert_eq!(progress(&behind), expected);
        }
        assert_eq!(
            package_failure(&behind).unwrap(),
            "pi still runs the previous code: disk full."
        );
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
