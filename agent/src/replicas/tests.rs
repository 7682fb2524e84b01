//! Tests planning and replica history together, with a simulated engine and clock.

mod busy;
mod cache;
mod freezing;
mod health_check;
mod init;
mod outages;
mod peaks;
mod probes;
mod reservations;
mod trials;
mod unloading;

use super::*;
use crate::engine::{ExitInfo, fake::FakeEngine};
use api::functions::openfaas::FunctionDeployment;
use gateway::Activity;

const R1: ReplicaId = ReplicaId(1);
const R2: ReplicaId = ReplicaId(2);
const MEMORY: Memory = Memory::from_mib(1024);

/// An agent, its engine and the current time.
struct World {
    replicas: Replicas,
    engine: FakeEngine,
    now: Now,
    number: u64,
}

fn function(extra: &str) -> DesiredReplica {
    let text = format!(r#"{{"service":"env","image":"bramble/env:latest"{extra}}}"#);
    let deployment: FunctionDeployment = serde_json::from_str(&text).unwrap();
    fixtures::desired(&deployment)
}

fn env() -> DesiredReplica {
    function(r#","envVars":{"write_timeout":"10s","healthcheck_interval":"10s"}"#)
}

fn sleeper() -> DesiredReplica {
    function(r#","labels":{"com.openfaas.scale.zero":"true"}"#)
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            replicas: Replicas::new(MEMORY),
            engine: FakeEngine::new(),
            now: Duration::ZERO,
            number: 0,
        };
        world.observe();
        world
    }

    /// Creates a world in which R1 is running and ready.
    fn with_r1_ready() -> Self {
        Self::with_ready(env())
    }

    fn with_ready(desired: DesiredReplica) -> Self {
        let mut world = Self::new();
        world.order(&[(R1, desired)]);
        world.reconcile();
        world.probe_result(R1, Ok(()));
        assert_eq!(world.phase(R1), Phase::Ready);
        world
    }

    fn order(&mut self, replicas: &[(ReplicaId, DesiredReplica)]) {
        self.number += 1;
        let generation = Generation {
            epoch: 1,
            number: self.number,
        };
        self.replicas
            .order(generation, replicas.iter().cloned().collect(), self.now)
            .unwrap();
    }

    fn observe(&mut self) {
        self.replicas.observe(self.engine.list(), self.now);
    }

    /// Runs one pass of the reconciler. Steps complete instantly.
    fn reconcile(&mut self) -> Vec<Step> {
        self.observe();
        let steps = self.replicas.steps(self.now);
        for step in &steps {
            self.engine.run(step);
            self.replicas.finish_step(step, Ok(()), self.now);
        }
        self.observe();
        steps
    }

    fn probe_result(&mut self, replica: ReplicaId, response: Result<(), &str>) {
        let Some((_, run)) = self.replicas.running().remove(&replica) else {
            return;
        };
        let response = response.map_err(Message::from);
        self.replicas
            .record_probe(replica, &run, ProbeKind::Both, response, self.now);
    }

    /// Sets whether R1 has a call in flight.
    fn set_called(&mut self, is_called: bool) {
        let activity = Activity {
            in_flight: is_called.into(),
            ..Activity::default()
        };
        self.replicas.set_activity(&[(R1, activity)].into(), self.now);
    }

    /// Lets an app reserve all memory, or none.
    fn set_crowded(&mut self, is_crowded: bool) {
        self.replicas.advise(Advice {
            app_memory: if is_crowded { MEMORY } else { Memory::ZERO },
            ..Advice::default()
        });
    }

    fn residence(&self) -> Residence {
        self.replicas.tracked[&R1].residence()
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
    }

    fn report(&self, replica: ReplicaId) -> ReplicaReport {
        self.replicas.report(self.now).unwrap()[&replica].clone()
    }

    fn phase(&self, replica: ReplicaId) -> Phase {
        self.report(replica).phase
    }

    fn kill(&mut self, replica: ReplicaId, code: i32) {
        let last_output = "Traceback: no module named handler".to_owned();
        self.engine.kill(
            replica,
            ExitInfo {
                code,
                last_output,
                ..ExitInfo::default()
            },
        );
    }
}

#[test]
fn readiness_requires_the_configured_number_of_consecutive_successes() {
    let mut world = World::new();
    let twice = r#","annotations":{"com.openfaas.ready.http.successThreshold":"2"}"#;
    world.order(&[(R1, function(twice))]);
    world.reconcile();
    for (result, phase) in [
        (Ok(()), Phase::Starting),
        (Err("busy"), Phase::Starting),
        (Ok(()), Phase::Starting),
        (Ok(()), Phase::Ready),
        (Err("busy"), Phase::Ready),
    ] {
        world.probe_result(R1, result);
        assert_eq!(world.phase(R1), phase, "{result:?}");
    }
}

#[test]
fn new_replica_becomes_ready_when_it_passes_a_probe() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    assert_eq!(world.phase(R1), Phase::Starting);
    let steps = world.reconcile();
    assert!(matches!(&steps[..], [Step::Start { replica: R1, .. }]));
    assert_eq!(world.phase(R1), Phase::Starting);
    assert!(world.reconcile().is_empty());
    world.probe_result(R1, Ok(()));
    assert_eq!(world.phase(R1), Phase::Ready);
    assert!(world.report(R1).address.is_some());
}

