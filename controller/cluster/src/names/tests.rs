//! Tests automatic and chosen names.

use api::Timestamp;

use super::*;
use crate::{Command, SettingsAction, testing::bramble};

/// Returns a new bramble whose only node is named `bramble-3`.
fn state() -> State {
    let world = bramble().node_with(1, 900, |facts| {
        "bramble-3".clone_into(&mut facts.name);
    });
    let mut state = world.state;
    state.settings.may_rename = true;
    state.modified_by_user = false;
    state
}

fn after_conflict(state: &State, taken: &str) -> Option<LocalName> {
    let report = NameReport {
        card: "bramble".to_owned(),
        taken: Some(taken.to_owned()),
        http_port: None,
    };
    next_name(state, &report)
}

fn rename(state: &mut State, name: Option<LocalName>) {
    let command = Command::by_bramble(Timestamp::from_millis(0), SettingsAction::SetLocalName { name });
    state.apply(command).into_result().unwrap();
}

#[test]
fn automatic_rename_tries_a_limited_number_of_names() {
    let mut state = state();
    let mut names = vec!["bramble".to_owned()];
    while let Some(next) = after_conflict(&state, names.last().unwrap()) {
        assert_eq!(next.replaces.as_deref(), Some("bramble"));
        names.push(next.name.clone());
        rename(&mut state, Some(next));
        assert_eq!(after_conflict(&state, "bramble"), None, "the report is stale");
    }
    assert_eq!(names[..3], ["bramble", "bramble-2", "bramble-4"]);
    assert_eq!(names.last().unwrap(), "bramble-30");
}

#[test]
fn a_long_name_is_shortened_to_make_room_for_the_number() {
    let card = "a".repeat(63);
    let report = NameReport {
        taken: Some(card.clone()),
        card,
        http_port: None,
    };
    let name = next_name(&state(), &report).unwrap().name;
    assert!(is_host_name(&name) && name.ends_with("a-2"), "{name}");
}

#[test]
fn only_a_new_unmodified_bramble_renames_itself() {
    let proposed = after_conflict(&state(), "bramble");
    let (mut changed, mut created_earlier) = (state(), state());
    changed.modified_by_user = true;
    created_earlier.settings.may_rename = false;
    for state in [&changed, &created_earlier] {
        assert_eq!(after_conflict(state, "bramble"), None);
    }
    assert!(proposed.is_some());
    rename(&mut changed, proposed);
    assert_eq!(
        changed.local_name(),
        None,
        "the user was faster than the proposal"
    );
}

#[test]
fn bramble_name_chosen_by_an_admin_is_validated() {
    let state = state();
    for typed in ["Lab", " lab.local ", "http://lab.local/"] {
        assert_eq!(chosen_name(&state, typed).unwrap().unwrap().name, "lab");
    }
    assert_eq!(chosen_name(&state, " "), Ok(None));
    for typed in ["my lab", ".local", "lab.example.org", "läb"] {
        assert!(
            matches!(chosen_name(&state, typed), Err(RenameError::Invalid(_))),
            "{typed}"
        );
    }
    let result = chosen_name(&state, "bramble-3");
    assert!(
        matches!(&result, Err(RenameError::Conflict(reason)) if reason.contains("already the name of a Pi")),
        "{result:?}"
    );
}
