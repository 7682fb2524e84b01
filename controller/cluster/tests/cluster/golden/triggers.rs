//! Golden files for the MQTT broker session, and for schedules that need no `cron-function` topic.

use std::sync::Arc;

use api::{FunctionSpec, Timestamp};
use cluster::{
    Action, Command, FunctionAction, QueueAction, State, queue::topics::Session, state::command::Expect,
};

use super::matches_golden;

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

fn state_after(actions: &[&Action]) -> State {
    let mut state = State::default();
    for action in actions {
        let outcome = state.apply(Command::by_bramble(AT, (*action).clone()));
        outcome.into_result().unwrap();
    }
    state
}

fn actions() -> [Action; 2] {
    let bell = r#"{"service":"bell","image":"bell","annotations":{"schedule":"@daily","topic":"door/+"}}"#;
    let deploy = Action::Function(FunctionAction::PutFunction {
        spec: Arc::new(FunctionSpec::check(&serde_json::from_str(bell).unwrap(), "").unwrap()),
        expect: Expect::Any,
    });
    let state = state_after(&[&deploy]);
    let mut session = Session::new(&state);
    session.connected("mqtt://broker:1883", true, false);
    while session.step(&state).is_some() {}
    session.record_response(true);
    let record = Arc::new(session.record().clone());
    [deploy, Action::Queue(QueueAction::RecordMqtt { record })]
}

#[test]
fn triggers_match_their_golden_files() {
    let [deploy, record] = actions();
    matches_golden("state-triggers", &state_after(&[&deploy, &record]));
    matches_golden(
        "command-put-function-schedule",
        &Command::by_user("ada", AT, deploy),
    );
    matches_golden("command-record-mqtt", &Command::by_bramble(AT, record));
}
