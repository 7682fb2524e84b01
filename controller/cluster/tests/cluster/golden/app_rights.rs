//! Golden files for an app's network right.

use api::apps::rights::{Grant, NetworkRight};
use cluster::{AppAction, Command, NodeAction, State, apps::AppChange};

use super::{
    apps::{AT, put},
    facts, id, matches_golden,
};

#[test]
fn network_rights_match_their_golden_files() {
    let mut state = State::default();
    let found = NodeAction::Found {
        name: "bramble".to_owned(),
        may_rename: false,
    };
    let admit = NodeAction::AdmitNode {
        id: id(),
        facts: facts(),
        controller: false,
        awaited: false,
    };
    for action in [found, admit] {
        state.apply(Command::by_bramble(AT, action));
    }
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
