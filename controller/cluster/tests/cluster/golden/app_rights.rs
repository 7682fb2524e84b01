//! Golden files for an app's network right and its limits on access.

use api::apps::rights::{Grant, NetworkRight};
use cluster::{AppAction, Command, apps::AppChange};

use super::{
    apps::{AT, one_node, put},
    matches_golden,
};

#[test]
fn network_rights_match_their_golden_files() {
    let mut state = one_node();
    let right = NetworkRight::HomeNetwork;
    let mut put = put("dns", 53, false);
    if let AppAction::PutApp { outline, .. } = &mut put {
        outline.network_right = Some(right);
    }
    let grant = Grant {
        right,
        address: Some([192, 168, 1, 250].into()),
    };
    for (kind, action) in [
        ("needed", put),
        ("grant", AppAction::change("dns", AppChange::Grant(Some(grant)))),
    ] {
        let command = Command::by_user("ada", AT, action);
        matches_golden(&format!("command-app-right-{kind}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-app-right", &state);
}

#[test]
fn limits_on_access_match_their_golden_files() {
    let mut state = one_node();
    let put = put("shop", 3306, false);
    let AppAction::PutApp {
        definition,
        mut outline,
        ..
    } = put.clone()
    else {
        unreachable!()
    };
    state
        .apply(Command::by_user("ada", AT, put))
        .into_result()
        .unwrap();
    outline.services.get_mut("db").unwrap().ports[0].address = Some([192, 168, 1, 7].into());
    outline.limits.internal.insert("cache".to_owned());
    outline.limits.separates_services = true;
    outline.limits.closed = vec![api::message!("example.closed", "A port is closed.").into()];
    let change = AppChange::Limit {
        version: state.apps().get("shop").unwrap().version,
        definition,
        outline: Box::new(outline),
    };
    let command = Command::by_bramble(AT, AppAction::change("shop", change));
    matches_golden("command-app-limit", &command);
    state.apply(command).into_result().unwrap();
    matches_golden("state-app-limits", &state);
}
