//! Golden files for shares of common resources.

use api::Timestamp;
use cluster::{
    AccessAction, Action, Command, LeaderAction, State,
    access::{namespaces::Namespace, shares::Resource},
    state::command::Expect,
};

use super::{commands::change_source, matches_golden};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn resource_shares_match_their_golden_files() {
    let namespace = Namespace {
        shares: Resource::ALL.into_iter().zip(1..=8).collect(),
        ..Namespace::default()
    };
    let put = Action::Access(AccessAction::PutNamespace {
        name: "lab".to_owned(),
        namespace,
        expect: Expect::Absent,
    });
    let put = Command::by_user("ada", AT, put);
    matches_golden("command-put-namespace-shares", &put);
    let mut state = State::default();
    state.apply(put);
    matches_golden("state-shares", &state);
    let admitted = Action::Leader(LeaderAction::Admitted {
        action: Box::new(change_source()),
        source_bytes: Some(512 << 10),
    });
    matches_golden("command-admitted", &Command::by_user("ada", AT, admitted));
}
