//! Tests when replicas try their source code, and what they report about it.

use super::*;
use crate::{
    engine::Exhausted,
    files::sources::{Code, Pointer},
    replicas::trial::Outcome,
};

const ERROR: &str = "handler.py, line 3: SyntaxError";

fn failed() -> Outcome {
    Outcome::Failed(ERROR.into())
}

fn with_source() -> DesiredReplica {
    DesiredReplica {
        source: Some(7),
        ..sleeper()
    }
}

impl World {
    /// Creates a world in which R1 responds to probes, and its file `current` has this text.
    fn with_code(current: &str) -> Self {
        let mut world = Self::with_ready(with_source());
        world.write_code(current);
        world
    }

    pub(super) fn write_code(&mut self, current: &str) {
        let code = Code {
            pointer: Pointer::parse(current),
            delay: None,
        };
        let owner = FunctionVersion::of(&with_source());
        self.replicas.set_code([(owner, code)].into(), self.now);
    }

    fn asked(&self) -> Option<u64> {
        self.replicas
            .questions()
            .get(&R1)
            .map(|question| question.version)
    }

    fn answer(&mut self, outcome: Outcome) {
        let question = self.replicas.questions().remove(&R1).unwrap();
        self.replicas.record_trial(R1, &question, outcome, self.now);
    }

    /// Returns the code that R1 has tried, and whether that worked.
    fn tried(&self) -> Option<(u64, bool)> {
        self.report(R1)
            .tried
            .map(|tried| (tried.version, tried.error.is_none()))
    }

    fn fall_asleep(&mut self, unloads: bool) {
        self.wait(secs(60));
        self.set_crowded(unloads);
        self.reconcile();
        self.set_crowded(false);
        let expected = if unloads {
            Residence::Unloaded
        } else {
            Residence::Frozen
        };
        assert_eq!(self.residence(), expected);
    }

    fn restart_after_exit(&mut self) {
        self.wait(secs(60));
        assert!(matches!(&self.reconcile()[..], [Step::Start { .. }]));
    }
}

#[test]
fn saved_code_is_tried_once_and_serves_only_if_it_loads() {
    for (outcome, serving) in [(Outcome::Loaded, 9), (failed(), 7)] {
        let mut world = World::with_code("9\nfallback 7");
        assert_eq!((world.asked(), world.report(R1).source), (Some(9), Some(7)));
        world.answer(outcome);
        assert_eq!((world.asked(), world.tried()), (None, Some((9, serving == 9))));
        assert_eq!(
            (world.phase(R1), world.report(R1).source),
            (Phase::Ready, Some(serving))
        );
    }
}

#[test]
fn error_is_forgotten_when_the_fallback_becomes_the_only_code() {
    // A run's writes give the fallback the number of the broken code.
    for remaining in ["7", "9"] {
        let mut world = World::with_code("9\nfallback 7");
        world.answer(failed());
        world.write_code("9\nrejected 7");
        assert_eq!(world.tried(), Some((9, false)));
        world.write_code(remaining);
        assert_eq!(world.tried(), None);
    }
}

#[test]
fn result_for_replaced_code_is_ignored() {
    let mut world = World::with_code("9\nfallback 7");
    let question = world.replicas.questions().remove(&R1).unwrap();
    world.write_code("10\nfallback 7");
    world
        .replicas
        .record_trial(R1, &question, Outcome::Loaded, world.now);
    assert_eq!((world.asked(), world.tried()), (Some(10), None));
}

#[test]
fn replica_is_neither_frozen_nor_unloaded_during_a_trial() {
    let mut world = World::with_code("7");
    world.wait(secs(60));
    world.set_crowded(true);
    assert_eq!(world.reconcile(), []);
    world.answer(Outcome::Loaded);
    world.fall_asleep(true);
}

