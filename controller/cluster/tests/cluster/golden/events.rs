//! Golden files for the activity list, event subscriptions and the outbox, and a check of the JSON that functions receive.

use std::sync::Arc;

use api::{FunctionSpec, Timestamp};
use cluster::{
    AccessAction, BackupAction, Command, FunctionAction, State,
    access::namespaces::Namespace,
    queue::{
        QueuedCall,
        events::{LoopGuard, plan},
    },
    state::command::Expect,
};
use serde_json::{Value, json};

use super::matches_golden;

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

fn deploy(name: &str, annotations: &Value) -> Command {
    let deployment = json!({"service": name, "image": name, "annotations": annotations});
    let spec = Arc::new(FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "").unwrap());
    Command::by_user(
        "ada",
        AT,
        FunctionAction::PutFunction {
            spec,
            expect: Expect::Any,
        },
    )
}

#[test]
fn event_triggers_match_their_golden_files() {
    let subscribe = deploy("audit", &json!({"bramble.events": "*"}));
    matches_golden("command-put-function-events", &subscribe);
    let mut state = State::default();
    for command in [subscribe, deploy("bell", &json!({}))] {
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-events", &state);

    let batch = plan(&state, &LoopGuard::default()).remove(0);
    let calls = vec![QueuedCall::new("a-1".to_owned(), batch.calls[0].function.clone())];
    let action = batch.action(&state, "0f".repeat(16), 600, calls, AT);
    matches_golden("command-queue-events", &Command::by_bramble(AT, action));
    let expected = json!({
        "id": "0-0",
        "type": "function.deployed",
        "time": "2026-11-21T02:40:30Z",
        "actor": "ada",
        "text": "bell.openfaas-fn was deployed with image bell.",
        "function": "bell.openfaas-fn",
    });
    assert_eq!(
        serde_json::from_slice::<Value>(&batch.calls[0].body).unwrap(),
        expected
    );
}

#[test]
fn kinds_and_subjects_of_events_match_their_golden_file() {
    let namespace = AccessAction::PutNamespace {
        name: "lab".to_owned(),
        namespace: Namespace::default(),
        expect: Expect::Absent,
    };
    let note = BackupAction::note("dice.lab is damaged.", None, false);
    let mut state = State::default();
    for command in [
        Command::by_user("ada", AT, namespace),
        deploy("bell", &json!({})),
        Command::by_bramble(AT, note),
    ] {
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-activity", &state);
}
