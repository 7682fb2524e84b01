//! Simulates a bramble for hours, to check that controllers change for lasting conditions but not for temporary ones.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{
    tests::{alone, carry_out, id, ids, node, nodes},
    *,
};
use crate::time::Moment;

/// A leader that runs the autopilot once a second.
struct Hours {
    nodes: BTreeMap<u8, ControllerCandidate>,
    membership: Membership,
    patience: Patience,
    second: u64,
    /// Learners that never catch up.
    broken: Vec<u8>,
    steps: Vec<(u64, MembershipStep)>,
}

impl Hours {
    fn of(count: u8) -> Self {
        Self {
            nodes: nodes(count)
                .into_iter()
                .zip(1..)
                .map(|(it, number)| (number, it))
                .collect(),
            membership: alone(),
            patience: Patience::default(),
            second: 0,
            broken: Vec::new(),
            steps: Vec::new(),
        }
    }

    /// Runs for a minute, after which there is the right number of controllers.
    fn settled(count: u8) -> Self {
        let mut hours = Self::of(count);
        hours.pass(60);
        assert_eq!(hours.membership.voters.len(), fitting(usize::from(count)));
        hours.steps.clear();
        hours
    }

    fn without_broken(mut self, broken: &[u8]) -> Self {
        self.broken = broken.to_vec();
        self
    }

    fn at(&mut self, number: u8) -> &mut ControllerCandidate {
        self.nodes.get_mut(&number).unwrap()
    }

    fn unplug(&mut self, number: u8) {
        self.at(number).up = false;
    }

    fn plug_in(&mut self, number: u8) {
        let node = self.at(number);
        (node.up, node.silent_for, node.up_for) = (true, Duration::ZERO, Duration::ZERO);
    }

    /// Simulates a leader that was paused or is new, and has not heard from any node.
    fn forget_silence(&mut self) {
        self.nodes
            .values_mut()
            .for_each(|node| node.silent_for = Duration::ZERO);
    }

    fn second(&mut self) {
        self.second += 1;
        let now = Moment::new(Duration::from_secs(self.second));
        for node in self.nodes.values_mut() {
            let second = Duration::from_secs(1);
            if node.up {
                node.up_for += second;
            } else {
                node.silent_for += second;
            }
        }
        for number in &self.broken {
            self.membership.caught_up.remove(&id(*number));
        }
        let nodes = self.nodes.values();
        let silence = nodes.map(|node| (node.id, (!node.up).then_some(node.silent_for)));
        self.patience.look(&self.membership, &silence.collect(), now);
        for node in self.nodes.values_mut() {
            node.set_aside = self.patience.is_set_aside(node.id, now);
            node.returned = self.patience.has_just_returned(node.id, now);
        }
        let candidates: Vec<ControllerCandidate> = self.nodes.values().cloned().collect();
        let next = step(&candidates, &self.membership, None);
        if next != MembershipStep::Nothing {
            carry_out(&mut self.membership, &next);
            self.steps.push((self.second, next));
        }
    }

    fn pass(&mut self, seconds: u64) {
        (0..seconds).for_each(|_| self.second());
    }

    fn is_asked(&self, number: u8) -> usize {
        let asked = |(_, step): &&(u64, MembershipStep)| *step == MembershipStep::AddLearner(id(number));
        self.steps.iter().filter(asked).count()
    }
}

#[test]
fn losing_one_of_three_nodes_leaves_one_voter_and_a_stable_membership() {
    let mut hours = Hours::settled(3);
    hours.unplug(3);
    hours.pass(GONE.as_secs() - 1);
    assert_eq!(hours.steps, [], "it may come back");
    // The leader itself pauses occasionally, which resets its timers.
    for _ in 0..30 {
        hours.pass(240);
        hours.forget_silence();
    }
    assert_eq!(hours.membership.voters, ids(&[1]));
    assert_eq!(
        hours.steps.len(),
        2,
        "one votes, and one keeps a copy: {:?}",
        hours.steps
    );
    hours.steps.clear();
    hours.plug_in(3);
    hours.pass(600);
    assert_eq!(hours.membership.voters, ids(&[1, 2, 3]));
    assert_eq!(
        hours.steps.len(),
        2,
        "one learner is added, then all vote: {:?}",
        hours.steps
    );
}

#[test]
fn a_flapping_node_at_the_threshold_does_not_keep_changing_the_controllers() {
    let mut hours = Hours::settled(9);
    let come_and_go = |hours: &mut Hours, away: u64, times: u64| {
        for _ in 0..times {
            hours.unplug(9);
            hours.pass(away);
            hours.plug_in(9);
            hours.pass(20);
        }
    };
    come_and_go(&mut hours, GONE.as_secs() - 1, 60);
    assert_eq!(hours.steps, [], "it was never away for long");
    // After each absence, it must stay up for longer before it is eligible.
    come_and_go(&mut hours, 100, 60);
    let ends = hours.steps.last().unwrap().0;
    let began = hours.second - 60 * 120;
    assert!(ends - began < 300, "{:?}", hours.steps);
    assert!(hours.steps.len() < 8, "{:?}", hours.steps);
    hours.unplug(9);
    hours.pass(600);
    assert_eq!(hours.membership.voters.len(), 3);
    hours.steps.clear();
    for _ in 0..30 {
        hours.forget_silence();
        hours.pass(240);
    }
    assert_eq!(hours.steps, [], "no node has joined");
}

