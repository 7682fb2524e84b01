//! Golden files for problems, outages and notification settings.

use std::time::Duration;

use api::{Message, NodeId, Revision, Timestamp, nodes::sensors::Severity, problems::NotificationFormat};
use cluster::{
    BackupAction, Command, ProblemAction, State,
    backup::items,
    nodes::standstill::Standstill,
    problems::{
        Mute, Problem, Receiver,
        outage::{Outage, OutageStatus},
    },
};

use super::{matches_golden, sealed};

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn problems_match_their_golden_files() {
    let problem = |id| {
        Problem::new(
            id,
            Severity::Warning,
            "/ui/",
            ["Title", "Text.", "Fix."].map(Into::into),
        )
    };
    let (mut state, witness) = (State::default(), NodeId::from_number(1));
    let mut outage = Outage::new(
        &state,
        witness,
        &Standstill::new(true, Vec::new(), Duration::ZERO),
        AT,
    );
    (outage.problem, outage.announced) = (problem("no-leader"), true);
    matches_golden("problems-outage", &outage);
    matches_golden("problems-outage-status", &OutageStatus::default());

    let began = vec![Problem {
        node: Some(witness),
        ..problem("heat:pi-1")
    }];
    let failure = Some(Message::from("The stick is full.").into());
    let receiver = Some(Receiver {
        format: NotificationFormat::Ntfy,
        url: sealed("receiver"),
    });
    let mute = Box::new(Mute {
        problem: problem("no-spare-controller"),
        always: true,
    });
    for (name, action) in [
        (
            "record",
            ProblemAction::RecordProblems {
                began,
                ended: vec!["backup-overdue".to_owned()],
            },
        ),
        (
            "backup",
            ProblemAction::RecordBackupResult {
                node: witness,
                failure,
            },
        ),
        ("receiver", ProblemAction::SetReceiver { receiver }),
        (
            "heartbeat",
            ProblemAction::SetHeartbeat {
                url: Some(sealed("heartbeat")),
            },
        ),
        (
            "outage",
            ProblemAction::RecordOutage {
                outage: Box::new(outage),
                witness,
            },
        ),
        ("confirm", ProblemAction::ConfirmNotices { numbers: vec![1] }),
        ("mute", ProblemAction::MuteProblem { mute }),
        (
            "unmute",
            ProblemAction::UnmuteProblem {
                key: "backup-failed".to_owned(),
            },
        ),
    ] {
        let command = Command::by_bramble(AT, action);
        matches_golden(&format!("command-problems-{name}"), &command);
        state.apply(command).into_result().unwrap();
    }
    matches_golden("state-problems", &state);

    let restore = Command::by_user(
        "ada",
        AT,
        BackupAction::Restore {
            revision: Revision(42),
            items: items(&state),
        },
    );
    matches_golden("command-problems-restore", &restore);
    let mut restored = State::default();
    restored.apply(restore).into_result().unwrap();
    assert_eq!(items(&restored), items(&state));
    assert!(restored.problems().outbox.is_empty());
}
