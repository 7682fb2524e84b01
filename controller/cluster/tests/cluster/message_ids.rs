//! Checks that message ids reach the API, and that they change nothing else in commands and states.

use std::{fs, path::Path};

use api::{
    FunctionName, Message, NodeId, ReplicaId, Timestamp,
    encoding::versioned::{decode, encode},
    leader::sync::Phase,
    message,
};
use cluster::{
    Action, BackupAction, Command, NodeAction, Outcome, PlacementAction, QueueAction, State, UpdateAction,
    placement::PhaseChange, updates::UpdateChange, views,
};
use serde_json::{Value, json};

use crate::newer::read;

/// Removes all message ids from `value`.
fn without_ids(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_ids).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(key, _)| !key.ends_with("_i18n"));
            Value::Object(
                fields
                    .map(|(key, value)| (key.clone(), without_ids(value)))
                    .collect(),
            )
        }
        other => other.clone(),
    }
}

/// Removes all message ids from a stored value, and the text and kind of its events. Not every kind follows from the text.
pub(crate) fn without_wording(stored: &Value) -> Value {
    let mut stored = without_ids(stored);
    let events = stored.pointer_mut("/body/activity").and_then(Value::as_array_mut);
    for event in events.into_iter().flatten() {
        assert!(event["text"].take().is_string());
        event["kind"].take();
    }
    stored
}

#[expect(clippy::disallowed_methods, reason = "the test reads the files in a folder")]
fn files(folder: &str) -> Vec<(String, Value)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(folder);
    let files = fs::read_dir(folder).unwrap().map(|file| {
        let file = file.unwrap().path();
        let name = file.file_stem().unwrap().to_str().unwrap().to_owned();
        (name, serde_json::from_slice(&fs::read(file).unwrap()).unwrap())
    });
    files.collect()
}

fn golden(name: &str) -> Value {
    files("golden")
        .into_iter()
        .find(|(file_name, _)| file_name == name)
        .unwrap()
        .1
}

/// Each golden state is the result of applying commands, so this test also shows that message ids do not change
/// a command's effect.
#[test]
fn states_without_message_ids_are_read_unchanged() {
    let earlier = files("golden-without-ids");
    assert!(!earlier.is_empty());
    for (name, stored) in earlier {
        let written = read(&name, &stored).unwrap();
        assert!(fixtures::includes(&written["body"], &stored["body"]), "{name}");
        assert_eq!(
            without_wording(&stored),
            without_wording(&golden(&name)),
            "{name}"
        );
    }
}

/// Applies `action` to the golden state `name` twice: with message ids, and without them.
/// Returns the state with ids after a round trip through a snapshot.
fn applied(name: &str, action: impl Into<Action>) -> State {
    let command = Command::by_user("ada", Timestamp::from_millis(1_795_228_830_000), action);
    let command: Value = serde_json::from_slice(&encode(&command)).unwrap();
    let [with, without] = [command.clone(), without_ids(&command)].map(|command| {
        let mut state: State = decode(golden(name).to_string().as_bytes()).unwrap();
        let outcome = state.apply(decode(command.to_string().as_bytes()).unwrap());
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
        serde_json::from_slice::<Value>(&encode(&state)).unwrap()
    });
    assert_eq!(without_ids(&with), without_ids(&without));
    decode(with.to_string().as_bytes()).unwrap()
}

fn reason() -> Message {
    message!("example.full", "the card is full")
}

fn last_event_id(state: &State) -> Value {
    json!(views::events(state)[0].text.id())
}

#[test]
fn recorded_event_keeps_its_message_id() {
    let notes = [
        Action::from(NodeAction::note_attempt(reason())),
        BackupAction::note(reason(), None, false).into(),
    ];
    for note in notes {
        assert_eq!(last_event_id(&applied("state", note)), json!(reason().id()));
    }
}

#[test]
fn stored_reason_keeps_its_message_id() {
    let id = json!(reason().id());
    let name = FunctionName::new("env", "").unwrap();
    let scaled = applied("state-source", PlacementAction::scale(name, 3, reason()));
    assert_eq!(last_event_id(&scaled)["args"]["reason"], id);

    let failing = applied(
        "state-source",
        PlacementAction::ReplicaPhases {
            node: NodeId::from_number(1),
            changes: [(ReplicaId(1), PhaseChange::new(Phase::Failing, reason(), 1))].into(),
            gone: [].into(),
        },
    );
    assert_eq!(last_event_id(&failing)["args"]["reason"], id);
    assert_eq!(json!(failing.replica(ReplicaId(1)).unwrap().reason.id()), id);

    let settled = applied(
        "state-queue",
        QueueAction::settle([].into(), [(2, reason())].into()),
    );
    let (call, ..) = settled.queue().call(2).unwrap();
    assert_eq!(last_event_id(&settled)["args"]["reason"], id);
    assert_eq!(json!(call.failure().unwrap().id()), id);

    let number = golden("state-update")["body"]["updates"]["latest"]["number"]
        .as_u64()
        .unwrap();
    let change = UpdateChange::stop(number, reason());
    let stopped = applied("state-update", UpdateAction::ChangeUpdate { change });
    assert_eq!(last_event_id(&stopped)["args"]["reason"], id);
    let update = stopped.updates().latest.as_ref().unwrap();
    assert_eq!(json!(update.stopped.as_ref().unwrap().id()), id);
}
