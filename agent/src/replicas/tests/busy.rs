//! Tests the liveness probe against a server that handles one request at a time.

use super::*;
use crate::replicas::plan::{Actual, drained_at};

/// The time from one probe that times out to the next.
const PERIOD: u64 = 3;

const WAITING: Activity = Activity {
    started: 1,
    in_flight: 1,
    unanswered: 1,
    answered: 0,
    depth: 0,
    is_calling: false,
    has_scheduled_run: false,
    idle_for: None,
};

/// Fails every probe for up to `seconds`, and returns the second in which the replica is restarted.
fn restarted_at(world: &mut World, seconds: u64, activity: impl Fn(u64) -> Activity) -> Option<u64> {
    (0..seconds / PERIOD)
        .map(|probe| 1 + probe * PERIOD)
        .find(|second| {
            world.wait(secs(PERIOD));
            world
                .replicas
                .set_activity(&[(R1, activity(*second))].into(), world.now);
            world.probe_result(R1, Err("no response"));
            matches!(world.reconcile()[..], [Step::Stop { .. }])
        })
}

fn limited() -> World {
    World::with_ready(function(r#","envVars":{"exec_timeout":"2m"}"#))
}

#[test]
fn busy_replica_gets_no_new_calls_but_is_neither_failing_nor_restarted() {
    let mut world = limited();
    assert_eq!(restarted_at(&mut world, 120, |_| WAITING), None);
    let report = world.report(R1);
    assert_eq!((report.phase, report.limit_s), (Phase::Starting, Some(120)));
    // The last probe was sent before the call ended.
    assert_eq!(restarted_at(&mut world, PERIOD, |_| Activity::default()), None);
    world.probe_result(R1, Ok(()));
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 0));
}

#[test]
fn hung_replica_is_restarted_once_its_calls_have_ended_or_run_out_of_time() {
    let until_30 = |second| if second < 30 { WAITING } else { Activity::default() };
    assert_eq!(restarted_at(&mut limited(), 600, until_30), Some(37));
    assert_eq!(restarted_at(&mut limited(), 600, |_| WAITING), Some(130));
}

#[test]
fn each_response_gives_the_remaining_calls_more_time() {
    let progress = |second| Activity {
        answered: second / 100,
        ..WAITING
    };
    assert_eq!(restarted_at(&mut limited(), 600, progress), None);
}

#[test]
fn without_a_time_limit_only_a_call_that_awaits_its_response_may_take_long() {
    let streaming = Activity {
        unanswered: 0,
        ..WAITING
    };
    let unlimited = || World::with_ready(function(""));
    assert_eq!(restarted_at(&mut unlimited(), 3600, |_| WAITING), None);
    assert_eq!(restarted_at(&mut unlimited(), 600, |_| streaming), Some(70));
}

#[test]
fn configured_liveness_probe_ignores_calls() {
    let configured = function(r#","annotations":{"com.openfaas.health.http.failureThreshold":"3"}"#);
    assert_eq!(
        restarted_at(&mut World::with_ready(configured), 60, |_| WAITING),
        Some(7)
    );
}

#[test]
fn busy_replica_leaves_the_route_even_if_its_readiness_probe_passes() {
    let mut world = limited();
    world.replicas.set_activity(&[(R1, WAITING)].into(), world.now);
    let (_, run) = world.replicas.running().remove(&R1).unwrap();
    for (kind, passes, phase) in [
        (ProbeKind::Liveness, false, Phase::Ready),
        (ProbeKind::Liveness, false, Phase::Ready),
        (ProbeKind::Liveness, false, Phase::Starting),
        (ProbeKind::Readiness, true, Phase::Starting),
        (ProbeKind::Liveness, true, Phase::Ready),
    ] {
        let result = passes.then_some(()).ok_or_else(Message::default);
        world.replicas.record_probe(R1, &run, kind, result, world.now);
        assert_eq!(world.phase(R1), phase);
    }
}

#[test]
fn scheduled_run_outlasts_the_time_that_calls_get_to_drain_or_respond() {
    let run = Activity {
        has_scheduled_run: true,
        ..WAITING
    };
    assert_eq!(restarted_at(&mut limited(), 300, |_| run), None);

    let stops_at = |has_scheduled_run| {
        let actual = Actual {
            routable: true,
            in_flight: 1,
            has_scheduled_run,
            ..Actual::default()
        };
        drained_at(&actual, secs(60), secs(0))
    };
    assert!(stops_at(false) == secs(60) && stops_at(true) > secs(300));
}
