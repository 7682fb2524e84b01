//! Golden files for the state after each feature has been used.

use api::{NodeId, Revision, Timestamp, encoding::versioned::decode};
use cluster::{Action, Command, NodeAction, Outcome, State};

use super::{
    commands::{
        actions, assign, change_source, deploy_source, device_actions, dissolved, image_facts, kv_actions,
        pin_image, put, queue_actions, replacement_actions, secret_and_membership_actions, session_actions,
        set_sleep, shutdown_actions, take_card_password,
    },
    facts, id, matches_golden,
};
use crate::message_ids::without_wording;

#[test]
fn state_with_a_replaced_node_matches_its_golden_file() {
    let mut state = State::default();
    let found = Action::Node(NodeAction::Found {
        name: "bramble".to_owned(),
        may_rename: false,
    });
    let first = Action::Node(NodeAction::AdmitNode {
        id: id(),
        facts: facts(),
        controller: false,
        awaited: false,
    });
    let all = [found, first].into_iter();
    let all = all.chain(replacement_actions().into_iter().map(|(_, action)| action));
    for (number, action) in all.enumerate() {
        let at = Timestamp::from_millis(1_795_228_830_000 + 1000 * number as u64);
        let outcome = state.apply(Command::by_bramble(at, action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }
    matches_golden("state-replaced", &state);
}

#[test]
fn a_state_with_secrets_and_controllers_matches_its_golden_file() {
    let mut state = State::default();
    let setup = [
        Action::Node(NodeAction::Found {
            name: "bramble".to_owned(),
            may_rename: false,
        }),
        Action::Node(NodeAction::AdmitNode {
            id: id(),
            facts: facts(),
            controller: false,
            awaited: false,
        }),
    ];
    let all = setup.into_iter().chain(
        secret_and_membership_actions()
            .into_iter()
            .map(|(_, action)| action),
    );
    for (number, action) in all.enumerate() {
        let at = Timestamp::from_millis(1_795_228_830_000 + 1000 * number as u64);
        state.apply(Command::by_bramble(at, action));
    }
    matches_golden("state-later", &state);
}

#[test]
fn a_state_with_devices_matches_its_golden_file() {
    let mut state = State::default();
    for action in device_actions() {
        let at = Timestamp::from_millis(1_795_228_830_000);
        let outcome = state.apply(Command::by_user("ada", at, action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }
    matches_golden("state-devices", &state);
}

#[test]
fn a_state_with_a_drained_node_matches_its_golden_file() {
    let mut state = State::default();
    let setup = actions().into_iter().take(2);
    for (_, action) in setup.chain(shutdown_actions()) {
        let at = Timestamp::from_millis(1_795_228_830_000);
        let outcome = state.apply(Command::by_user("ada", at, action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }
    matches_golden("state-power", &state);
}

#[test]
fn a_dissolved_bramble_matches_its_golden_file() {
    let (state, _) = dissolved();
    matches_golden("state-ended", &state);
}

#[test]
fn a_state_with_queued_calls_matches_its_golden_file() {
    let mut state = State::default();
    for (_, action) in queue_actions() {
        let at = Timestamp::from_millis(1_795_228_830_000);
        state.apply(Command::by_bramble(at, action));
    }
    matches_golden("state-queue-2", &state);
    assert_reads_version_1(include_str!("../../golden/state-queue.json"), &state);
}

#[test]
fn a_state_with_key_value_data_matches_its_golden_file() {
    let mut state = State::default();
    for (_, action) in kv_actions() {
        let at = Timestamp::from_millis(1_795_228_830_000);
        let outcome = state.apply(Command::by_bramble(at, action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }
    matches_golden("state-keys", &state);
}

#[test]
fn a_state_with_the_sleep_setting_matches_its_golden_file() {
    let mut state = State::default();
    let at = Timestamp::from_millis(1_795_228_830_000);
    state.apply(Command::by_bramble(at, set_sleep()));
    matches_golden("state-sleep-2", &state);
    assert_reads_version_1(include_str!("../../golden/state-sleep.json"), &state);
}

/// Asserts that `written` decodes to `state`. `written` is in format version 1.
fn assert_reads_version_1(written: &str, state: &State) {
    assert!(written.ends_with("\"v\": 1\n}\n"), "{written}");
    let read = decode::<State>(written.as_bytes()).unwrap();
    let [read, state] = [&read, state].map(|state| without_wording(&serde_json::json!({"body": state})));
    assert_eq!(read, state);
}

#[test]
fn a_state_with_source_code_matches_its_golden_file() {
    let mut state = State::default();
    let setup = actions().into_iter().map(|(_, action)| action).take(2);
    // An update in progress, so that an older version is still in use.
    let code = [
        deploy_source("1", "one"),
        change_source(),
        assign(3, 1, &[]),
        deploy_source("2", "three"),
    ];
    for (number, action) in setup.chain(code).enumerate() {
        let at = Timestamp::from_millis(1_795_228_830_000 + 1000 * number as u64);
        let outcome = state.apply(Command::by_user("ada", at, action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }
    matches_golden("state-source", &state);
}

#[test]
fn a_state_with_a_session_matches_its_golden_file() {
    let mut state = State::default();
    for (_, action) in session_actions() {
        let at = Timestamp::from_millis(1_795_228_830_000);
        state.apply(Command::by_bramble(at, action));
    }
    assert_eq!(state.revision(), Revision(4), "all were applied");
    matches_golden("state-signed-in", &state);
}

#[test]
fn a_state_with_a_card_password_matches_its_golden_file() {
    let mut state = State::default();
    let at = Timestamp::from_millis(1_795_228_830_000);
    state.apply(Command::by_bramble(at, take_card_password()));
    matches_golden("state-card-password", &state);
}

#[test]
fn the_state_matches_its_golden_file() {
    let mut state = State::default();
    let until_cordoned = actions().into_iter().map(|(_, action)| action).take(15);
    // An update in progress, so that an older version is still in use.
    let update = [
        put("2"),
        pin_image(16, Some("nobody holds it")),
        assign(16, 1, &[2]),
    ];
    let other = Action::Node(NodeAction::AdmitNode {
        id: NodeId::from_number(2),
        facts: facts(),
        controller: false,
        awaited: false,
    });
    let removed = Action::Node(NodeAction::RemoveNode {
        id: NodeId::from_number(2),
    });
    for (number, action) in until_cordoned
        .chain(update)
        .chain([other, removed, image_facts()])
        .enumerate()
    {
        let at = Timestamp::from_millis(1_795_228_830_000 + 1000 * number as u64);
        state.apply(Command::by_bramble(at, action));
    }
    assert_eq!(
        state.revision(),
        Revision(20),
        "all but the late plan were applied"
    );
    matches_golden("state", &state);
}
