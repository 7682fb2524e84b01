//! Tests long shutdowns, and clocks that are wrong by months.

use api::leader::sync::Phase;

use super::{DAY, HOUR, MINUTE, Simulation};
use crate::{testing::name, views};

/// The length of the summer holidays, in days.
const SUMMER: i64 = 60;

/// The offsets of a wrong clock, in days.
const ERRORS: [i64; 2] = [-200, 200];

/// Daily schedules, each with the expected number of catch-up runs after a long shutdown.
const SCHEDULES: [(&str, usize); 3] = [
    (r#""schedule":"0 8 * * *""#, 0),
    (r#""schedule":"0 8 * * *","bramble.missed-runs":"once""#, 1),
    (r#""schedule":"@every 24h""#, 1),
];

#[test]
fn a_daily_schedule_follows_local_time_for_five_years() {
    let mut bramble = Simulation::new();
    // Daylight saving time skips this hour in spring, and repeats it in autumn.
    bramble.schedule(r#""schedule":"0 2 * * *""#);
    bramble.run(12, HOUR);
    let mut days_by_runs = [0; 3];
    for _ in 0..1826 {
        let runs = bramble.run(1, 11 * HOUR) + bramble.run(3, HOUR) + bramble.run(1, 10 * HOUR);
        days_by_runs[runs] += 1;
    }
    assert_eq!(days_by_runs, [0, 1826, 0]);
}

#[test]
fn schedule_catches_up_at_most_one_run_after_a_long_shutdown() {
    for (schedule, caught_up) in SCHEDULES {
        let mut bramble = Simulation::new();
        bramble.schedule(schedule);
        bramble.run(48, HOUR);
        bramble.restart(SUMMER);
        assert_eq!(bramble.run(60, MINUTE), caught_up, "{schedule}");
        assert_eq!(bramble.run(72, HOUR), 3, "{schedule}");
    }
}

#[test]
fn daily_schedules_keep_running_daily_after_the_clock_jumps() {
    for (schedule, _) in SCHEDULES {
        for error in ERRORS {
            let mut bramble = Simulation::new();
            bramble.schedule(schedule);
            bramble.run(48, HOUR);
            for days in [error, -error] {
                bramble.restart(days);
                assert!(bramble.run(60, MINUTE) <= 1, "{schedule}, {days} days");
                assert_eq!(bramble.run(72, HOUR), 3, "{schedule}, {days} days");
            }
        }
    }
}

#[test]
fn wrong_clock_does_not_delete_pupil_data_or_tokens() {
    for error in ERRORS {
        let mut bramble = Simulation::new();
        bramble.change(|world| world.lesson(&["ada"]));
        bramble.save_code("game.ada", "print(1)");
        bramble.increment("game.ada");
        let tokens = [None, Some(30)].map(|days| bramble.create_token(days));
        let revision = bramble.state().revision();

        bramble.restart(error);
        bramble.run(48, HOUR);
        assert_eq!(tokens.map(|id| bramble.accepts_token(id)), [true, false]);
        bramble.shift_clock(-error);
        bramble.run(48, HOUR);
        assert_eq!(tokens.map(|id| bramble.accepts_token(id)), [true, true]);
        bramble.restart(SUMMER);
        bramble.run(48, HOUR);
        assert_eq!(tokens.map(|id| bramble.accepts_token(id)), [true, false]);

        assert_eq!(bramble.state().revision(), revision, "nothing was written");
        bramble.save_code("game.ada", "print(2)");
        assert_eq!(bramble.increment("game.ada"), 2);
    }
}

#[test]
fn an_expired_session_stays_expired_after_a_restart() {
    let mut bramble = Simulation::new();
    let expired = bramble.sign_in();
    bramble.run(7, HOUR);
    let valid = bramble.sign_in();
    bramble.run(62, MINUTE);
    bramble.restart(0);
    bramble.run(60, MINUTE);
    assert_eq!([expired, valid].map(|id| bramble.visit(id)), [false, true]);
}

#[test]
fn unused_sessions_expire_soon_after_a_long_shutdown() {
    let mut bramble = Simulation::new();
    let (forgotten, open_page) = (bramble.sign_in(), bramble.sign_in());
    bramble.restart(SUMMER);
    bramble.run(2, MINUTE);
    assert!(bramble.visit(open_page));
    bramble.run(5, MINUTE);
    assert_eq!([forgotten, open_page].map(|id| bramble.visit(id)), [false, true]);
}

#[test]
fn new_leader_does_not_expire_sessions_based_on_stale_timers() {
    let mut bramble = Simulation::new();
    let session = bramble.sign_in();
    bramble.run(1, DAY);
    bramble.memory.renew(&bramble.world.state, bramble.uptime);
    bramble.run(60, MINUTE);
    assert!(bramble.visit(session));
}

#[test]
fn correcting_the_clock_keeps_users_signed_in() {
    for error in ERRORS {
        let mut bramble = Simulation::new();
        bramble.restart(error);
        let session = bramble.sign_in();
        bramble.shift_clock(-error);
        bramble.run(60, MINUTE);
        assert!(bramble.visit(session));
    }
}

#[test]
fn events_are_still_recorded_after_the_clock_is_corrected() {
    for error in ERRORS {
        let mut bramble = Simulation::new();
        bramble.restart(error);
        bramble.change(|world| world.deployed("env").down(2).up(2));
        bramble.shift_clock(-error);
        bramble.change(|world| world.down(2).up(2).down(2));
        let deployed = bramble.state().function(&name("env")).unwrap().created;
        let events = bramble.state().activity_since(deployed);
        assert_eq!(events.filter(|event| event.text.contains("unplugged")).count(), 2);
    }
}

#[test]
fn a_failing_function_is_reported_after_the_clock_is_corrected() {
    for error in ERRORS {
        let mut bramble = Simulation::new();
        bramble.restart(error);
        bramble.change(|world| world.deployed("env").planned().reported(Phase::Failing));
        bramble.shift_clock(-error);
        assert!(views::problem(bramble.state(), &bramble.memory, &name("env"), bramble.wall).is_some());
    }
}
