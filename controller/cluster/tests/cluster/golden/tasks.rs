//! Golden files for tasks that are handed out to a class.

use std::sync::Arc;

use api::{Timestamp, functions::spec::TASK};
use cluster::{
    Action, Command, FunctionAction, LessonAction, State, TaskAction,
    functions::data::FileChanges,
    lessons::{Lesson, Pupil},
    state::command::Expect,
    tasks::Delivery,
};

use super::{matches_golden, name, source, spec};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn tasks_match_their_golden_files() {
    let code = || "silver-otter".to_owned();
    let mut spec = spec("a");
    let task = Arc::make_mut(&mut spec);
    "bramble/python".clone_into(&mut task.image);
    task.annotations.insert(TASK.to_owned(), "true".to_owned());
    let deploy = FunctionAction::DeploySource {
        spec,
        source: source("one"),
        expect: Expect::Any,
    };
    let mut lesson = Lesson::default();
    lesson.quota.functions = Some(10);
    let join = |name: &str| LessonAction::JoinLesson {
        code: code(),
        namespace: name.to_owned(),
        pupil: Pupil {
            name: name.to_owned(),
            ..Pupil::default()
        },
        session: None,
        client: None,
    };
    let mut state = State::default();
    let start = LessonAction::StartLesson { code: code(), lesson };
    for action in [
        Action::from(deploy),
        start.into(),
        join("ada").into(),
        join("ben").into(),
    ] {
        state
            .apply(Command::by_bramble(AT, action))
            .into_result()
            .unwrap();
    }

    let delivery = |pupil: &str| Delivery {
        task: name(),
        pupils: vec![pupil.to_owned()],
    };
    let hand_out = TaskAction::HandOutTask {
        code: code(),
        delivery: delivery("ada"),
        quota: Some(15),
    };
    let deliveries = vec![delivery("ben")];
    for (kind, action) in [
        ("hand-out", hand_out),
        ("deliver", TaskAction::DeliverTasks { deliveries }),
    ] {
        let command = Command::by_user("admin", AT, action);
        matches_golden(&format!("command-task-{kind}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-tasks", &state);
    let withdraw = TaskAction::WithdrawTask {
        code: code(),
        task: name(),
    };
    matches_golden("command-task-withdraw", &Command::by_user("admin", AT, withdraw));

    let changes = FileChanges {
        is_reset: true,
        ..FileChanges::default()
    };
    let reset = FunctionAction::ChangeFiles {
        name: name(),
        based_on: 1,
        changes,
    };
    for (kind, action) in [
        ("reset", Action::from(reset)),
        ("mark", TaskAction::MarkHandouts { copies: vec![name()] }.into()),
        (
            "redeliver",
            TaskAction::RedeliverTask {
                delivery: delivery("ada"),
            }
            .into(),
        ),
    ] {
        matches_golden(
            &format!("command-task-{kind}"),
            &Command::by_user("admin", AT, action),
        );
    }
    let [old, new] = ["a.ada", "a-2.ada"].map(|name| name.parse().unwrap());
    let rename = TaskAction::RenameAndDeliver {
        renames: vec![(old, new)],
        deliveries: vec![delivery("ada")],
    };
    matches_golden("command-task-rename", &Command::by_user("admin", AT, rename));
    let exempt = Command::by_user("admin", AT, TaskAction::ExemptHandouts {});
    matches_golden("command-task-exempt", &exempt);
    state.apply(exempt).into_result().unwrap();
    matches_golden("state-tasks-exempt", &state);
}
