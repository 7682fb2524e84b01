//! Tests that functions are not blamed for an engine outage.

use super::{unloading::with_r1_stopped, *};

const SILENCE: Result<(), &str> = Err("nothing listens on its port");

impl World {
    fn miss_probes(&mut self) {
        for _ in 0..5 {
            self.answer(R1, SILENCE);
        }
    }

    /// Starts the step that is due.
    fn begin(&mut self) -> Step {
        self.replicas.steps(self.now).remove(0)
    }

    fn fail(&mut self, step: &Step) {
        let error = Err("Docker does not answer".into());
        self.replicas.ended(step, error, self.now);
    }

    /// Asserts that R1 is started immediately and only once, with no failure recorded.
    #[track_caller]
    fn comes_back_blameless(&mut self) {
        self.look();
        let report = self.report(R1);
        assert_eq!((report.phase, report.reason.as_str()), (Phase::Starting, ""));
        assert!(matches!(&self.pass()[..], [Step::Start { .. }]));
        assert_eq!(self.pass(), []);
        self.answer(R1, Ok(()));
        self.stays_up_blameless();
    }

    #[track_caller]
    fn stays_up_blameless(&mut self) {
        assert_eq!(self.pass(), []);
        assert_eq!((self.phase(R1), self.report(R1).restarts), (Phase::Ready, 0));
    }
}

#[test]
fn a_replica_restarts_once_after_each_engine_outage() {
    let mut world = World::with_r1_ready();
    for code in [0, 137, 143, 255, 0, 0] {
        world.replicas.lost_sight();
        world.dies(R1, code);
        world.miss_probes();
        world.wait(s(7));
        world.replicas.lost_sight();
        world.comes_back_blameless();
    }
}

#[test]
fn failures_just_before_an_engine_outage_are_ignored() {
    let shutdowns: [fn(&mut World); 4] = [
        World::miss_probes,
        |world| {
            world.miss_probes();
            let stop = world.begin();
            world.fail(&stop);
        },
        |world| {
            world.dies(R1, 0);
            world.look();
        },
        |world| {
            world.dies(R1, 0);
            world.look();
            world.wait(s(1));
            let start = world.begin();
            world.fail(&start);
        },
    ];
    for shutdown in shutdowns {
        let mut world = World::with_r1_ready();
        shutdown(&mut world);
        world.replicas.lost_sight();
        world.dies(R1, 0);
        world.comes_back_blameless();
    }
}

#[test]
fn start_interrupted_by_an_outage_is_retried_immediately() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    let start = world.begin();
    world.replicas.lost_sight();
    world.look();
    world.fail(&start);
    world.comes_back_blameless();
}

#[test]
fn replica_that_survives_an_outage_is_kept_and_still_probed() {
    let mut world = World::with_r1_ready();
    world.miss_probes();
    world.replicas.lost_sight();
    world.miss_probes();
    let mut hangs = World {
        replicas: world.replicas.clone(),
        engine: world.engine.clone(),
        ..world
    };
    world.answer(R1, Ok(()));
    world.stays_up_blameless();

    assert_eq!(hangs.pass(), []);
    hangs.miss_probes();
    assert!(matches!(&hangs.pass()[..], [Step::Stop { .. }]));
}

#[test]
fn a_replica_lost_by_the_engine_is_not_reported_as_manually_removed() {
    let mut world = World::with_r1_ready();
    world.replicas.lost_sight();
    world.engine = FakeEngine::new();
    world.comes_back_blameless();
}

#[test]
fn reboot_does_not_count_as_a_replica_failure() {
    let mut world = World::with_r1_ready();
    world.dies(R1, 255);
    world.replicas = Replicas::new(MEMORY);
    world.order(&[(R1, env())]);
    world.comes_back_blameless();
}

#[test]
fn sleeping_replicas_survive_an_outage() {
    let mut frozen = World::with_r1_ready();
    frozen.engine.run(&Step::Freeze { replica: R1 });
    frozen.look();
    frozen.replicas.lost_sight();
    frozen.dies(R1, 137);
    frozen.comes_back_blameless();

    let mut stopped = with_r1_stopped();
    stopped.called(true);
    let start = stopped.begin();
    stopped.fail(&start);
    stopped.replicas.lost_sight();
    stopped.called(false);
    stopped.stays_up_blameless();
}

#[test]
fn outage_does_not_clear_earlier_crashes() {
    let mut world = World::with_r1_ready();
    world.dies(R1, 1);
    world.look();
    world.wait(s(1));
    world.pass();
    world.wait(s(15));
    world.look();
    world.replicas.lost_sight();
    world.dies(R1, 0);
    world.pass();
    let report = world.report(R1);
    assert_eq!(report.restarts, 1);
    assert!(report.reason.starts_with("it exited with code 1"), "{report:?}");
}

#[test]
fn a_replica_that_keeps_crashing_the_engine_is_eventually_backed_off() {
    let mut world = World::new();
    world.order(&[(R1, env())]);
    for _ in 0..4 {
        let start = world.begin();
        world.fail(&start);
        world.replicas.lost_sight();
        world.look();
    }
    assert_eq!(world.phase(R1), Phase::Failing);
    assert_eq!(world.pass(), []);
}

#[test]
fn a_pending_restart_does_not_affect_the_next_run() {
    let mut world = World::with_r1_ready();
    world.miss_probes();
    world.dies(R1, 1);
    world.look();
    world.wait(s(1));
    assert!(matches!(&world.pass()[..], [Step::Start { .. }]));
    world.answer(R1, Ok(()));
    assert_eq!(world.pass(), []);
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 1));
}

#[test]
fn a_stop_by_the_agent_is_not_reported_as_a_crash() {
    let mut world = World::with_r1_ready();
    world.miss_probes();
    let stop = world.begin();
    world.dies(R1, 0);
    world.look();
    world.engine.run(&stop);
    world.replicas.ended(&stop, Ok(()), world.now);
    world.look();
    assert!(world.report(R1).reason.contains("health checks in a row"));
    assert_eq!(world.replicas.due(world.now), Some(world.now + s(1)));
}
