use super::*;
use crate::{
    access::permissions::Role,
    testing::{World, bramble, moment, name},
};

fn class() -> World {
    bramble()
        .node_with(1, 1024, |_| {})
        .user("teacher", Role::Admin, None)
        .lesson(&["ada", "ben"])
        .deployed("game.ada")
        .settled()
}

fn key(user: &str, number: usize) -> RunKey {
    RunKey {
        id: number.to_string(),
        user: user.to_owned(),
        function: name("game.ada"),
    }
}

fn report(state: &State, key: RunKey, ended: bool) -> Report {
    let (replica, _) = choose(state, &key.function).unwrap();
    Report {
        key,
        replica,
        ended,
        outcome: None,
    }
}

#[test]
fn only_users_who_may_change_a_function_get_its_console() {
    let state = class().build();
    let allowed =
        ["ada", "teacher", "ben", "nobody"].map(|user| check_access(&state, user, &name("game.ada")).is_ok());
    assert_eq!(allowed, [true, true, false, false]);
}

#[test]
fn runs_count_towards_the_user_limit_until_they_end_or_expire() {
    let (state, mut runs) = (class().build(), ActiveRuns::default());
    for number in 0..USER_SHARE {
        assert_eq!(
            runs.report(&state, &report(&state, key("ada", number), false), moment(0)),
            None
        );
    }
    assert!(runs.admit(&state, &key("ada", 7), moment(1)).is_err());
    assert!(runs.admit(&state, &key("teacher", 7), moment(1)).is_ok());

    runs.report(&state, &report(&state, key("ada", 0), true), moment(2));
    assert!(runs.admit(&state, &key("ada", 7), moment(2)).is_ok());
    assert!(runs.admit(&state, &key("ada", 8), moment(2)).is_err());
    assert!(runs.admit(&state, &key("ada", 8), moment(0).after(LEASE)).is_ok());
}

#[test]
fn a_run_stops_when_its_function_is_switched_off_or_its_node_is_drained() {
    let report = report(&class().state, key("ada", 0), false);
    let reason = |world: World| ActiveRuns::default().report(&world.state, &report, moment(0));
    assert!(
        reason(class().scaled("game.ada", 0))
            .unwrap()
            .contains("switched off")
    );
    assert!(reason(class().drained(1)).unwrap().contains("drained"));
    assert_eq!(reason(class().scaled("game.ada", 2).settled()), None);
}