#[test]
fn sleeping_replica_wakes_only_for_a_trial_that_decides_what_serves() {
    for unloads in [false, true] {
        let mut world = World::with_code("7");
        world.answer(Outcome::Loaded);
        world.fall_asleep(unloads);
        for current in ["8", "9\nrejected 8"] {
            world.write_code(current);
            assert_eq!(world.reconcile(), [], "{current}");
        }
        world.write_code("10\nfallback 8");
        assert_eq!(world.reconcile().len(), 1);
        assert_eq!(world.phase(R1), Phase::Ready);
        world.probe_result(R1, Ok(()));
        world.answer(Outcome::Loaded);
        assert_eq!(world.residence(), Residence::Idle);
    }
}

#[test]
fn update_is_not_ready_until_its_code_has_loaded_but_stays_callable() {
    let mut world = World::with_code("7\nfallback");
    assert_eq!(world.phase(R1), Phase::Starting);
    world.answer(failed());
    // A newer update has replaced it, which must not make it ready.
    world.write_code("7");
    let report = world.report(R1);
    assert_eq!((report.phase, report.reason.as_str()), (Phase::Failing, ERROR));
    assert!(world.reconcile().is_empty() && world.replicas.addresses()[&R1].is_some());
    world.write_code("8\nfallback");
    assert_eq!(world.phase(R1), Phase::Failing);
    world.answer(Outcome::Loaded);
    assert_eq!((world.phase(R1), world.report(R1).restarts), (Phase::Ready, 0));
}

#[test]
fn restarted_agent_tries_an_update_again_even_without_orders() {
    for (outcome, phase) in [(Outcome::Loaded, Phase::Ready), (failed(), Phase::Failing)] {
        let mut world = World::with_code("7\nfallback");
        world.replicas = Replicas::new(MEMORY);
        world.write_code("7\nfallback");
        world.observe();
        world.probe_result(R1, Ok(()));
        assert_eq!(world.phase(R1), Phase::Starting);
        world.answer(outcome);
        world.order(&[(R1, with_source())]);
        assert_eq!(world.reconcile(), []);
        assert_eq!((world.phase(R1), world.report(R1).restarts), (phase, 0));
    }
}

#[test]
fn code_that_exceeds_the_memory_limit_fails_its_trial_at_once() {
    let mut world = World::with_code("9\nfallback 7");
    let exit = ExitInfo {
        code: 137,
        out_of_memory: true,
        exhausted: Exhausted::Limit,
        memory_limit: Some(Memory::from_mib(64)),
        ..ExitInfo::default()
    };
    world.engine.kill(R1, exit);
    world.observe();
    let error = world.report(R1).tried.unwrap().error.unwrap().text;
    assert!(error.contains("more than its 64 MiB"), "{error}");
    world.restart_after_exit();
    world.probe_result(R1, Ok(()));
    assert_eq!((world.asked(), world.phase(R1)), (None, Phase::Ready));
}

#[test]
fn code_is_blamed_for_the_second_exit_during_its_trial() {
    let mut world = World::with_code("9\nfallback 7");
    for expected in [None, Some((9, false))] {
        world.kill(R1, 1);
        world.observe();
        assert_eq!(world.tried(), expected);
        world.restart_after_exit();
    }
}

#[test]
fn timeout_fails_only_a_trial_that_decides_what_serves() {
    for (current, expected) in [("9", None), ("9\nfallback 7", Some((9, false)))] {
        let mut world = World::with_code(current);
        world.answer(Outcome::TimedOut("too slow".into()));
        assert_eq!((world.tried(), world.residence()), (expected, Residence::Idle));
    }
}

#[test]
fn watchdog_that_cannot_try_code_is_replaced_first() {
    let mut world = World::with_code("9\nfallback 7");
    world.replicas.mark_outdated(R1);
    world.answer(Outcome::Outdated);
    assert_eq!(world.reconcile(), [Step::Unload { replica: R1 }]);
    world.restart_after_exit();
    world.probe_result(R1, Ok(()));
    assert_eq!((world.tried(), world.asked()), (None, Some(9)));
}
