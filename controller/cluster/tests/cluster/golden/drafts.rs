//! Golden files for pupils' drafts.

use std::sync::Arc;

use api::Timestamp;
use cluster::{
    Action, Command, DraftAction, LessonAction, State,
    lessons::{Lesson, Pupil, drafts::Draft},
};

use super::{matches_golden, source};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn drafts_match_their_golden_files() {
    let code = || "silver-otter".to_owned();
    let start = LessonAction::StartLesson {
        code: code(),
        lesson: Lesson::default(),
    };
    let join = LessonAction::JoinLesson {
        code: code(),
        namespace: "ada".to_owned(),
        pupil: Pupil::default(),
        session: None,
        client: None,
    };
    let draft = Draft {
        function: String::new(),
        editor: "laptop".to_owned(),
        based_on: Some(2),
        source: source("one"),
        at: AT,
    };
    let changes = [
        ("laptop".to_owned(), Some(Arc::new(draft))),
        ("tablet".to_owned(), None),
    ];
    let write = DraftAction::WriteDrafts {
        pupils: [("ada".to_owned(), changes.into())].into(),
    };
    matches_golden("command-write-drafts", &Command::by_bramble(AT, write.clone()));
    let mut state = State::default();
    for action in [Action::from(start), join.into(), write.into()] {
        state
            .apply(Command::by_bramble(AT, action))
            .into_result()
            .unwrap();
    }
    matches_golden("state-drafts", &state);
}
