use std::time::Duration;

use proptest::prelude::*;

use super::{outage::Outage, *};
use crate::{
    nodes::standstill::Standstill,
    testing::{World, bramble, moment, name, pi},
};

fn problem(id: &str) -> Problem {
    Problem {
        function: id.strip_prefix("function:").map(name),
        ..Problem::new(id, Severity::Warning, "/ui/", [id, "", ""].map(Into::into))
    }
}

/// A leader, and the messages that it has sent: `+a,b` is an alert, and `-a` an all-clear.
struct Leader {
    world: World,
    tracker: Tracker,
    ms: u64,
    is_online: bool,
    sent: Vec<String>,
}

impl Leader {
    fn new() -> Self {
        let receiver = Some(Receiver {
            format: NotificationFormat::Webhook,
            url: Sealed::default(),
        });
        let world = bramble().nodes(3).does(ProblemAction::SetReceiver { receiver });
        Self {
            world,
            tracker: Tracker::default(),
            ms: 0,
            is_online: true,
            sent: Vec::new(),
        }
    }

    fn observe(&mut self, ids: &str, seconds: u64) -> &mut Self {
        let mut survey = Survey::default();
        for id in ids.split_whitespace() {
            survey.add(problem(id), Onset::After(Duration::from_secs(10)));
        }
        for _ in 0..seconds / 2 {
            self.ms += 2000;
            if let Some(action) = self
                .tracker
                .observe(self.world.state.problems(), &survey, moment(self.ms))
            {
                self.world.apply(action);
            }
            let notices = self.world.state.problems().next_message();
            if let Some(first) = notices.first().filter(|_| self.is_online) {
                let keys: Vec<_> = notices.iter().map(|notice| notice.problem.key.as_str()).collect();
                self.sent.push(format!(
                    "{}{}",
                    if first.resolved { '-' } else { '+' },
                    keys.join(",")
                ));
                let numbers = notices.iter().map(|notice| notice.number).collect();
                self.world.apply(ProblemAction::ConfirmNotices { numbers });
            }
        }
        self
    }
}

#[test]
fn only_lasting_problems_are_reported() {
    let mut leader = Leader::new();
    leader
        .observe("a", 8)
        .observe("", 200)
        .observe("a", 8)
        .observe("", 200);
    assert!(leader.sent.is_empty());
    leader
        .observe("a", 4)
        .observe("a b", 60)
        .observe("b", 4)
        .observe("", 60);
    assert_eq!(leader.sent, ["+a,b", "-a,b"]);
}

#[test]
fn a_lasting_problem_causes_no_further_writes() {
    let mut leader = Leader::new();
    let revision = leader.observe("a", 20).world.state.revision();
    assert_eq!(leader.observe("a", 7200).world.state.revision(), revision);
}

#[test]
fn problem_that_recurs_while_offline_is_reported_once() {
    let mut leader = Leader {
        is_online: false,
        ..Leader::new()
    };
    for _ in 0..5 {
        leader.observe("a", 20).observe("", 2000);
    }
    leader.is_online = true;
    assert_eq!(leader.observe("", 20).sent, ["+a", "-a"]);
}

#[test]
fn resolved_problem_is_unmuted_unless_muted_permanently() {
    let mut leader = Leader::new();
    for (id, always) in [("a", false), ("b", true)] {
        leader.world.apply(ProblemAction::MuteProblem {
            mute: Box::new(Mute {
                problem: problem(id),
                always,
            }),
        });
    }
    assert_eq!(
        leader.observe("a b", 20).observe("", 20).observe("a b", 20).sent,
        ["+a"]
    );
    leader
        .world
        .apply(ProblemAction::UnmuteProblem { key: "b".to_owned() });
    assert_eq!(leader.observe("a b", 2).sent, ["+a", "+b"]);
}

#[test]
fn failing_functions_cannot_crowd_out_other_problems() {
    let mut leader = Leader {
        is_online: false,
        ..Leader::new()
    };
    for round in 0..12 {
        let ids: Vec<_> = (0..200)
            .map(|number| format!("function:f{round}-{number}.noisy"))
            .collect();
        let ids = format!("{} function:z.quiet node", ids.join(" "));
        let recorded = leader.observe(&ids, 24).world.state.problems();
        assert!(recorded.open.contains_key("node") && recorded.open.contains_key("function:z.quiet"));
        assert!(recorded.open.len() <= MAX_PROBLEMS && recorded.outbox.len() <= MAX_NOTICES);
    }
}

#[test]
fn outage_report_is_ignored_if_repeated_or_from_an_isolated_node() {
    let mut leader = Leader::new();
    let standstill = Standstill::new(true, Vec::new(), Duration::ZERO);
    let outage = Box::new(Outage::new(
        &leader.world.state,
        pi(1),
        &standstill,
        Timestamp::default(),
    ));
    leader.world = leader.world.down(3).up(3);
    for (witness, messages) in [(3, 0), (1, 2), (2, 2)] {
        leader.world.apply(ProblemAction::RecordOutage {
            outage: outage.clone(),
            witness: pi(witness),
        });
        assert_eq!(leader.observe("", 10).sent.len(), messages);
    }
}

#[test]
fn serious_problems_bypass_the_rate_limit_but_not_the_retry_delay() {
    let mut waiting = [Notice {
        number: 1,
        at: Timestamp::default(),
        resolved: false,
        problem: problem("a"),
    }];
    let mut pacing = Pacing::default();
    for _ in 0..10 {
        assert!(pacing.allows(&waiting, moment(0)));
        pacing.succeeded(moment(0));
    }
    assert!(!pacing.allows(&waiting, moment(599_000)) && pacing.allows(&waiting, moment(600_000)));
    waiting[0].problem.details.severity = Severity::Serious;
    assert!(pacing.allows(&waiting, moment(0)));
    pacing.failed(Some(Duration::MAX), moment(0));
    assert!(!pacing.allows(&waiting, moment(600_000)) && pacing.allows(&waiting, moment(3_600_000)));
}

#[test]
fn repeated_outage_takes_longer_to_count_as_resolved() {
    let mut stability = outage::Stability::default();
    for (start, is_over) in [(0, true), (100_000, false)] {
        assert!(!stability.observe(false, moment(start)));
        assert_eq!(stability.observe(true, moment(start + 30_000)), is_over);
        stability.note_end();
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn flapping_problem_causes_only_a_few_notifications(present in 2..100_u64, absent in 2..110_u64) {
        let mut leader = Leader::new();
        for _ in 0..50 {
            leader.observe("a", present).observe("", absent);
        }
        prop_assert!((1..=5).contains(&leader.sent.len()), "{:?}", leader.sent);
    }

    #[test]
    fn alerts_and_all_clears_alternate_despite_elections_and_network_faults(
        steps in prop::collection::vec((any::<[bool; 3]>(), 2..90_u64), 0..40),
    ) {
        let mut leader = Leader::new();
        for ([is_present, is_online, is_new_leader], seconds) in steps {
            if is_new_leader {
                leader.tracker = Tracker::default();
            }
            leader.is_online = is_online;
            leader.observe(if is_present { "a" } else { "" }, seconds);
        }
        leader.is_online = true;
        prop_assert!(leader.observe("", 1900).sent.chunks(2).all(|pair| pair == ["+a", "-a"]));
    }
}
