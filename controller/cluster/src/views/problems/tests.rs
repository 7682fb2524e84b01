use std::time::Duration;

use api::{
    leader::sync::SyncRequest,
    memory::{EngineHealth, MemoryReport},
    nodes::{
        power::PowerAction,
        sensors::{Severity, Warning},
    },
};

use super::*;
use crate::{
    Command, NodeAction, ProblemAction, SettingsAction,
    roles::Role,
    sealed::Sealed,
    settings::sticks::{SavedBackup, StickBackups},
    testing::{World, bramble, counters, moment, pi, report},
};

fn day(number: u64) -> Timestamp {
    CLOCK_IS_SET_FROM.after(Duration::from_hours(24 * number))
}

/// A bramble that Pi 1 leads.
struct Fixture {
    world: World,
    memory: LeaderMemory,
    tracker: Tracker,
    ms: u64,
    wall: Timestamp,
    certificate_expires: Option<Timestamp>,
}

impl Fixture {
    fn new(mut world: World) -> Self {
        world.state.leader = Some(pi(1));
        let memory = LeaderMemory::new(&world.state, moment(0));
        Self {
            world,
            memory,
            tracker: Tracker::default(),
            ms: 0,
            wall: day(0),
            certificate_expires: None,
        }
    }

    fn receive_report(&mut self, node: u128, change: impl FnOnce(&mut SyncRequest)) -> &mut Self {
        let mut request = report(&self.world.state, node);
        request.vitals.uptime_s = 1_000_000;
        change(&mut request);
        self.memory
            .record_report(&self.world.state, pi(node), &request, moment(self.ms));
        self
    }

    fn survey(&self) -> Survey {
        let evidence = Evidence {
            state: &self.world.state,
            memory: &self.memory,
            now: moment(self.ms),
            wall: self.wall,
            certificate_expires: self.certificate_expires,
            receiver_error: None,
            heartbeat_error: None,
        };
        evidence.survey()
    }

    /// Lets time pass, and returns the kinds of the recorded problems.
    fn after(&mut self, seconds: u64) -> String {
        for _ in 0..seconds / 2 {
            self.ms += 2000;
            self.memory.failures.evaluate(&self.world.state, moment(self.ms));
            let survey = self.survey();
            if let Some(action) = self
                .tracker
                .observe(self.world.state.problems(), &survey, moment(self.ms))
            {
                self.world.apply(action);
            }
        }
        let open = self.world.state.problems.open.values();
        open.map(|open| open.problem.details.kind.as_str())
            .collect::<Vec<_>>()
            .join(" ")
    }
}

#[test]
fn hardware_problem_stays_open_until_the_node_reports_recovery() {
    let mut fixture = Fixture::new(bramble().nodes(2));
    for code in ["hot", "too-hot"] {
        let warnings = [(code, Severity::Warning), ("card-slow", Severity::Notice)];
        let warnings = warnings.map(|(code, severity)| Warning {
            code: code.into(),
            severity,
            sentence: "".into(),
            cure: "".into(),
            light: None,
        });
        assert_eq!(
            fixture
                .receive_report(2, |report| report.vitals.problems = warnings.into())
                .after(70),
            "heat"
        );
    }
    let mut successor = Fixture::new(fixture.world);
    assert_eq!(successor.after(600), "heat");
    assert_eq!(successor.receive_report(2, |_| ()).after(20), "");
}

#[test]
fn docker_is_a_problem_from_the_end_of_the_boot_until_it_responds() {
    let mut fixture = Fixture::new(bramble().nodes(1));
    for (engine, uptime_s, expected) in [
        (EngineHealth::Down, 60, ""),
        (EngineHealth::Late, 900, ""),
        (EngineHealth::Down, 900, "docker-down"),
        (EngineHealth::Down, 60, "docker-down"),
        (EngineHealth::Working, 90, ""),
    ] {
        fixture.receive_report(1, |report| {
            report.vitals.uptime_s = uptime_s;
            report.memory = Some(MemoryReport {
                engine,
                ..MemoryReport::default()
            });
        });
        assert_eq!(fixture.after(20), expected, "{engine:?} at {uptime_s} s");
    }
}

