//! Runs three controllers through elections, crashes, late commits, lost responses and silent nodes.

use std::{collections::BTreeSet, time::Duration};

use api::{
    Timestamp,
    queue::runs::{Progress, ProgressReport},
    v1::ScheduledResult,
};
use fastrand::Rng;

use super::{NOON_MS, scheduled};
use crate::{
    Command, QueueAction,
    queue::{
        runs::{Attempt, Call, Ending, Finding, KEPT_RUNS, Reply, Runner, Turn},
        triggers::Memory,
    },
    state::State,
    testing::{bramble, moment, name, pi},
};

const STEP_MS: u64 = 500;

/// The function's time limit, which no execution exceeds.
const LIMIT_MS: u64 = 6000;

struct Controller {
    runner: Runner,
    memory: Memory,
    /// The state as far as this controller has applied it.
    state: State,
    /// The calls that it is waiting for, each with the time and the manner of its end.
    calls: Vec<(u64, Call, Ending)>,
}

/// One execution of the function.
struct Execution {
    key: u32,
    due: Timestamp,
    until: u64,
}

struct Simulation {
    random: Rng,
    now: u64,
    has_faults: bool,
    state: State,
    controllers: Vec<Controller>,
    /// The controllers that believe that they lead. A deposed one may take a moment to notice.
    leaders: BTreeSet<usize>,
    /// Proposals that may still be committed.
    late: Vec<QueueAction>,
    executions: Vec<Execution>,
    /// The time until which the function's node does not respond to searches.
    silent_until: u64,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let function = r#"bell,"envVars":{"exec_timeout":"6s"}"#;
        let state = scheduled(bramble().nodes(4), function, r#""schedule":"@every 2s""#).build();
        let mut simulation = Self {
            random: Rng::with_seed(seed),
            now: 0,
            has_faults: true,
            state,
            controllers: Vec::new(),
            leaders: [0].into(),
            late: Vec::new(),
            executions: Vec::new(),
            silent_until: 0,
        };
        simulation.controllers = (0..3).map(|_| simulation.boot()).collect();
        simulation
    }

    fn boot(&mut self) -> Controller {
        Controller {
            runner: Runner::new(self.random.u32(..)),
            memory: Memory::default(),
            state: self.state.clone(),
            calls: Vec::new(),
        }
    }

    fn fault(&mut self, percent: u32) -> bool {
        self.has_faults && self.random.u32(..100) < percent
    }

    fn wall(&self) -> Timestamp {
        Timestamp::from_millis(NOON_MS + self.now)
    }

    fn apply(&mut self, action: QueueAction) -> bool {
        let command = Command::by_bramble(self.wall(), action);
        self.state.apply(command).into_result().is_ok()
    }

    fn step(&mut self) {
        self.now += STEP_MS;
        let chosen = self.random.usize(..3);
        if self.fault(4) {
            self.controllers[chosen] = self.boot();
        } else if self.fault(6) {
            self.leaders.insert(chosen);
        } else if self.leaders.len() > 1 && !self.fault(60) {
            self.leaders.remove(&chosen);
        } else if self.fault(2) {
            self.silent_until = self.now + self.random.u64(..40_000);
        }
        if !self.fault(70) {
            for action in std::mem::take(&mut self.late) {
                self.apply(action);
            }
        }
        for index in 0..3 {
            for _ in 0..2 {
                self.pass(index);
            }
        }
    }

