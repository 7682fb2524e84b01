use super::*;
use crate::{
    LeaderMemory,
    access::permissions::Role,
    leader::sync::receive,
    testing::{self, World, bramble, moment, name},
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

#[test]
fn function_that_was_woken_for_a_trial_returns_to_zero_unless_it_is_wanted() {
    let env = name("env");
    for (calls, replicas, expected) in [(0, 1, 0), (1, 1, 1), (0, 2, 2)] {
        let world = bramble().pi(1).deployed("env").scaled("env", 0);
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        let at_zero = AtZero::of(&world.state, &memory, &env).unwrap();
        let mut world = world.scaled("env", replicas).settled();
        let mut request = testing::report(&world.state, 1);
        request.counters.push(testing::counters("env", calls, 0));
        receive(&world.state, &mut memory, testing::pi(1), &request, moment(1)).unwrap();
        if let Some(action) = at_zero.restore(&world.state, &memory) {
            world = world.does(action);
        }
        assert_eq!(world.state.function(&env).unwrap().wanted, expected);
    }

    let sleeping = class().scaled("game.ada", 0).build();
    let memory = LeaderMemory::new(&sleeping, moment(0));
    assert!(AtZero::of(&sleeping, &memory, &name("game.ada")).is_none());
}
