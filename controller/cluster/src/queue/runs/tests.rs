mod clocks;
mod simulation;

use std::time::Duration;

use api::{
    FunctionName, Timestamp,
    encoding::versioned::encode,
    queue::runs::{MAX_OUTPUT_BYTES, Progress, ProgressReport},
    v1::{ScheduledResult as Shown, ScheduledRun},
};

use super::{
    apply::{NAMESPACE_BYTES, TOTAL_BYTES},
    attempt::BYTES_PER_MINUTE,
    *,
};
use crate::{
    Command, FunctionAction, LessonAction, QueueAction,
    access::namespaces::Namespace,
    queue::{AttemptResponse, Dispatcher, QueuedCall, Verdict, triggers::Memory},
    testing::{World, bramble, moment, name, pi},
};

/// 2026-12-18T12:00:00Z
const NOON_MS: u64 = 1_797_595_200_000;

const RETRIES: &str = r#""com.openfaas.retry.attempts":"2","com.openfaas.retry.min_wait":"1s""#;

/// Deploys a function with these annotations at noon.
fn scheduled(mut world: World, function: &str, annotations: &str) -> World {
    world.set_clock(Timestamp::from_millis(NOON_MS - 1000));
    world.deployed(&format!(r#"{function},"annotations":{{{annotations}}}"#))
}

/// A leader whose proposals are applied at once.
struct Leader {
    world: World,
    runner: Runner,
    memory: Memory,
    seconds: u64,
    /// The minutes by which the wall clock is fast.
    clock_error: i64,
    zone: &'static str,
    can_record: bool,
    /// The size of each command so far.
    commits: Vec<usize>,
    searches: Vec<Search>,
}

impl Leader {
    fn new(world: World) -> Self {
        Self {
            world,
            runner: Runner::new(3_000_000_000),
            memory: Memory::default(),
            seconds: 0,
            clock_error: 0,
            zone: "UTC",
            can_record: true,
            commits: Vec::new(),
            searches: Vec::new(),
        }
    }

    fn with_bell(annotations: &str) -> Self {
        Self::new(scheduled(bramble().nodes(2), "bell", annotations))
    }

    fn wall(&self) -> Timestamp {
        Timestamp::from_millis(
            (NOON_MS + self.seconds * 1000).saturating_add_signed(self.clock_error * 60_000),
        )
    }

    fn restart(&mut self) {
        self.runner = Runner::new(1000 * u32::try_from(self.commits.len()).unwrap());
        self.memory = Memory::default();
    }

    /// Moves the clocks to `seconds` after noon, and returns the calls that begin then.
    fn at(&mut self, seconds: u64) -> Vec<Call> {
        self.seconds = seconds;
        let turn = Turn {
            now: moment(seconds * 1000),
            wall: self.wall(),
            zone: self.zone,
            is_leading: true,
            can_record: self.can_record,
        };
        let mut calls = Vec::new();
        loop {
            let pass = self.runner.pass(&self.world.state, &mut self.memory, turn);
            calls.extend(pass.calls);
            self.searches.extend(pass.searches);
            let Some(proposal) = pass.proposal else {
                return calls;
            };
            let command = Command::by_bramble(turn.wall, proposal.action.clone());
            assert_eq!(command.action.is_new(), self.can_record);
            self.commits.push(encode(&command).len());
            self.world.state.apply(command).into_result().unwrap();
            self.runner.confirm(proposal);
        }
    }

    /// Like [`Self::at`], if exactly one call begins.
    fn call_at(&mut self, seconds: u64) -> Call {
        let mut calls = self.at(seconds);
        assert_eq!(calls.len(), 1, "after {seconds} s");
        calls.remove(0)
    }

    fn stays_quiet(&mut self, seconds: impl IntoIterator<Item = u64>) {
        for second in seconds {
            assert_eq!(self.at(second), [], "after {second} s");
        }
    }

    fn end_with_log(&mut self, call: &Call, ending: Ending, log: &str) {
        let attempt = Attempt {
            log: log.to_owned(),
            ..Attempt::new(ending, Duration::from_millis(250))
        };
        self.runner
            .finish(&self.world.state, call, &attempt, moment(self.seconds * 1000));
        self.stays_quiet([self.seconds]);
    }

    fn end(&mut self, call: &Call, ending: Ending) {
        self.end_with_log(call, ending, "");
    }

    fn find(&mut self, finding: Finding) {
        let (call, time) = (
            self.searches.pop().unwrap().call,
            (moment(self.seconds * 1000), self.wall()),
        );
        self.runner.note_finding(&self.world.state, &call, finding, time);
    }

    fn history(&self, function: &str) -> Vec<ScheduledRun> {
        self.runner
            .history(&self.world.state, &name(function), true)
            .unwrap()
    }

    /// Returns the results of `bell`, oldest first, each with its number of runs.
    fn results(&self) -> Vec<(Shown, u32)> {
        self.history("bell")
            .iter()
            .rev()
            .map(|run| (run.result, run.count))
            .collect()
    }
}

#[test]
fn run_that_may_have_reached_the_function_is_not_repeated() {
    for (ending, shown) in [
        (Ending::Responded(500), Shown::Failed),
        (Ending::Responded(429), Shown::Failed),
        (Ending::Responded(504), Shown::TimedOut),
        (Ending::Overdue, Shown::TimedOut),
        (Ending::Lost, Shown::Unknown),
    ] {
        let mut leader = Leader::with_bell(r#""schedule":"@hourly""#);
        let call = leader.call_at(3600);
        leader.end(&call, ending);
        if !leader.searches.is_empty() {
            leader.find(Finding::Ended(String::new()));
        }
        leader.stays_quiet((3601..7200).step_by(7));
        assert_eq!((leader.results(), leader.commits.len()), (vec![(shown, 1)], 2));
        let failures = leader
            .world
            .state
            .activity()
            .filter(|event| event.text.contains("scheduled run"));
        assert_eq!(failures.count(), 1);
        assert_eq!(
            last_failure(&leader.world.state, &name("bell")).is_some(),
            shown != Shown::Unknown
        );
    }
}

#[test]
fn run_that_certainly_did_not_start_is_retried_even_by_the_next_leader() {
    let mut leader = Leader::with_bell(r#""schedule":"@hourly""#);
    let first = leader.call_at(3600);
    leader.end(&first, Ending::NotStarted);
    assert!(leader.history("bell")[0].will_retry);
    leader.restart();
    leader.stays_quiet(3601..3611);
    let second = leader.call_at(3611);
    assert!(second.id == first.id && second.key != first.key);
    leader.end(&second, Ending::Responded(200));
    assert_eq!(leader.results(), [(Shown::Succeeded, 1)]);
    assert_eq!(leader.history("bell")[0].attempts, 2);
}

#[test]
fn next_run_replaces_one_that_has_not_started() {
    let mut leader = Leader::with_bell(r#""schedule":"@every 2s""#);
    for second in [2, 4, 6] {
        let call = leader.call_at(second);
        leader.end(&call, Ending::NotStarted);
    }
    let retries: Vec<_> = leader.history("bell").iter().map(|run| run.will_retry).collect();
    assert_eq!(retries, [true, false, false]);
}

#[test]
fn failed_run_is_retried_if_the_user_asks_for_it() {
    let mut leader = Leader::with_bell(&format!(r#""schedule":"@hourly",{RETRIES}"#));
    for second in [3600, 3601] {
        let call = leader.call_at(second);
        leader.end(&call, Ending::Responded(500));
    }
    leader.stays_quiet(3602..3700);

    leader.call_at(7200);
    leader.restart();
    leader.stays_quiet(7201..7210);
    leader.find(Finding::Ended(String::new()));
    assert_eq!(leader.call_at(7210).limit, Duration::from_secs(300));
}

#[test]
fn runs_are_skipped_without_commits_while_the_previous_one_is_going() {
    let mut leader = Leader::with_bell(r#""schedule":"@every 2s""#);
    let call = leader.call_at(2);
    leader.stays_quiet(3..=9);
    assert_eq!(leader.results(), [(Shown::Running, 1), (Shown::Skipped, 3)]);
    assert_eq!(leader.commits.len(), 1);
    leader.end(&call, Ending::Responded(200));
    leader.restart();
    assert_eq!(leader.results(), [(Shown::Succeeded, 1), (Shown::Skipped, 3)]);
    leader.stays_quiet([9]);
    leader.call_at(10);
    assert_eq!(leader.commits.len(), 3);
}

#[test]
fn runs_overlap_up_to_a_limit_if_the_annotation_is_set() {
    let mut leader = Leader::with_bell(r#""schedule":"@every 1s","bramble.overlapping-runs":"true""#);
    let calls: usize = (1..=40).map(|second| leader.at(second).len()).sum();
    assert_eq!(calls, 10);
    assert_eq!(leader.results().last(), Some(&(Shown::Skipped, 30)));
}

#[test]
fn new_leader_waits_for_the_run_that_it_inherits() {
    let mut leader = Leader::with_bell(r#""schedule":"@every 2s""#);
    leader.call_at(2);
    leader.restart();
    for second in 3..=9 {
        leader.stays_quiet([second]);
        leader.find(Finding::Going);
    }
    leader.stays_quiet([10]);
    leader.find(Finding::Ended("watered".to_owned()));
    leader.stays_quiet([11]);
    assert_eq!(leader.results(), [(Shown::Unknown, 1), (Shown::Skipped, 4)]);
    assert_eq!(leader.history("bell")[1].log, "watered");
    leader.call_at(12);
}

#[test]
fn run_on_a_silent_node_is_given_its_time_limit() {
    let mut leader = Leader::with_bell(r#""schedule":"* * * * *""#);
    let call = leader.call_at(60);
    leader.end(&call, Ending::Lost);
    for second in 61..=375 {
        leader.stays_quiet([second]);
        leader.find(Finding::Unsure);
    }
    leader.stays_quiet([376]);
    assert_eq!(leader.results(), [(Shown::Unknown, 1), (Shown::Skipped, 5)]);
    leader.call_at(420);
}

#[test]
fn run_has_ended_if_its_node_says_so_or_no_node_can_have_it() {
    let state = bramble().nodes(2).build();
    let report = |progress, is_claimed| {
        let log = String::new();
        Reply::Report(ProgressReport {
            progress,
            is_claimed,
            log,
        })
    };
    let finding = |own, other| Finding::of(&state, pi(1), [(pi(1), own), (pi(2), other)]);
    let (absent, ended) = (|| report(Progress::Absent, false), Finding::Ended(String::new()));
    assert_eq!(finding(report(Progress::Absent, true), absent()), ended);
    assert_eq!(finding(report(Progress::Ended, false), Reply::Missing), ended);
    assert_eq!(finding(absent(), report(Progress::Ended, true)), Finding::Going);
    assert_eq!(finding(absent(), report(Progress::Going, false)), Finding::Going);
    assert_eq!(finding(absent(), Reply::Missing), Finding::Unsure);
    assert_eq!(
        finding(absent(), Reply::Stopped),
        Finding::Unsure,
        "containers outlive a node"
    );
}

#[test]
fn runs_missed_in_an_outage_are_recorded_once() {
    let mut leader = Leader::with_bell(r#""schedule":"@hourly""#);
    leader.stays_quiet([4 * 3600 - 600]);
    leader.restart();
    leader.stays_quiet([4 * 3600 - 500]);
    assert_eq!(
        (leader.results(), leader.commits.len()),
        (vec![(Shown::Missed, 3)], 1)
    );
    leader.call_at(4 * 3600 + 240);
}

#[test]
fn users_time_limit_replaces_the_default() {
    for (variables, seconds) in [
        ("", 300),
        (r#""exec_timeout":"20s""#, 20),
        (r#""exec_timeout":"1h""#, 3600),
        (r#""write_timeout":"30s""#, 30),
    ] {
        let function = format!(r#"bell,"envVars":{{{variables}}}"#);
        let mut leader = Leader::new(scheduled(bramble(), &function, r#""schedule":"@hourly""#));
        assert_eq!(leader.call_at(3600).limit.as_secs(), seconds);
    }
}

#[test]
fn schedules_of_one_pupil_cannot_keep_others_waiting() {
    let mut world = bramble().lesson(&["ada", "ben"]);
    for function in (0..20)
        .map(|number| format!("job{number}.ada"))
        .chain(["job.ben".to_owned()])
    {
        world = scheduled(world, &function, r#""schedule":"@hourly""#);
    }
    let mut leader = Leader::new(world);
    let calls = leader.at(3600);
    assert_eq!(
        calls
            .iter()
            .filter(|call| call.function.namespace() == "ada")
            .count(),
        16
    );
    assert!(calls.iter().any(|call| call.function == name("job.ben")));

    let done = Attempt::new(Ending::Responded(200), Duration::ZERO);
    leader
        .runner
        .finish(&leader.world.state, &calls[0], &done, moment(3_601_000));
    let freed = leader.at(3601).len();
    assert_eq!(freed, usize::from(calls[0].function.namespace() == "ada"));
    leader.stays_quiet([4000]);
    let reason = leader.history("job9.ada").remove(0).reason.unwrap();
    assert!(reason.contains("too many other scheduled runs"), "{reason}");
}

#[test]
fn frequent_run_writes_less_than_a_queued_call() {
    // A queued call needed these two commands, and a file of this size.
    const FILE_BYTES: usize = 333;
    let mut leader = Leader::with_bell(r#""schedule":"* * * * *""#);
    let (id, at) = ("0".repeat(36), leader.wall());
    let queued = [
        QueueAction::QueueCalls {
            file: "0".repeat(32),
            bytes: 333,
            calls: vec![QueuedCall::new(id, name("bell"))],
            fired: [(name("bell"), at)].into(),
        },
        QueueAction::settle([1].into(), [].into()),
    ];
    let queued = queued.map(|action| encode(&Command::by_bramble(at, action)).len());
    let chatter = "watering the third plant from the left\n".repeat(200);
    for minute in 1..=30 {
        leader.commits.clear();
        let call = leader.call_at(minute * 60);
        leader.end_with_log(&call, Ending::Responded(200), &chatter);
    }
    assert_eq!(leader.commits.len(), 2);
    let (now, before) = (
        leader.commits.iter().sum::<usize>(),
        queued.iter().sum::<usize>() + FILE_BYTES,
    );
    assert!(now <= before, "{now} bytes instead of {before}");
    assert_eq!(leader.history("bell").len(), KEPT_RUNS);
    assert_eq!(leader.history("bell")[0].log.len(), BYTES_PER_MINUTE);

    let call = leader.call_at(31 * 60);
    leader.end_with_log(&call, Ending::Responded(500), &chatter);
    assert_eq!(
        leader.history("bell")[0].log.len(),
        MAX_OUTPUT_BYTES,
        "a new failure gets more"
    );
}

#[test]
fn output_is_only_for_owners_and_cannot_control_a_terminal() {
    let mut leader = Leader::with_bell(r#""schedule":"@hourly""#);
    let call = leader.call_at(3600);
    leader.end_with_log(&call, Ending::Responded(200), "one\r\n\u{1b}[2Jtwo\n");
    assert_eq!(leader.history("bell")[0].log, "one\n [2Jtwo");
    let shown = leader
        .runner
        .history(&leader.world.state, &name("bell"), false)
        .unwrap();
    assert!(shown[0].redacted && shown[0].log.is_empty());
}

#[test]
fn histories_are_limited_at_the_expense_of_the_largest() {
    let mut world = scheduled(bramble(), "bell", r#""schedule":"@hourly""#);
    for namespace in ["a", "b", "c", "d", "e"] {
        world = world.namespace(namespace, Namespace::default());
        for number in 0..13 {
            world = scheduled(
                world,
                &format!("job{number}.{namespace}"),
                r#""schedule":"@hourly""#,
            );
        }
    }
    let (mut leader, log) = (Leader::new(world), "x".repeat(MAX_OUTPUT_BYTES));
    for hour in 1..=20 {
        for call in leader.at(hour * 3600) {
            let attempt = Attempt {
                log: log.clone(),
                ..Attempt::new(Ending::Responded(200), Duration::ZERO)
            };
            leader
                .runner
                .finish(&leader.world.state, &call, &attempt, moment(0));
        }
        leader.stays_quiet([hour * 3600]);
    }
    let size = |is_counted: fn(&FunctionName) -> bool| -> usize {
        let histories = leader
            .world
            .state
            .queue
            .runs
            .iter()
            .filter(|(name, _)| is_counted(name));
        histories.map(|(_, history)| history.spare_bytes()).sum()
    };
    assert!((TOTAL_BYTES - 2 * MAX_OUTPUT_BYTES..=TOTAL_BYTES).contains(&size(|_| true)));
    assert!(size(|name| name.namespace() == "a") <= NAMESPACE_BYTES);
    assert!(leader.history("bell").iter().all(|run| run.log == log));
    assert_eq!(leader.history("job0.a")[0].log, log);
}

#[test]
fn history_is_deleted_with_its_function_or_pupil() {
    let world = scheduled(bramble().lesson(&["ada"]), "bell", r#""schedule":"@hourly""#);
    let mut leader = Leader::new(scheduled(world, "job.ada", r#""schedule":"@hourly""#));
    let calls = leader.at(3600);
    assert!(leader.world.state.has_new_data());
    let code = leader.world.state.lessons().keys().next().unwrap().clone();
    leader
        .world
        .apply(FunctionAction::RemoveFunction { name: name("bell") });
    leader.world.apply(LessonAction::DeleteClass { code });
    leader.world = leader.world.deployed("bell");
    calls
        .iter()
        .for_each(|call| leader.end_with_log(call, Ending::Responded(200), "private"));
    assert!(leader.world.state.queue.runs.is_empty());
    assert_eq!(leader.history("bell"), []);
}

#[test]
fn schedules_run_beside_an_outdated_controller_and_are_recorded_afterwards() {
    let mut leader = Leader::with_bell(r#""schedule":"@every 2s""#);
    leader.can_record = false;
    let call = leader.call_at(2);
    leader.stays_quiet(3..=5);
    leader.end(&call, Ending::Responded(500));
    let call = leader.call_at(6);
    assert!(leader.world.state.queue.runs.is_empty());

    leader.can_record = true;
    leader.end(&call, Ending::Responded(200));
    leader.restart();
    assert_eq!(
        leader.results(),
        [(Shown::Failed, 1), (Shown::Skipped, 1), (Shown::Succeeded, 1)]
    );
}

#[test]
fn scheduled_call_that_is_still_queued_is_not_repeated() {
    let queue = QueueAction::QueueCalls {
        file: "1f".to_owned(),
        bytes: 1,
        calls: vec![QueuedCall::new("ding".to_owned(), name("bell"))],
        fired: [].into(),
    };
    let (state, mut dispatcher) = (
        bramble().deployed("bell").does(queue).build(),
        Dispatcher::default(),
    );
    assert_eq!(dispatcher.next(&state, moment(0)), [0]);
    dispatcher.record_scheduled_run(0);
    let failed = AttemptResponse {
        status: 500,
        by_gateway: false,
        retry_after: None,
    };
    assert!(matches!(
        dispatcher.record_response(&state, 0, failed, moment(0)),
        Verdict::Failed(_)
    ));
}
