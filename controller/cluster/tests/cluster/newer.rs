//! Checks how a controller handles commands and states written by a newer version. The controller ignores unknown
//! fields. Any other unknown content must cause an error that asks the user to update the node.

use std::{fs, path::Path};

use api::encoding::versioned::{DecodeError, Versioned};
use cluster::{Command, Outcome, State};
use serde_json::{Value, json};

use crate::released::{add_unknown, containers, messages, read_back, unknown_values};

const RELEASED: &str = include_str!("../released/4e2c220.json");

/// The enums to which a newer version may add variants, each as a golden file name and a JSON pointer.
const EXTENSIBLE_ENUMS: [(&str, &str); 12] = [
    ("command-admit-node", "/action/admit_node/facts/engine"),
    ("command-found", "/action"),
    ("command-found", "/actor"),
    ("command-mark-node", "/action/mark_node/phase"),
    ("command-pin-image", "/action/pin_image/facts/source"),
    ("command-put-function", "/action/put_function/expect"),
    ("command-put-user", "/action/put_user/role"),
    (
        "command-replica-phases",
        "/action/replica_phases/changes/r1/phase",
    ),
    ("command-wish-controller", "/action/wish_controller/wish"),
    ("state", "/activity/0/actor"),
    ("state", "/nodes/00000000000000000000000000000001/phase"),
    ("state", "/replicas/r1/phase"),
];

pub(crate) fn read(name: &str, message: &Value) -> Result<Value, DecodeError> {
    match name.split('-').next() {
        Some("command") => read_back::<Command>(message),
        Some("outcome") => read_back::<Outcome>(message),
        Some("state") => read_back::<State>(message),
        _ => panic!("unknown type of message: {name}"),
    }
}

#[test]
fn released_commands_and_states_round_trip() {
    for (name, message) in messages(RELEASED) {
        let written = read(&name, &message).unwrap();
        assert!(fixtures::includes(&written["body"], &message["body"]), "{name}");
    }
}

/// Whether `pointer` leads to an object with fields: the message itself, a state, a command, or the body of its action.
fn has_fields(message: &Value, pointer: &str) -> bool {
    let is_object = message["body"].as_object().is_some_and(|body| body.len() > 1);
    let is_action_body = pointer
        .strip_prefix("/body/action/")
        .is_some_and(|rest| !rest.contains('/'));
    pointer.is_empty() || (pointer == "/body" && is_object) || is_action_body
}

#[test]
fn unknown_json_content_is_ignored_or_rejected_but_never_misread() {
    for (name, message) in messages(RELEASED) {
        let expected = read(&name, &message).unwrap();
        for pointer in containers(&message) {
            let mut newer = message.clone();
            add_unknown(newer.pointer_mut(&pointer).unwrap());
            match read(&name, &newer) {
                Ok(found) => assert_eq!(found, expected, "{name}{pointer}"),
                Err(error) => assert!(!has_fields(&message, &pointer), "{name}{pointer}: {error}"),
            }
        }
    }
}

#[test]
fn unknown_enum_variant_causes_an_update_required_error() {
    let messages = messages(RELEASED);
    for (name, pointer) in EXTENSIBLE_ENUMS {
        for unknown in unknown_values() {
            let mut newer = messages[name].clone();
            *newer["body"]
                .pointer_mut(pointer)
                .unwrap_or_else(|| panic!("{name} has no {pointer}")) = unknown;
            let error = read(name, &newer).expect_err(pointer);
            assert!(error.is_newer(), "{name}{pointer}: {error}");
            assert!(error.to_string().ends_with("update this node"), "{error}");
        }
    }
}

/// The number of golden commands and states that the previous release reads in the same way as this one.
const SHARED_EXAMPLES: usize = 254;

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the golden files are read as they are in the folder"
)]
fn new_replicated_data_is_marked() {
    let mut shared = 0;
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")).unwrap() {
        let file = file.unwrap().path();
        let name = file.file_stem().unwrap().to_str().unwrap();
        let newest = match name.split('-').next() {
            Some("command") => Command::NEWEST,
            Some("state") => State::NEWEST,
            _ => continue,
        };
        let golden: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        let is_new = golden["v"] == newest;
        let expected = if is_new { newest } else { newest - 1 };
        assert_eq!(read(name, &golden).unwrap()["v"], expected, "{name}");
        shared += usize::from(!is_new);
    }
    assert_eq!(
        shared, SHARED_EXAMPLES,
        "mark the new data in src/state/release.rs, unless the previous release can ignore it (decision 23)"
    );
}

#[test]
fn a_refusal_for_an_unknown_reason_is_still_a_refusal() {
    for unknown in unknown_values() {
        let response = json!({"v": 1, "body": {"refused": unknown}});
        let known = json!({"v": 1, "body": {"refused": "unknown"}});
        assert_eq!(read_back::<Outcome>(&response).unwrap(), known);
    }
}
