//! The golden file for a deployment whose image must come from its registry.

use std::sync::Arc;

use api::{FunctionSpec, Timestamp};
use cluster::{Action, Command, FunctionAction, State, state::command::Expect};

use super::matches_golden;

#[test]
fn the_limit_on_an_image_is_stored() {
    let deployment = serde_json::from_str(r#"{"service":"bell","image":"bell"}"#).unwrap();
    let mut spec = FunctionSpec::check(&deployment, "").unwrap();
    spec.registry_only = true;
    let deploy = Action::Function(FunctionAction::PutFunction {
        spec: Arc::new(spec),
        expect: Expect::Any,
    });
    let command = Command::by_user("ada", Timestamp::from_millis(1_795_228_830_000), deploy);
    matches_golden("command-put-function-registry-only", &command);
    let mut state = State::default();
    state.apply(command).into_result().unwrap();
    assert!(state.has_new_data());

    let mut updated = serde_json::to_value(&state).unwrap();
    let function = &mut updated["functions"]["bell.openfaas-fn"];
    function["older"]["1"] = function["spec"].clone();
    function["spec"]["registry_only"] = false.into();
    assert!(serde_json::from_value::<State>(updated).unwrap().has_new_data());
}