#[test]
fn a_replica_is_restarted_when_its_egress_changes() {
    let mut world = World::with_r1_ready();
    let with_egress = |egress: &str| DesiredReplica {
        egress: Some(egress.parse().unwrap()),
        ..env()
    };
    world.order(&[(R1, with_egress("lan,internet"))]);
    assert!(world.reconcile().is_empty(), "the egress is still unrestricted");
    assert!(!world.replicas.wants_closed_networks());
    world.order(&[(R1, with_egress("internet"))]);
    assert!(world.replicas.wants_closed_networks());
    assert!(matches!(&world.reconcile()[..], [Step::Stop { replica: R1, .. }]));
    assert!(matches!(
        &world.reconcile()[..],
        [Step::Start { replica: R1, .. }]
    ));
    assert!(world.reconcile().is_empty());
    assert_eq!(world.report(R1).restarts, 0, "it has not failed");
}

#[test]
fn nothing_is_planned_until_desired_and_existing_replicas_are_known() {
    let mut world = World::with_r1_ready();
    let mut restarted = Replicas::new(MEMORY);
    assert!(restarted.report(world.now).is_none());
    restarted.observe(world.engine.list(), world.now);
    assert!(restarted.steps(world.now).is_empty());
    assert_eq!(restarted.report(world.now).unwrap()[&R1].phase, Phase::Starting);

    world.replicas.mark_engine_lost();
    world.order(&[(R2, env())]);
    assert!(world.replicas.steps(world.now).is_empty());
    assert!(world.replicas.report(world.now).is_none());
}

#[test]
fn a_restarted_agent_adopts_running_replicas_without_duplicates() {
    let mut world = World::with_r1_ready();
    world.replicas = Replicas::new(MEMORY);
    world.observe();
    world.order(&[(R1, env())]);
    assert!(world.reconcile().is_empty());
    world.probe_result(R1, Ok(()));
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 0));
}

#[test]
fn stale_leader_orders_are_rejected_even_after_an_agent_restart() {
    let mut world = World::new();
    world.order(&[]);
    world.order(&[(R1, env())]);
    world.reconcile();
    let old = Generation { epoch: 1, number: 1 };
    assert!(world.replicas.order(old, BTreeMap::new(), world.now).is_err());

    world.replicas = Replicas::new(MEMORY);
    world.observe();
    let error = world.replicas.order(old, BTreeMap::new(), world.now).unwrap_err();
    assert_eq!(error.known, Generation { epoch: 1, number: 2 });
    let restored = Generation { epoch: 2, number: 0 };
    assert!(world.replicas.order(restored, BTreeMap::new(), world.now).is_ok());
}

#[test]
fn an_unwanted_replica_keeps_serving_until_the_routes_have_changed() {
    let mut world = World::with_r1_ready();
    world.order(&[]);
    assert_eq!(world.phase(R1), Phase::Draining);
    world.wait(secs(1));
    assert!(world.reconcile().is_empty());
    assert_eq!(world.replicas.addresses().len(), 1);
    let due = world.replicas.due(world.now).unwrap();
    world.now = due;
    let steps = world.reconcile();
    assert!(matches!(&steps[..], [Step::Stop { replica: R1, grace }] if *grace == secs(20)));
    assert!(world.replicas.report(world.now).unwrap().is_empty());
}

#[test]
fn a_stopping_replica_gets_no_more_invocations() {
    let mut world = World::with_r1_ready();
    world.order(&[]);
    world.wait(secs(2));
    assert_eq!(world.replicas.addresses().len(), 1);
    let steps = world.replicas.steps(world.now);
    assert!(matches!(&steps[..], [Step::Stop { .. }]));
    assert!(world.replicas.addresses().is_empty());
}

#[test]
fn draining_waits_for_console_runs() {
    let mut world = World::with_r1_ready();
    world.order(&[]);
    for (claims, stops) in [(1, 0), (0, 1)] {
        world.replicas.tracked.get_mut(&R1).unwrap().runs.claims = claims;
        world.wait(secs(600));
        assert_eq!(world.reconcile().len(), stops);
    }
}

