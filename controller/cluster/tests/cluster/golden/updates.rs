//! Golden files for updates of Bramble.

use api::Timestamp;
use cluster::{Command, Outcome, State, UpdateAction, updates::UpdateChange};

use super::{id, matches_golden};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

fn changes() -> [(&'static str, UpdateChange); 4] {
    let start = UpdateChange::Start {
        version: "0.6.0".parse().unwrap(),
        source: id(),
    };
    let turn = UpdateChange::Turn {
        number: 1,
        node: id(),
    };
    let stop = UpdateChange::stop(1, "pi-4b-0001 went back to 0.5.0");
    let address = UpdateChange::SetAddress {
        address: Some("https://example.org/bramble.update".to_owned()),
    };
    [
        ("start", start),
        ("turn", turn),
        ("stop", stop),
        ("address", address),
    ]
}

#[test]
fn updates_match_their_golden_files() {
    let mut state = State::default();
    for (kind, change) in changes() {
        let action = UpdateAction::ChangeUpdate { change };
        matches_golden(
            &format!("command-update-{kind}"),
            &Command::by_user("ada", AT, action.clone()),
        );
        let outcome = state.apply(Command::by_bramble(AT, action));
        // Only the `turn` command is refused, because the node that it names does not exist.
        assert_eq!(
            matches!(outcome, Outcome::Applied(_)),
            kind != "turn",
            "{outcome}"
        );
    }
    matches_golden("state-update", &state);
}

#[test]
fn system_updates_match_their_golden_files() {
    let change = UpdateChange::start("0.8.0-arm64-system".parse().unwrap(), id());
    let command = Command::by_user("ada", AT, UpdateAction::ChangeUpdate { change });
    matches_golden("command-update-start-system", &command);
    let mut state = State::default();
    assert!(matches!(state.apply(command), Outcome::Applied(_)));
    matches_golden("state-update-system", &state);
}