#[test]
fn planned_downtime_is_a_problem_only_if_the_pi_fails_to_return() {
    for (order, leaders_uptime_s, quiet_s, expected) in [
        (None, 9000, 8, "node-lost"),
        (None, 40, 80, "node-lost"),
        (Some(PowerAction::Reboot), 9000, 590, "node-lost"),
        (Some(PowerAction::Shutdown), 40, 590, "node-lost"),
        (Some(PowerAction::Shutdown), 9000, 3600, ""),
    ] {
        let mut world = bramble().nodes(3);
        if let Some(action) = order {
            world = world.does(NodeAction::Power {
                action,
                nodes: [(pi(3), 1)].into(),
            });
        }
        let mut fixture = Fixture::new(world.down(3));
        fixture.receive_report(1, |report| report.vitals.uptime_s = leaders_uptime_s);
        assert_eq!(
            [fixture.after(quiet_s), fixture.after(20)],
            ["", expected],
            "{order:?}"
        );
    }
}

#[test]
fn stored_function_with_a_misplaced_access_rule_is_a_problem_also_after_a_restore() {
    let stored = bramble()
        .deployed(r#"env,"labels": {"bramble.auth": "required"}"#)
        .build();
    let restore = crate::BackupAction::Restore {
        revision: stored.revision(),
        items: crate::backup::items(&stored),
    };
    let mut fixture = Fixture::new(bramble().nodes(1).does(restore).scaled("env", 2).settled());
    assert_eq!(fixture.receive_report(1, |_| ()).after(60), "access-rule-ignored");
}

#[test]
fn failing_schedule_is_a_problem_until_a_call_succeeds() {
    let world = bramble()
        .nodes(1)
        .deployed(r#"env,"annotations": {"schedule": "@every 1h"}"#)
        .settled();
    let mut fixture = Fixture::new(world);
    let mut failed = counters("env", 1, 0);
    failed.finished = [(500, 1)].into();
    fixture
        .receive_report(1, |_| ())
        .receive_report(1, |report| report.counters = vec![failed]);
    assert_eq!(fixture.after(60), "schedule-failing");

    let mut successor = Fixture::new(fixture.world);
    assert_eq!(successor.receive_report(1, |_| ()).after(600), "schedule-failing");
    assert_eq!(
        successor
            .receive_report(1, |report| report.counters = vec![counters("env", 1, 0)])
            .after(20),
        ""
    );
}

#[test]
fn backup_is_overdue_if_the_last_one_is_dated_months_in_the_future() {
    let last = Some(SavedBackup {
        at: day(90),
        node: String::new(),
        missing_apps: Vec::new(),
    });
    let sticks = Some(StickBackups {
        salt: String::new(),
        key: Sealed::default(),
        last,
    });
    let mut fixture = Fixture::new(
        bramble()
            .nodes(1)
            .does(SettingsAction::SetStickBackups { sticks }),
    );
    assert_eq!(fixture.receive_report(1, |_| ()).after(4300), "backup-overdue");
}

#[test]
fn old_backup_is_reported_unless_a_usb_stick_is_plugged_in() {
    let last = Some(SavedBackup {
        at: day(0),
        node: String::new(),
        missing_apps: Vec::new(),
    });
    let sticks = Some(StickBackups {
        salt: String::new(),
        key: Sealed::default(),
        last,
    });
    let mut fixture = Fixture::new(
        bramble()
            .nodes(1)
            .does(SettingsAction::SetStickBackups { sticks }),
    );
    assert_eq!(fixture.receive_report(1, |_| ()).after(4300), "");
    fixture.wall = day(9);
    assert_eq!(fixture.after(4300), "backup-overdue");
    fixture.memory.sticks_seen.insert(pi(1), moment(fixture.ms));
    assert_eq!(fixture.after(20), "");

    for (node, failure) in [(pi(1), Some(Message::from("It is full.").into())), (pi(2), None)] {
        fixture.world.state.apply(Command::by_bramble(
            day(9),
            ProblemAction::RecordBackupResult { node, failure },
        ));
        assert_eq!(fixture.after(20), "backup-failed");
    }
    // The full USB stick has been unplugged, and the backup on the other stick is up to date.
    fixture.ms += 26 * 3_600_000;
    assert_eq!(fixture.after(4300), "");
    assert!(fixture.world.state.problems.backup_failures.is_empty());
}

#[test]
fn unset_clock_does_not_clear_the_certificate_expiry_warning() {
    let mut fixture = Fixture::new(bramble().nodes(1));
    fixture.receive_report(1, |_| ());
    for (wall, expires, expected) in [
        (day(59), 90, ""),
        (day(61), 90, "certificate-expiring"),
        (Timestamp::default(), 90, "certificate-expiring"),
        (Timestamp::default(), 180, ""),
    ] {
        (fixture.wall, fixture.certificate_expires) = (wall, Some(day(expires)));
        assert_eq!(fixture.after(20), expected);
    }
}

#[test]
fn only_admins_see_problems_with_settings() {
    let world = bramble()
        .nodes(2)
        .down(2)
        .user("ada", Role::Admin, None)
        .user("vic", Role::Viewer, None);
    let fixture = Fixture {
        certificate_expires: Some(day(1)),
        ..Fixture::new(world)
    };
    let state = &fixture.world.state;
    let current = current(state, fixture.survey(), &fixture.tracker);
    assert_eq!(
        ["ada", "vic"].map(|user| list(state, &current, user).problems.len()),
        [2, 1]
    );
}

/// Lets Pi 1 report that `echo` has used `mib`, and returns the problems that are then listed.
fn after_peak(fixture: &mut Fixture, mib: u32, seconds: u64) -> Vec<ListedProblem> {
    let greedy = crate::testing::name("echo");
    let replicas = fixture.world.state.replicas_of(&greedy);
    let memory = MemoryReport {
        peaks: replicas.map(|(id, _)| (id, api::Memory::from_mib(mib))).collect(),
        ..MemoryReport::default()
    };
    for _ in 0..seconds / 2 {
        fixture
            .receive_report(1, |report| report.memory = Some(memory.clone()))
            .after(2);
    }
    let state = &fixture.world.state;
    list(
        state,
        &current(state, fixture.survey(), &fixture.tracker),
        "teacher",
    )
    .problems
}

#[test]
fn measured_reservation_is_shown_and_named_while_it_leaves_no_room() {
    let world = bramble().node(1, 362).user("teacher", Role::Admin, None);
    let mut fixture = Fixture::new(world.deployed("echo").settled());
    let shown = |fixture: &Fixture| {
        let (state, memory) = (&fixture.world.state, &fixture.memory);
        let uses = crate::views::nodes(state, memory)[0].memory_use.unwrap();
        let holder = crate::views::memory_holders(state, memory, pi(1), "teacher").remove(0);
        assert_eq!(holder.bytes, uses.reserved_bytes);
        (
            holder.bytes >> 20,
            holder.requested_bytes.map(|bytes| bytes >> 20),
        )
    };
    assert!(
        after_peak(&mut fixture, 100, 60).is_empty(),
        "others still have room"
    );

    let problems = after_peak(&mut fixture, 344, 60);
    assert_eq!(problems[0].details.id, "memory-overused:echo.openfaas-fn");
    assert!(problems[0].details.text.contains("344 MiB"), "{problems:?}");
    assert_eq!(shown(&fixture), (344, Some(64)));

    assert!(after_peak(&mut fixture, 0, 60).is_empty());
    assert_eq!(shown(&fixture), (64, None));
}

#[test]
fn dormant_peak_makes_room_for_other_functions_but_not_for_more_of_its_own_replicas() {
    use crate::placement::schedule::{Draft, PlacementRequest};
    let world = bramble().node(1, 362).user("teacher", Role::Admin, None);
    let mut fixture = Fixture::new(world.deployed("echo").deployed("env").settled());
    let can_scale = |fixture: &Fixture| {
        let draft = Draft::from_reports(&fixture.world.state, &fixture.memory.reports);
        let functions = fixture.world.state.functions().values();
        let refusals = functions.map(|function| draft.refusals_of_extra(PlacementRequest::of(function)));
        refusals.map(|refusals| refusals.is_empty()).collect::<Vec<_>>()
    };
    after_peak(&mut fixture, 240, 60);
    assert_eq!(can_scale(&fixture), [false, false]);
    after_peak(&mut fixture, 0, 60);
    assert_eq!(can_scale(&fixture), [false, true]);
}
