//! Golden files for the fallback of a function's update.

use api::{Message, Timestamp};
use cluster::{
    Action, Command, FallbackAction, FunctionAction, State, VersionAction,
    functions::{
        fallback::{Proven, Stage},
        versions::Evidence,
    },
    state::command::Expect,
};

use super::{commands::put, matches_golden, name, source, spec};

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
        number: None,
        proven: None,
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

#[test]
fn trial_of_code_matches_its_golden_files() {
    let command = |action: Action| Command::by_user("ada", Timestamp::from_millis(1_795_228_830_000), action);
    let deploy = |variable, code, replaced: Option<u64>| {
        let action = FunctionAction::DeploySource {
            spec: spec(variable),
            source: source(code),
            expect: Expect::Any,
        };
        let version = VersionAction::PutVersion {
            name: name(),
            action: Box::new(action.into()),
            extras: Box::default(),
            replaced: replaced.map(|number| Evidence { number, works: true }),
        };
        command(version.into())
    };
    let mut state = State::default();
    let save = deploy("b", "three", Some(2));
    matches_golden("command-trial-version", &save);
    for command in [deploy("a", "one", None), deploy("b", "two", Some(1)), save] {
        state.apply(command).into_result().unwrap();
    }
    assert_eq!(state.function(&name()).unwrap().fallbacks().count(), 2);
    assert!(state.has_new_data());
    matches_golden("state-trial", &state);

    for (kind, proven, version) in [("restore", Proven::Restore, 1), ("drop", Proven::Drop, 2)] {
        let judge = FallbackAction::JudgeUpdate {
            name: name(),
            version: 2,
            stage: Some(Stage::Failed),
            reason: Message::from("handler.py, line 3: SyntaxError"),
            restricted: None,
            number: Some(3),
            proven: Some(proven),
        };
        let (judge, mut state) = (command(judge.into()), state.clone());
        assert!(judge.action.is_new());
        matches_golden(&format!("command-trial-{kind}"), &judge);
        state.apply(judge).into_result().unwrap();
        let fallbacks = state.function(&name()).unwrap().fallbacks();
        assert_eq!(Vec::from_iter(fallbacks.map(|kept| kept.version)), [version]);
    }
}