#[test]
fn draining_waits_a_limited_time_for_invocations_in_flight() {
    let mut world = World::with_r1_ready();
    world.order(&[]);
    world.set_called(true);
    world.wait(secs(19));
    assert!(world.reconcile().is_empty());
    world.wait(secs(1));
    assert_eq!(world.reconcile().len(), 1);

    let mut world = World::with_r1_ready();
    world.order(&[]);
    world.set_called(true);
    world.wait(secs(5));
    assert!(world.reconcile().is_empty());
    world.set_called(false);
    assert_eq!(world.reconcile().len(), 1);
}

#[test]
fn function_is_listed_as_leaving_until_its_last_replica_is_removed() {
    assert_eq!(Replicas::new(MEMORY).leaving(), None);
    let mut world = World::with_r1_ready();
    assert_eq!(world.replicas.leaving(), Some([].into()));
    world.order(&[]);
    assert_eq!(
        world.replicas.leaving(),
        Some([FunctionVersion::of(&env())].into())
    );
    world.wait(secs(60));
    world.reconcile();
    assert_eq!(world.replicas.leaving(), Some([].into()));
}

#[test]
fn replica_that_was_never_ready_is_stopped_without_draining() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    world.reconcile();
    world.order(&[]);
    assert_eq!(world.reconcile().len(), 1);
}

#[test]
fn draining_replica_is_kept_if_the_leader_wants_it_again() {
    let mut world = World::with_r1_ready();
    world.order(&[]);
    world.wait(secs(1));
    world.order(&[(R1, env())]);
    world.wait(secs(60));
    assert!(world.reconcile().is_empty());
    assert_eq!(world.phase(R1), Phase::Ready);
}

#[test]
fn stop_steps_are_planned_before_start_steps() {
    let mut world = World::with_r1_ready();
    world.order(&[(R2, env())]);
    world.wait(secs(2));
    let steps = world.reconcile();
    assert!(matches!(
        &steps[..],
        [Step::Stop { replica: R1, .. }, Step::Start { replica: R2, .. }]
    ));
}

#[test]
fn start_is_cancelled_if_the_replica_is_no_longer_wanted() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    assert_eq!(world.replicas.steps(world.now).len(), 1);
    world.replicas.progress(R1, "fetching image: 45 %".into());
    assert_eq!(world.report(R1).reason, "fetching image: 45 %");
    assert!(world.replicas.steps(world.now).is_empty());
    world.order(&[]);
    let steps = world.replicas.steps(world.now);
    assert!(matches!(&steps[..], [Step::Stop { replica: R1, .. }]));
}

#[test]
fn a_replica_with_a_different_version_is_replaced() {
    let mut world = World::with_r1_ready();
    let mut newer = env();
    newer.version = 2;
    world.order(&[(R1, newer)]);
    assert!(matches!(&world.reconcile()[..], [Step::Stop { .. }]));
    assert!(matches!(&world.reconcile()[..], [Step::Start { .. }]));
}

#[test]
fn a_crashed_replica_is_restarted_with_backoff() {
    let mut world = World::with_r1_ready();
    let mut pauses = Vec::new();
    for _ in 0..8 {
        world.kill(R1, 1);
        world.observe();
        assert_eq!(world.phase(R1), Phase::Failing);
        let died = world.now;
        world.now = world.replicas.due(world.now).unwrap();
        pauses.push((world.now - died).as_secs());
        assert_eq!(world.reconcile().len(), 1);
    }
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert_eq!(world.report(R1).restarts, 8);
    let reason = world.report(R1).reason;
    assert_eq!(
        reason,
        "it exited with code 1 right after starting (8 times); last output: Traceback: no module named handler"
    );
}

#[test]
fn a_healthy_period_resets_the_crash_count() {
    let mut world = World::with_r1_ready();
    for _ in 0..4 {
        world.kill(R1, 1);
        world.observe();
        world.now = world.replicas.due(world.now).unwrap();
        world.reconcile();
    }
    world.probe_result(R1, Ok(()));
    world.wait(secs(61));
    world.probe_result(R1, Ok(()));
    world.kill(R1, 1);
    world.observe();
    assert_eq!(world.replicas.due(world.now), Some(world.now + secs(1)));
    assert!(
        world
            .report(R1)
            .reason
            .starts_with("it exited with code 1 after 1 min")
    );
}

#[test]
fn a_failed_start_is_reported_and_retried() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    let steps = world.replicas.steps(world.now);
    world
        .replicas
        .finish_step(&steps[0], Err("there is no image `nope`".into()), world.now);
    world.observe();
    assert_eq!(
        (world.phase(R1), world.report(R1).reason.as_str()),
        (Phase::Failing, "there is no image `nope`")
    );
    assert!(world.replicas.steps(world.now).is_empty());
    world.wait(secs(1));
    assert_eq!(world.replicas.steps(world.now).len(), 1);
}

