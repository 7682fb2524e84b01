//! Golden files for an app's network right.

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
