//! Golden files for the guided replacement of a node.

use api::{NodeId, Timestamp};
use cluster::{Action, Command, NodeAction, ReplacementAction, State, nodes::NodePhase};

use super::{apps::put, facts, matches_golden};

fn command(action: impl Into<Action>) -> Command {
    Command::by_bramble(Timestamp::from_millis(1_795_228_830_000), action)
}

#[test]
fn replacements_match_their_golden_files() {
    let (mut state, [old, new]) = (State::default(), [1, 2].map(NodeId::from_number));
    let found = NodeAction::Found {
        name: "bramble".to_owned(),
        may_rename: false,
    };
    let admit = |id| {
        command(NodeAction::AdmitNode {
            id,
            facts: facts(),
            controller: false,
            awaited: false,
        })
    };
    let down = NodeAction::MarkNode {
        id: old,
        phase: NodePhase::Down,
    };
    for command in [
        command(found),
        admit(old),
        command(put("shop", 3306, false)),
        command(down),
        admit(new),
    ] {
        state.apply(command).into_result().unwrap();
    }
    let begin = command(ReplacementAction::begin(&state, old));
    let adopt = command(ReplacementAction::AdoptNode { old, new });
    let end = command(ReplacementAction::EndReplacement { old });
    matches_golden("command-replacement-begin", &begin);
    matches_golden("command-replacement-adopt", &adopt);
    matches_golden("command-replacement-end", &end);
    for command in [begin, adopt] {
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-replacement", &state);
    state.apply(end).into_result().unwrap();
    assert!(serde_json::json!(state).get("replacements").is_none());
}