#[test]
fn a_learner_that_never_catches_up_is_replaced_and_retried_with_backoff() {
    let mut hours = Hours::of(4).without_broken(&[2]);
    hours.pass(LEARNING.as_secs() + 10);
    assert_eq!(hours.membership.voters, ids(&[1, 3, 4]));
    hours.steps.clear();
    hours.pass(3600);
    assert_eq!(hours.steps, [], "a node that is not needed is not retried");

    // Now there is no node to take its place.
    let mut hours = Hours::of(3).without_broken(&[2]);
    hours.pass(24 * 3600);
    assert_eq!(hours.membership.voters, ids(&[1]));
    let tries = hours.is_asked(2);
    assert!((6..=32).contains(&tries), "{tries} times in a day");
    hours.broken.clear();
    hours.pass(2 * 3600);
    assert_eq!(
        hours.membership.voters,
        ids(&[1, 2, 3]),
        "it eventually becomes a voter"
    );
}

#[test]
fn a_slow_learner_gets_more_time_while_it_makes_progress_up_to_a_limit() {
    let mut hours = Hours::of(4).without_broken(&[2]);
    let learn = |hours: &mut Hours, minutes: u64| {
        for _ in 0..minutes {
            hours.pass(60);
            let now = Moment::new(Duration::from_secs(hours.second));
            hours.patience.note_progress(id(2), now);
        }
    };
    learn(&mut hours, 30);
    assert!(hours.membership.learners.contains(&id(2)));
    assert_eq!(hours.is_asked(2), 1);
    learn(&mut hours, 35);
    assert_eq!(hours.membership.voters, ids(&[1, 3, 4]));
}

#[test]
fn voters_are_restored_with_backoff_after_repeated_partitions() {
    let mut hours = Hours::settled(4);
    let mut waits = Vec::new();
    for _ in 0..4 {
        let apart = [3, 4];
        apart.into_iter().for_each(|number| hours.unplug(number));
        hours.pass(GONE.as_secs() + 5);
        assert_eq!(hours.membership.voters.len(), 1);
        apart.into_iter().for_each(|number| hours.plug_in(number));
        let healed = hours.second;
        while hours.membership.voters.len() < 3 {
            hours.second();
        }
        waits.push(hours.second - healed);
        hours.pass(10);
    }
    assert!(waits[0] <= 5, "{waits:?}");
    assert!(waits[1] > 30 && waits[2] > 60 && waits[3] > 120, "{waits:?}");
}

#[test]
fn a_stuck_learner_does_not_block_the_replacement_of_other_controllers() {
    let mut hours = Hours::settled(5).without_broken(&[4]);
    hours.unplug(2);
    hours.pass(GONE.as_secs() + LEARNING.as_secs() + 10);
    assert_eq!(hours.membership.voters, ids(&[1, 3, 5]));
    assert!(hours.membership.learners.is_empty());
}

#[test]
fn an_even_set_keeps_its_existing_learners_despite_temporary_conditions() {
    let mut all: Vec<ControllerCandidate> = (1..=4).map(node).collect();
    let mut membership = alone();
    for _ in 0..40 {
        // Each round changes the throttling of a different node.
        all.rotate_left(1);
        all[0].throttled = !all[0].throttled;
        let next = step(&all, &membership, Some(5));
        assert!(!matches!(next, MembershipStep::Remove(_)), "{next:?}");
        carry_out(&mut membership, &next);
    }
    assert_eq!(membership.voters.len(), 3);
}

/// Temporary conditions: a brief undervoltage, an unplugged cable, a stalling card, a briefly silent node, or a paused
/// leader.
#[derive(Clone, Copy, Debug)]
enum TransientFault {
    Throttled,
    Wired,
    Card,
    Restarted,
    Silent,
    LeaderAsleep,
}

fn fault() -> impl Strategy<Value = TransientFault> {
    use TransientFault::*;
    prop::sample::select(vec![Throttled, Wired, Card, Restarted, Silent, LeaderAsleep])
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// No change is proposed unless a node joins or leaves permanently.
    #[test]
    fn temporary_conditions_never_move_a_controller(
        count in 1_u8..12,
        gone in prop::collection::vec(2_u8..12, 0..3),
        faults in prop::collection::vec((1_u8..12, fault(), 1_u64..GONE.as_secs()), 1..40),
    ) {
        let mut hours = Hours::settled(count);
        let gone: Vec<u8> = gone.into_iter().filter(|number| *number <= count).collect();
        // Never unplug enough nodes to lose the majority.
        let voting = gone.iter().filter(|number| hours.membership.voters.contains(&id(**number))).count();
        prop_assume!(voting <= 1);
        gone.iter().for_each(|number| hours.unplug(*number));
        hours.pass(GONE.as_secs() + 600);
        hours.steps.clear();
        let leader = hours.membership.leader;
        for (number, fault, seconds) in faults {
            if number > count || gone.contains(&number) {
                continue;
            }
            let leads = id(number) == leader;
            match fault {
                TransientFault::Throttled => hours.at(number).throttled ^= true,
                TransientFault::Wired => hours.at(number).wired = Some(hours.nodes[&number].wired == Some(false)),
                TransientFault::Card => hours.at(number).fsync_p99 = Some(Duration::from_millis(seconds * 10)),
                TransientFault::Restarted => hours.at(number).up_for = Duration::ZERO,
                TransientFault::Silent if !leads => hours.unplug(number),
                TransientFault::LeaderAsleep => hours.forget_silence(),
                TransientFault::Silent => {}
            }
            hours.pass(seconds);
            if !hours.nodes[&number].up {
                hours.plug_in(number);
            }
            hours.pass(5);
            prop_assert_eq!(&hours.steps, &[], "{:?} of {}", fault, number);
        }
    }
}
