//! Tests that the state stays bounded when failures are never dealt with.

use api::{
    Message, encoding::versioned::encode, nodes::sensors::Severity, problems::NotificationFormat,
    queue::events::EventKind,
};

use super::{DAY, Simulation};
use crate::{
    AppAction, ProblemAction,
    apps::{AppChange, Outline, Place},
    problems::{Problem, Receiver},
    queue::{
        QueuedCall, Settled,
        events::{self, LoopGuard},
    },
    sealed::Sealed,
    testing::{name, pi},
};

impl Simulation {
    fn deploy_and_remove_app(&mut self, name: &str) {
        self.apply(AppAction::PutApp {
            name: name.to_owned(),
            replaces: None,
            definition: Sealed::default(),
            outline: Outline::default(),
            images: [].into(),
            namespaces: [].into(),
            place: Place {
                node: pi(1),
                disk: None,
            },
            restoring: false,
            stopped: false,
        });
        self.apply(AppAction::change(name, AppChange::Remove { volumes: true }));
        let generations = self
            .state()
            .apps
            .unused()
            .map(|copy| copy.location.generation)
            .collect();
        self.apply(AppAction::ForgetCopies { generations });
    }

    /// Queues the call for the pending event, and turns that call into a dead letter. The request is large, so that the
    /// namespace soon reaches its size limit.
    fn fail_event_call(&mut self, guard: &mut LoopGuard) {
        guard.expire(self.state(), self.uptime);
        let batch = events::plan(self.state(), guard).remove(0);
        assert_eq!(batch.calls.len(), 1);
        let settled = Settled {
            failed: [(self.state().queue.next, Message::default())].into(),
            ..Settled::default()
        };
        let calls = vec![QueuedCall::new(String::new(), name("bell"))];
        self.apply(batch.action(self.state(), String::new(), 4 << 20, calls, self.wall));
        guard.record(self.state(), &batch, self.uptime);
        self.apply(settled.action(self.state()));
    }
}

#[test]
fn state_stays_bounded_after_five_years_of_ignored_failures() {
    let (mut bramble, mut guard) = (Simulation::new(), LoopGuard::default());
    bramble.schedule(&format!(r#""bramble.events":"{}""#, EventKind::AppRemoved.name()));
    let receiver = Some(Receiver {
        format: NotificationFormat::Webhook,
        url: Sealed::default(),
    });
    bramble.apply(ProblemAction::SetReceiver { receiver });
    let mut sizes = Vec::new();
    for year in 0..5 {
        for day in 0..365 {
            let id = format!("app-{year}-{day:03}");
            bramble.deploy_and_remove_app(&id);
            bramble.fail_event_call(&mut guard);
            let began = vec![Problem::new(&id, Severity::Warning, "", Default::default())];
            bramble.apply(ProblemAction::RecordProblems {
                began,
                ended: vec![id],
            });
            bramble.run(1, DAY);
        }
        sizes.push(encode(bramble.state()).len() + format!("{guard:?}").len());
    }
    assert!(sizes[4] < sizes[1] + 1000, "{sizes:?}");
}
