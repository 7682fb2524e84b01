//! Golden files for compressed source code.

use std::sync::Arc;

use api::{
    Timestamp,
    encoding::versioned::{decode, encode},
};
use cluster::{Command, FunctionAction, State, state::command::Expect};

use super::{matches_golden, name, source, spec};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn compressed_source_code_matches_its_golden_files() {
    let mut state = State::default();
    let mut spec = spec("a");
    "bramble/python".clone_into(&mut Arc::make_mut(&mut spec).image);
    for code in ["one", "two", "three"] {
        let deploy = FunctionAction::DeploySource {
            spec: Arc::clone(&spec),
            source: source(code),
            expect: Expect::Any,
        };
        state
            .apply(Command::by_user("ada", AT, deploy))
            .into_result()
            .unwrap();
    }
    let versions = |state: &State| Vec::from_iter(state.function(&name()).unwrap().sources());
    let before = versions(&state);

    let compress = Command::by_bramble(AT, FunctionAction::CompressSources { names: vec![name()] });
    matches_golden("command-compress-sources", &compress);
    state.apply(compress).into_result().unwrap();
    matches_golden("state-compressed", &state);

    assert_eq!(versions(&decode(&encode(&state)).unwrap()), before);
}
