//! Golden files for the fallback of a function's update.

use api::{Message, Timestamp};
use cluster::{Action, Command, FallbackAction, State, functions::fallback::Stage};

use super::{commands::put, matches_golden, name, spec};

#[test]
fn fallback_matches_its_golden_files() {
    let command = |action: Action| Command::by_user("ada", Timestamp::from_millis(1_795_228_830_000), action);
    let mut state = State::default();
    state.apply(command(put("a"))).into_result().unwrap();
    let keep = FallbackAction::KeepFallback {
        name: name(),
        action: Box::new(put("b")),
    };
    let judge = |stage, reason: &str, restricted| FallbackAction::JudgeUpdate {
        name: name(),
        version: 2,
        stage,
        reason: Message::from(reason),
        restricted,
    };
    let fail = judge(Some(Stage::Failed), "it exited with code 1", Some(spec("c")));
    for (kind, action) in [("keep", keep), ("judge", fail)] {
        let command = command(action.into());
        matches_golden(&format!("command-fallback-{kind}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-fallback", &state);
    state
        .apply(command(judge(None, "", None).into()))
        .into_result()
        .unwrap();
    assert!(
        state
            .functions()
            .values()
            .all(|function| function.fallback.is_none())
    );
}
