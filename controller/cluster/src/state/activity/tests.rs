use api::leader::sync::Phase;

use crate::{
    Command,
    state::{
        State,
        activity::MAX_EVENTS,
        command::{Actor, Expect},
    },
    testing::{bramble, changed, put},
};

#[test]
fn crash_loop_does_not_flood_the_activity_list() {
    let mut world = bramble().nodes(1).deployed("env").planned();
    for _ in 0..MAX_EVENTS {
        world = world
            .does(changed(1, 1, Phase::Failing))
            .does(changed(1, 1, Phase::Starting));
    }
    assert!(
        world
            .state
            .activity()
            .any(|event| event.text.contains("was deployed"))
    );
}

#[test]
fn the_activity_list_records_authors_and_is_bounded() {
    let mut state = State::default();
    for number in 0..MAX_EVENTS + 10 {
        let action = put(&format!("env-{number}"), Expect::Any);
        state.apply(Command::by_user("ada", api::Timestamp::from_millis(1), action));
    }
    assert_eq!(state.activity().count(), MAX_EVENTS);
    let last = state.activity().last().unwrap();
    assert_eq!(last.actor, Actor::User("ada".to_owned()));
    assert_eq!(
        last.text,
        "env-409.openfaas-fn was deployed with image bramble/env-409:latest."
    );
}
