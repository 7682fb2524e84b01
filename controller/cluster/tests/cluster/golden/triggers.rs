//! Golden files for the MQTT broker session, for schedules that need no `cron-function` topic, and for their runs.

use std::{sync::Arc, time::Duration};

use api::{FunctionSpec, Timestamp};
use cluster::{
    Action, Command, FunctionAction, Moment, QueueAction, State,
    queue::{
        runs::{Attempt, Ending, Runner, Turn},
        topics::Session,
        triggers::Memory,
    },
    state::command::Expect,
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

#[test]
fn scheduled_runs_match_their_golden_files() {
    let mut state = state_after(&[&actions()[0]]);
    let (mut runner, mut memory) = (Runner::new(0), Memory::default());
    let midnight = Timestamp::from_rfc3339("2026-11-23T00:00:00Z").unwrap();
    let turn = Turn {
        now: Moment::default(),
        wall: midnight,
        zone: "UTC",
        is_leading: true,
        can_record: true,
    };
    let mut commit = |state: &mut State, runner: &mut Runner, golden: &str| {
        let proposal = runner.pass(state, &mut memory, turn).proposal.unwrap();
        let command = Command::by_bramble(midnight, proposal.action.clone());
        assert!(command.action.is_new());
        matches_golden(golden, &command);
        state.apply(command).into_result().unwrap();
        runner.confirm(proposal);
        runner.pass(state, &mut memory, turn).calls
    };
    let call = commit(&mut state, &mut runner, "command-record-runs").remove(0);
    let attempt = Attempt {
        error: Some("handler.py, line 3: no water".into()),
        log: "watering".to_owned(),
        response: "dry".to_owned(),
        ..Attempt::new(Ending::Responded(500), Duration::from_secs(12))
    };
    runner.finish(&state, &call, &attempt, turn.now);
    commit(&mut state, &mut runner, "command-record-runs-result");
    assert!(state.has_new_data());
    matches_golden("state-runs", &state);
}