    fn pass(&mut self, index: usize) {
        let turn = Turn {
            now: moment(self.now),
            wall: self.wall(),
            zone: "UTC",
            is_leading: self.leaders.contains(&index),
            can_record: true,
        };
        let (lags, now) = (self.fault(20), self.now);
        let Controller {
            runner,
            memory,
            state,
            calls,
        } = &mut self.controllers[index];
        if !lags {
            state.clone_from(&self.state);
        }
        for (_, call, ending) in calls.extract_if(.., |(until, ..)| *until <= now) {
            runner.finish(state, &call, &Attempt::new(ending, Duration::ZERO), turn.now);
        }
        let pass = runner.pass(state, memory, turn);
        for call in pass.calls {
            self.call(index, call);
        }
        for search in pass.searches {
            let finding = Finding::of(&self.state, pi(index as u128 + 1), self.replies(search.call.key));
            let Controller { runner, state, .. } = &mut self.controllers[index];
            runner.note_finding(state, &search.call, finding, (turn.now, turn.wall));
        }
        let Some(proposal) = pass.proposal else { return };
        if self.fault(10) {
            self.late.push(proposal.action);
        } else if !self.fault(5) && self.apply(proposal.action.clone()) && !self.fault(10) {
            self.controllers[index].state.clone_from(&self.state);
            self.controllers[index].runner.confirm(proposal);
        }
    }

    fn call(&mut self, index: usize, call: Call) {
        let now = self.now;
        if self.fault(15) {
            self.controllers[index]
                .calls
                .push((now + STEP_MS, call, Ending::NotStarted));
            return;
        }
        let history = &self.controllers[index].state.queue.runs[&call.function];
        let due = history.runs.iter().find(|run| run.key() == call.key).unwrap().due;
        for earlier in &self.executions {
            assert!(earlier.due != due, "the run at {due:?} was repeated");
            assert!(
                earlier.until <= now,
                "the run at {due:?} overlaps the one at {:?}",
                earlier.due
            );
        }
        let until = now + self.random.u64(..=LIMIT_MS);
        self.executions.push(Execution {
            key: call.key,
            due,
            until,
        });
        let (ends_at, ending) = if self.fault(15) {
            (self.random.u64(now..=until), Ending::Lost)
        } else {
            (until, Ending::Responded(if self.fault(30) { 500 } else { 200 }))
        };
        self.controllers[index].calls.push((ends_at, call, ending));
    }

    /// Returns the replies of the three controllers' nodes, and of the node that runs the function.
    fn replies(&self, key: u32) -> Vec<(api::NodeId, Reply)> {
        let report = |progress, is_claimed| {
            let log = String::new();
            Reply::Report(ProgressReport {
                progress,
                is_claimed,
                log,
            })
        };
        let worker = match self.executions.iter().find(|execution| execution.key == key) {
            _ if self.now < self.silent_until => Reply::Missing,
            Some(execution) if execution.until > self.now => report(Progress::Going, false),
            Some(_) => report(Progress::Ended, false),
            None => report(Progress::Absent, false),
        };
        let claims = self
            .controllers
            .iter()
            .map(|controller| controller.runner.claims().contains(&key));
        let replies = claims
            .map(|is_claimed| report(Progress::Absent, is_claimed))
            .chain([worker]);
        (1..).map(pi).zip(replies).collect()
    }
}

#[test]
fn no_run_is_repeated_or_overlapped_whatever_fails() {
    for seed in 0..25 {
        println!("seed {seed}");
        let mut simulation = Simulation::new(seed);
        (0..300).for_each(|_| simulation.step());

        simulation.has_faults = false;
        simulation.leaders = [0].into();
        (0..120).for_each(|_| simulation.step());
        let recovered = simulation.executions.len();
        (0..40).for_each(|_| simulation.step());
        assert!(
            simulation.executions.len() >= recovered + 2,
            "the schedule has stopped"
        );

        let history = Runner::new(0)
            .history(&simulation.state, &name("bell"), true)
            .unwrap();
        assert!(simulation.state.queue.runs[&name("bell")].runs.len() <= KEPT_RUNS);
        assert!(
            history
                .iter()
                .filter(|run| run.result == ScheduledResult::Running)
                .count()
                <= 1
        );
        for execution in &simulation.executions[recovered..] {
            assert!(
                history
                    .iter()
                    .any(|run| run.due == execution.due.to_rfc3339() && run.attempts > 0)
            );
        }
    }
}
