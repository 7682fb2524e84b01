//! Simulates a bramble for hours, to check that controllers change for lasting conditions but not for temporary ones.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{
    tests::{alone, carry_out, id, ids, node, nodes},
    *,
};
use crate::time::Moment;

/// A leader that runs the autopilot once a second.
struct Simulation {
    nodes: BTreeMap<u8, ControllerCandidate>,
    membership: Membership,
    timers: EligibilityTimers,
    second: u64,
    /// Learners that never catch up.
    broken: Vec<u8>,
    steps: Vec<(u64, MembershipStep)>,
}

impl Simulation {
    fn new(count: u8) -> Self {
        Self {
            nodes: nodes(count)
                .into_iter()
                .zip(1..)
                .map(|(candidate, number)| (number, candidate))
                .collect(),
            membership: alone(),
            timers: EligibilityTimers::default(),
            second: 0,
            broken: Vec::new(),
            steps: Vec::new(),
        }
    }

    /// Creates `count` nodes and runs them for a minute, so that the number of controllers has settled.
    fn settled(count: u8) -> Self {
        let mut sim = Self::new(count);
        sim.advance(60);
        assert_eq!(
            sim.membership.voters.len(),
            controller_count_for(usize::from(count))
        );
        sim.steps.clear();
        sim
    }

    fn with_broken_learners(mut self, broken: &[u8]) -> Self {
        self.broken = broken.to_vec();
        self
    }

    fn node_mut(&mut self, number: u8) -> &mut ControllerCandidate {
        self.nodes.get_mut(&number).unwrap()
    }

    fn unplug(&mut self, number: u8) {
        self.node_mut(number).up = false;
    }

    fn plug_in(&mut self, number: u8) {
        let node = self.node_mut(number);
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
        self.timers.update(&self.membership, &silence.collect(), now);
        for node in self.nodes.values_mut() {
            node.set_aside = self.timers.is_set_aside(node.id, now);
            node.returned = self.timers.has_just_returned(node.id, now);
        }
        let candidates: Vec<ControllerCandidate> = self.nodes.values().cloned().collect();
        let next = step(&candidates, &self.membership, None);
        if next != MembershipStep::Nothing {
            carry_out(&mut self.membership, &next);
            self.steps.push((self.second, next));
        }
    }

    fn advance(&mut self, seconds: u64) {
        (0..seconds).for_each(|_| self.second());
    }

    fn learner_attempts(&self, number: u8) -> usize {
        let is_attempt = |(_, step): &&(u64, MembershipStep)| *step == MembershipStep::AddLearner(id(number));
        self.steps.iter().filter(is_attempt).count()
    }
}

#[test]
fn losing_one_of_three_nodes_leaves_one_voter() {
    let mut sim = Simulation::settled(3);
    sim.unplug(3);
    sim.advance(ABSENCE_TIMEOUT.as_secs() - 1);
    assert_eq!(sim.steps, [], "it may come back");
    // The leader itself pauses occasionally, which resets its timers.
    for _ in 0..30 {
        sim.advance(240);
        sim.forget_silence();
    }
    assert_eq!(sim.membership.voters, ids(&[1]));
    assert_eq!(
        sim.steps.len(),
        2,
        "one votes, and one keeps a copy: {:?}",
        sim.steps
    );
    sim.steps.clear();
    sim.plug_in(3);
    sim.advance(600);
    assert_eq!(sim.membership.voters, ids(&[1, 2, 3]));
    assert_eq!(
        sim.steps.len(),
        2,
        "one learner is added, then all vote: {:?}",
        sim.steps
    );
}

#[test]
fn flapping_node_does_not_keep_changing_the_controller_count() {
    let mut sim = Simulation::settled(9);
    let flap = |sim: &mut Simulation, away: u64, times: u64| {
        for _ in 0..times {
            sim.unplug(9);
            sim.advance(away);
            sim.plug_in(9);
            sim.advance(20);
        }
    };
    flap(&mut sim, ABSENCE_TIMEOUT.as_secs() - 1, 60);
    assert_eq!(sim.steps, [], "it was never away for long");
    // After each absence, the node must stay up for longer before it is eligible again.
    flap(&mut sim, 100, 60);
    let last_step = sim.steps.last().unwrap().0;
    let started = sim.second - 60 * 120;
    assert!(last_step - started < 300, "{:?}", sim.steps);
    assert!(sim.steps.len() < 8, "{:?}", sim.steps);
    sim.unplug(9);
    sim.advance(600);
    assert_eq!(sim.membership.voters.len(), 3);
    sim.steps.clear();
    for _ in 0..30 {
        sim.forget_silence();
        sim.advance(240);
    }
    assert_eq!(sim.steps, [], "no node has joined");
}