#[test]
fn refused_pulls_back_off_to_ten_minutes_but_a_new_replica_starts_at_once() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    for delay in [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 600, 600] {
        if delay > 0 {
            world.wait(secs(delay - 1));
            assert!(world.replicas.steps(world.now).is_empty(), "{delay}");
            world.wait(secs(1));
        }
        let steps = world.replicas.steps(world.now);
        world
            .replicas
            .finish_step(&steps[0], Err("blocked".into()), world.now);
        world.replicas.postpone_pull(R1, world.now);
        world.observe();
    }
    world.order(&[(R2, env())]);
    let steps = world.replicas.steps(world.now);
    assert!(
        matches!(steps[..], [Step::Start { replica: R2, .. }]),
        "{steps:?}"
    );
}

#[test]
fn cleanup_after_a_failed_start_is_not_reported_as_manual_removal() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    world.observe();
    let steps = world.replicas.steps(world.now);
    // The container is created and listed, fails to start, and is then removed by the start step.
    world.engine.run(&steps[0]);
    world.observe();
    world.engine.run(&Step::Stop {
        replica: R1,
        grace: secs(0),
    });
    world
        .replicas
        .finish_step(&steps[0], Err("no such program".into()), world.now);
    world.observe();
    let report = world.report(R1);
    assert_eq!(
        (report.phase, report.reason.as_str()),
        (Phase::Failing, "no such program")
    );
}

#[test]
fn an_unresponsive_replica_is_restarted() {
    let mut world = World::with_r1_ready();
    for _ in 0..2 {
        world.probe_result(R1, Err("no answer within 1 s"));
        assert_eq!(world.phase(R1), Phase::Ready);
    }
    world.probe_result(R1, Err("no answer within 1 s"));
    assert_eq!(world.phase(R1), Phase::Failing);
    assert!(
        world
            .report(R1)
            .reason
            .contains("failed 3 health checks in a row")
    );
    assert!(matches!(&world.reconcile()[..], [Step::Stop { grace, .. }] if *grace == secs(10)));
    assert!(world.reconcile().is_empty());
    world.wait(secs(1));
    assert!(matches!(&world.reconcile()[..], [Step::Start { .. }]));
    world.probe_result(R1, Ok(()));
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 1));
}

#[test]
fn slow_starting_replica_is_reported_as_failing_but_not_restarted() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    world.reconcile();
    for _ in 0..31 {
        world.probe_result(R1, Err("nothing listens on port 8080"));
        world.wait(secs(2));
    }
    assert!(world.reconcile().is_empty());
    let report = world.report(R1);
    assert_eq!(report.phase, Phase::Failing);
    assert_eq!(
        report.reason,
        "it has not been ready for 60 s: nothing listens on port 8080"
    );
    world.probe_result(R1, Ok(()));
    assert_eq!(world.phase(R1), Phase::Ready);
}

#[test]
fn probe_result_from_before_a_replica_restart_is_ignored() {
    let mut world = World::with_r1_ready();
    let (_, run) = world.replicas.running().remove(&R1).unwrap();
    world.kill(R1, 1);
    world.observe();
    world.wait(secs(1));
    world.reconcile();
    world
        .replicas
        .record_probe(R1, &run, ProbeKind::Both, Ok(()), world.now);
    assert_eq!(world.phase(R1), Phase::Failing);
}

#[test]
fn a_manually_removed_replica_is_recreated() {
    let mut world = World::with_r1_ready();
    world.engine.run(&Step::Stop {
        replica: R1,
        grace: secs(0),
    });
    world.observe();
    assert!(world.report(R1).reason.contains("removed manually"));
    world.wait(secs(1));
    assert!(matches!(&world.reconcile()[..], [Step::Start { .. }]));
}

#[test]
fn a_manually_paused_replica_is_resumed() {
    let mut world = World::with_r1_ready();
    world.engine.run(&Step::Freeze { replica: R1 });
    world.observe();
    assert_eq!(world.phase(R1), Phase::Ready);
    assert!(matches!(&world.reconcile()[..], [Step::Thaw { .. }]));
    assert_eq!(world.phase(R1), Phase::Ready);
}

#[test]
fn restarted_agent_drains_and_stops_unwanted_replicas() {
    let mut world = World::with_r1_ready();
    world.replicas = Replicas::new(MEMORY);
    world.observe();
    world.order(&[]);
    assert!(world.reconcile().is_empty());
    world.wait(secs(2));
    assert!(matches!(&world.reconcile()[..], [Step::Stop { .. }]));
}

#[test]
fn report_includes_the_function_name_of_an_unwanted_replica() {
    let mut world = World::with_r1_ready();
    world.order(&[]);
    let name: api::FunctionName = "env".parse().unwrap();
    assert_eq!(world.report(R1).function, name);
}
