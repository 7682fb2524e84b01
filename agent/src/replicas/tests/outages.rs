//! Tests that functions are not blamed for an engine outage.

use api::memory::Obstacle;

use super::{unloading::with_r1_stopped, *};

const NO_RESPONSE: Result<(), &str> = Err("nothing listens on its port");

impl World {
    fn miss_probes(&mut self) {
        for _ in 0..5 {
            self.probe_result(R1, NO_RESPONSE);
        }
    }

    /// Starts the step that is due.
    pub(super) fn start_step(&mut self) -> Step {
        self.replicas.steps(self.now).remove(0)
    }

    pub(super) fn fail(&mut self, step: &Step) {
        let error = Err("Docker does not answer".into());
        self.replicas.finish_step(step, error, self.now);
    }

    /// Asserts that R1 is started immediately and only once, with no failure recorded.
    #[track_caller]
    fn assert_clean_restart(&mut self) {
        self.observe();
        let report = self.report(R1);
        assert_eq!((report.phase, report.reason.as_str()), (Phase::Starting, ""));
        assert!(matches!(&self.reconcile()[..], [Step::Start { .. }]));
        assert_eq!(self.reconcile(), []);
        self.probe_result(R1, Ok(()));
        self.assert_stays_ready();
    }

    #[track_caller]
    fn assert_stays_ready(&mut self) {
        assert_eq!(self.reconcile(), []);
        assert_eq!((self.phase(R1), self.report(R1).restarts), (Phase::Ready, 0));
    }
}

#[test]
fn a_replica_restarts_once_after_each_engine_outage() {
    let mut world = World::with_r1_ready();
    for code in [0, 137, 143, 255, 0, 0] {
        world.replicas.mark_engine_lost();
        world.kill(R1, code);
        world.miss_probes();
        world.wait(secs(7));
        world.replicas.mark_engine_lost();
        world.assert_clean_restart();
    }
}

#[test]
fn failures_just_before_an_engine_outage_are_ignored() {
    let shutdowns: [fn(&mut World); 4] = [
        World::miss_probes,
        |world| {
            world.miss_probes();
            let stop = world.start_step();
            world.fail(&stop);
        },
        |world| {
            world.kill(R1, 0);
            world.observe();
        },
        |world| {
            world.kill(R1, 0);
            world.observe();
            world.wait(secs(1));
            let start = world.start_step();
            world.fail(&start);
        },
    ];
    for shutdown in shutdowns {
        let mut world = World::with_r1_ready();
        shutdown(&mut world);
        world.replicas.mark_engine_lost();
        world.kill(R1, 0);
        world.assert_clean_restart();
    }
}

#[test]
fn start_interrupted_by_an_outage_is_retried_immediately() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    let start = world.start_step();
    world.replicas.mark_engine_lost();
    world.observe();
    world.fail(&start);
    world.assert_clean_restart();
}

#[test]
fn replica_that_survives_an_outage_is_kept_and_still_probed() {
    let mut world = World::with_r1_ready();
    world.miss_probes();
    world.replicas.mark_engine_lost();
    world.miss_probes();
    let mut hung = World {
        replicas: world.replicas.clone(),
        engine: world.engine.clone(),
        ..world
    };
    world.probe_result(R1, Ok(()));
    world.assert_stays_ready();

    assert_eq!(hung.reconcile(), []);
    hung.miss_probes();
    assert!(matches!(&hung.reconcile()[..], [Step::Stop { .. }]));
}

#[test]
fn a_replica_lost_by_the_engine_is_not_reported_as_manually_removed() {
    let mut world = World::with_r1_ready();
    world.replicas.mark_engine_lost();
    world.engine = FakeEngine::new();
    world.assert_clean_restart();
}

#[test]
fn reboot_does_not_count_as_a_replica_failure() {
    let mut world = World::with_r1_ready();
    world.kill(R1, 255);
    world.replicas = Replicas::new(MEMORY);
    world.order(&[(R1, env())]);
    world.assert_clean_restart();
}

#[test]
fn sleeping_replicas_survive_an_outage() {
    let mut frozen = World::with_r1_ready();
    frozen.engine.run(&Step::Freeze { replica: R1 });
    frozen.observe();
    frozen.replicas.mark_engine_lost();
    frozen.kill(R1, 137);
    frozen.assert_clean_restart();

    let mut stopped = with_r1_stopped();
    stopped.set_called(true);
    let start = stopped.start_step();
    stopped.fail(&start);
    stopped.replicas.mark_engine_lost();
    stopped.set_called(false);
    stopped.assert_stays_ready();
}

#[test]
fn outage_does_not_clear_earlier_crashes() {
    let mut world = World::with_r1_ready();
    world.kill(R1, 1);
    world.observe();
    world.wait(secs(1));
    world.reconcile();
    world.wait(secs(15));
    world.observe();
    world.replicas.mark_engine_lost();
    world.kill(R1, 0);
    world.reconcile();
    let report = world.report(R1);
    assert_eq!(report.restarts, 1);
    assert!(report.reason.starts_with("it exited with code 1"), "{report:?}");
}

#[test]
fn a_replica_that_keeps_crashing_the_engine_is_eventually_backed_off() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    for _ in 0..4 {
        let start = world.start_step();
        world.fail(&start);
        world.replicas.mark_engine_lost();
        world.observe();
    }
    assert_eq!(world.phase(R1), Phase::Failing);
    assert_eq!(world.reconcile(), []);
}

#[test]
fn unresponsive_replica_that_then_crashes_is_restarted_only_once() {
    let mut world = World::with_r1_ready();
    world.miss_probes();
    world.kill(R1, 1);
    world.observe();
    world.wait(secs(1));
    assert!(matches!(&world.reconcile()[..], [Step::Start { .. }]));
    world.probe_result(R1, Ok(()));
    assert_eq!(world.reconcile(), []);
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 1));
}

#[test]
fn a_stop_by_the_agent_is_not_reported_as_a_crash() {
    let mut world = World::with_r1_ready();
    world.miss_probes();
    let stop = world.start_step();
    world.kill(R1, 0);
    world.observe();
    world.engine.run(&stop);
    world.replicas.finish_step(&stop, Ok(()), world.now);
    world.observe();
    assert!(world.report(R1).reason.contains("health checks in a row"));
    assert_eq!(world.replicas.due(world.now), Some(world.now + secs(1)));
}

#[test]
fn listing_that_began_before_a_step_finished_does_not_settle_it() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    let start = world.start_step();
    world.replicas.begin_listing();
    world.engine.run(&start);
    world.replicas.finish_step(&start, Ok(()), world.now);
    world.replicas.observe(BTreeMap::new(), world.now);
    assert_eq!(world.replicas.steps(world.now), []);
    assert_eq!(world.phase(R1), Phase::Starting);
}

#[test]
fn unanswered_ping_blocks_the_called_replicas() {
    let mut world = with_r1_stopped();
    world.set_called(true);
    world.start_step();
    world.replicas.record_ping(Some(world.now));
    for (seconds, health) in [(1, EngineHealth::Late), (9, EngineHealth::Down)] {
        world.wait(secs(seconds));
        world.replicas.steps(world.now);
        let report = world.replicas.memory_report(world.now);
        assert_eq!(report.engine, health);
        assert_eq!(report.blocked, [(R1, Obstacle::Engine)].into());
    }
    world.replicas.record_ping(None);
    world.replicas.steps(world.now);
    assert_eq!(
        world.replicas.memory_report(world.now).engine,
        EngineHealth::Working
    );
}