#[test]
fn stuck_learner_is_replaced_or_retried_with_backoff() {
    let mut sim = Simulation::new(4).with_broken_learners(&[2]);
    sim.advance(LEARNER_TIMEOUT.as_secs() + 10);
    assert_eq!(sim.membership.voters, ids(&[1, 3, 4]));
    sim.steps.clear();
    sim.advance(3600);
    assert_eq!(sim.steps, [], "a node that is not needed is not retried");

    // With only three nodes, no other node can replace the broken learner.
    let mut sim = Simulation::new(3).with_broken_learners(&[2]);
    sim.advance(24 * 3600);
    assert_eq!(sim.membership.voters, ids(&[1]));
    let tries = sim.learner_attempts(2);
    assert!((6..=32).contains(&tries), "{tries} times in a day");
    sim.broken.clear();
    sim.advance(2 * 3600);
    assert_eq!(
        sim.membership.voters,
        ids(&[1, 2, 3]),
        "it eventually becomes a voter"
    );
}

#[test]
fn progress_extends_the_learner_timeout_up_to_a_limit() {
    let mut sim = Simulation::new(4).with_broken_learners(&[2]);
    let learn = |sim: &mut Simulation, minutes: u64| {
        for _ in 0..minutes {
            sim.advance(60);
            let now = Moment::new(Duration::from_secs(sim.second));
            sim.timers.note_progress(id(2), now);
        }
    };
    learn(&mut sim, 30);
    assert!(sim.membership.learners.contains(&id(2)));
    assert_eq!(sim.learner_attempts(2), 1);
    learn(&mut sim, 35);
    assert_eq!(sim.membership.voters, ids(&[1, 3, 4]));
}

#[test]
fn voters_are_restored_with_backoff_after_repeated_partitions() {
    let mut sim = Simulation::settled(4);
    let mut waits = Vec::new();
    for _ in 0..4 {
        let apart = [3, 4];
        apart.into_iter().for_each(|number| sim.unplug(number));
        sim.advance(ABSENCE_TIMEOUT.as_secs() + 5);
        assert_eq!(sim.membership.voters.len(), 1);
        apart.into_iter().for_each(|number| sim.plug_in(number));
        let healed = sim.second;
        while sim.membership.voters.len() < 3 {
            sim.second();
        }
        waits.push(sim.second - healed);
        sim.advance(10);
    }
    assert!(waits[0] <= 5, "{waits:?}");
    assert!(waits[1] > 30 && waits[2] > 60 && waits[3] > 120, "{waits:?}");
}

#[test]
fn a_stuck_learner_does_not_block_the_replacement_of_other_controllers() {
    let mut sim = Simulation::settled(5).with_broken_learners(&[4]);
    sim.unplug(2);
    sim.advance(ABSENCE_TIMEOUT.as_secs() + LEARNER_TIMEOUT.as_secs() + 10);
    assert_eq!(sim.membership.voters, ids(&[1, 3, 5]));
    assert!(sim.membership.learners.is_empty());
}

#[test]
fn temporarily_throttled_learners_are_not_replaced() {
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
        faults in prop::collection::vec((1_u8..12, fault(), 1_u64..ABSENCE_TIMEOUT.as_secs()), 1..40),
    ) {
        let mut sim = Simulation::settled(count);
        let gone: Vec<u8> = gone.into_iter().filter(|number| *number <= count).collect();
        // Never unplug enough nodes to lose the majority.
        let voting = gone.iter().filter(|number| sim.membership.voters.contains(&id(**number))).count();
        prop_assume!(voting <= 1);
        gone.iter().for_each(|number| sim.unplug(*number));
        sim.advance(ABSENCE_TIMEOUT.as_secs() + 600);
        sim.steps.clear();
        let leader = sim.membership.leader;
        for (number, fault, seconds) in faults {
            if number > count || gone.contains(&number) {
                continue;
            }
            let leads = id(number) == leader;
            match fault {
                TransientFault::Throttled => sim.node_mut(number).throttled ^= true,
                TransientFault::Wired => sim.node_mut(number).wired = Some(sim.nodes[&number].wired == Some(false)),
                TransientFault::Card => sim.node_mut(number).fsync_p99 = Some(Duration::from_millis(seconds * 10)),
                TransientFault::Restarted => sim.node_mut(number).up_for = Duration::ZERO,
                TransientFault::Silent if !leads => sim.unplug(number),
                TransientFault::LeaderAsleep => sim.forget_silence(),
                TransientFault::Silent => {}
            }
            sim.advance(seconds);
            if !sim.nodes[&number].up {
                sim.plug_in(number);
            }
            sim.advance(5);
            prop_assert_eq!(&sim.steps, &[], "{:?} of {}", fault, number);
        }
    }
}
