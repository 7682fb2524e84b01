//! Golden files for copies that nodes find, and for their rescue from a card.

use api::{
    apps::copies::{CopyFolder, CopyLabel, FoundCopy, LabelImage},
    message,
};
use cluster::{
    AppAction, Command,
    apps::{Outline, copies::rescue::RescueStep, update::Edition},
};

use super::{
    apps::{AT, copy, images, one_node},
    id, matches_golden, sealed,
};

#[test]
fn found_copies_match_their_golden_files() {
    let mut state = one_node();
    let image = LabelImage {
        name: "mariadb:11".to_owned(),
        id: "sha256:0a1b".to_owned(),
    };
    let label = CopyLabel {
        app: "shop".to_owned(),
        at: AT,
        has_run: true,
        images: [("db".to_owned(), image)].into(),
    };
    let found = FoundCopy {
        disk: Some("usb-1".to_owned()),
        folder: CopyFolder::parse(Some("0a1b"), "shop-1.25").unwrap(),
        label: Some(label),
    };
    let edition = Edition {
        definition: sealed("bmV3"),
        outline: Outline::default(),
        images: images(),
    };
    let begin = AppAction::RescueCopy(RescueStep::Begin {
        copy: copy(3),
        node: id(),
    });
    let reason = message!("example.full", "the card is full").into();
    // The first action is applied as revision 3.
    for (kind, action) in [
        (
            "find",
            AppAction::FindCopy {
                node: id(),
                copy: Box::new(found),
            },
        ),
        (
            "describe",
            AppAction::DescribeCopy {
                copy: copy(3),
                edition: Box::new(edition),
            },
        ),
        ("rescue", begin.clone()),
        (
            "rescue-finish",
            AppAction::RescueCopy(RescueStep::Finish {
                to: copy(5),
                is_complete: true,
            }),
        ),
        ("rescue", begin.clone()),
        (
            "rescue-cancel",
            AppAction::RescueCopy(RescueStep::Cancel { to: copy(7), reason }),
        ),
        ("rescue", begin),
    ] {
        let command = Command::by_bramble(AT, action);
        matches_golden(&format!("command-app-copy-{kind}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-app-found-copies", &state);
}
