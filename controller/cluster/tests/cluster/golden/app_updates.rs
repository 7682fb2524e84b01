//! Golden files for app updates and rollbacks.

use api::{Reason, message};
use cluster::{
    AppAction, Command, State,
    apps::{
        AppChange, Step,
        update::{Copying, Edition, Retention, Update},
    },
};

use super::{
    apps::{AT, copy, images, one_node, put},
    matches_golden, sealed,
};

#[test]
fn app_updates_match_their_golden_files() {
    let mut state = one_node();
    let ready = AppAction::change("shop", AppChange::Ready(copy(3)));
    for action in [put("shop", 3306, false), ready] {
        state
            .apply(Command::by_bramble(AT, action))
            .into_result()
            .unwrap();
    }
    let edition = Edition {
        definition: sealed("bmV3"),
        outline: state.apps().get("shop").unwrap().outline.clone(),
        images: images(),
    };
    let begin = |replaces, copying| Update::Begin {
        replaces,
        edition: Box::new(edition.clone()),
        copying,
        retention: Retention::Replace,
        namespaces: Some([].into()),
        starts: true,
        give_up: [].into(),
        long_running: [].into(),
        keeps_standby_copy: false,
    };
    let advance = |done| Update::Advance { id: 5, done };
    let full = || Reason::from(message!("example.full", "the card is full"));
    // The first update below is applied as revision 5.
    let updates = [
        (Some("begin"), begin(3, Copying::Required)),
        (Some("advance"), advance(Step::Preparing)),
        (None, advance(Step::Stopping)),
        (None, advance(Step::Copying)),
        (Some("healthy"), Update::Healthy { version: 8 }),
        (Some("roll-back"), Update::RollBack { replaces: 8 }),
        (
            Some("cancel"),
            Update::Cancel {
                id: 10,
                failure: Some(full()),
            },
        ),
        (None, begin(8, Copying::Preferred)),
        (
            Some("skip-copy"),
            Update::SkipCopy {
                id: 12,
                reason: full(),
            },
        ),
        (Some("forget"), Update::Forget),
        (
            Some("begin-without-copy"),
            begin(13, Copying::Skipped(Some(full()))),
        ),
        (None, begin(15, Copying::Preferred)),
    ];
    for (kind, update) in updates {
        let command = Command::by_user("ada", AT, AppAction::change("shop", AppChange::Update(update)));
        if let Some(kind) = kind {
            matches_golden(&format!("command-app-update-{kind}"), &command);
        }
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-app-updates", &state);
    earlier_copies_match_their_golden_files(state, &edition);
}

/// Continues with the update that began at revision 16.
fn earlier_copies_match_their_golden_files(mut state: State, edition: &Edition) {
    let change = |change| AppAction::change("shop", change);
    let update = |update| change(AppChange::Update(update));
    let advance = |id, done| update(Update::Advance { id, done });
    let begin = Update::Begin {
        replaces: 15,
        edition: Box::new(edition.clone()),
        copying: Copying::Preferred,
        retention: Retention::Replace,
        namespaces: None,
        starts: false,
        give_up: [copy(5)].into(),
        long_running: ["db".to_owned()].into(),
        keeps_standby_copy: false,
    };
    let actions = [
        (Some("label"), AppAction::LabelCopies),
        (Some("give-up"), update(begin)),
        (None, advance(16, Step::Preparing)),
        (None, advance(16, Step::Stopping)),
        (None, advance(16, Step::Copying)),
        (
            Some("age"),
            AppAction::AgeCopies {
                seconds: [(copy(16), 21_600)].into(),
            },
        ),
        (
            Some("use"),
            update(Update::UseCopy {
                replaces: 21,
                copy: copy(16),
            }),
        ),
        (
            None,
            update(Update::Cancel {
                id: 23,
                failure: None,
            }),
        ),
        (
            Some("thin"),
            change(AppChange::ThinCopy {
                copy: copy(16),
                among: [copy(16)].into(),
            }),
        ),
        (None, change(AppChange::Remove { volumes: false })),
        (
            Some("recreate"),
            AppAction::RecreateApp {
                copy: copy(3),
                stopped: false,
            },
        ),
    ];
    for (kind, action) in actions {
        let command = Command::by_user("ada", AT, action);
        if let Some(kind) = kind {
            matches_golden(&format!("command-app-copies-{kind}"), &command);
        }
        state.apply(command).into_result().unwrap();
        if kind == Some("use") {
            matches_golden("state-app-copies", &state);
        }
    }
}
