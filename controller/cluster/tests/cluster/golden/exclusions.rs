//! Golden files for volumes that are excluded from backups.

use api::{Generation, NodeId, Timestamp, apps::sync::Task};
use cluster::{
    Action, AppAction, BackupAction, Command, NodeAction, State,
    apps::{AppChange, orders::orders},
    backup::Exclusions,
};

use super::{apps::put, facts, matches_golden};

fn command(action: impl Into<Action>) -> Command {
    Command::by_bramble(Timestamp::from_millis(1_795_228_830_000), action)
}

#[test]
fn backup_exclusions_match_their_golden_files() {
    let (mut state, id) = (State::default(), NodeId::from_number(1));
    let found = NodeAction::Found {
        name: "bramble".to_owned(),
        may_rename: false,
    };
    let admit = NodeAction::AdmitNode {
        id,
        facts: facts(),
        controller: false,
        awaited: false,
    };
    let home = Generation { epoch: 1, number: 3 };
    let shop = |change| command(AppAction::change("shop", change));
    let exclude = |excluded| {
        command(BackupAction::ExcludeVolume {
            app: "shop".to_owned(),
            volume: "media".to_owned(),
            excluded,
        })
    };
    let restore = command(BackupAction::RestoreExclusions {
        app: "shop".to_owned(),
        exclusions: Exclusions {
            emptied: ["data".to_owned()].into(),
            ..Exclusions::default()
        },
    });
    matches_golden("command-exclude-volume", &exclude(true));
    matches_golden("command-restore-exclusions", &restore);
    for command in [
        command(found),
        command(admit),
        command(put("shop", 3306, true)),
        restore,
        shop(AppChange::Ready(home)),
        exclude(true),
    ] {
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-exclusions", &state);
    let record = command(BackupAction::RecordAppBackup {
        apps: vec!["shop".to_owned()],
        at: Timestamp::from_millis(1_795_228_830_000),
    });
    matches_golden("command-record-app-backup", &record);
    state.apply(record).into_result().unwrap();
    matches_golden("state-app-backup", &state);
    assert_eq!(orders(&state, id).copies[&home].task, Task::Keep);

    let mut redeploy = put("shop", 3306, false);
    if let AppAction::PutApp { replaces, .. } = &mut redeploy {
        *replaces = Some(home.number);
    }
    let refusal = state.apply(command(redeploy.clone())).into_result().unwrap_err();
    assert!(refusal.to_string().contains("restored empty: data"), "{refusal}");
    for command in [shop(AppChange::Start), command(redeploy)] {
        state.apply(command).into_result().unwrap();
    }
    assert_eq!(orders(&state, id).copies[&home].task, Task::Run { leased: false });
    let is_excluded = |state: &State| !state.apps().get("shop").unwrap().exclusions.is_empty();
    assert!(is_excluded(&state), "a deployment keeps the lasting exclusion");
    state.apply(exclude(false)).into_result().unwrap();
    assert!(!is_excluded(&state));
}
