//! Simulates unplugging Pis half a minute apart, in any order, and plugging them back in. Checks that there is a leader
//! each time.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{
    tests::{alone, carry_out, id, nodes},
    *,
};
use crate::time::Moment;

/// The time between two runs of the leader's autopilot, in milliseconds.
const TICK_MS: u64 = 250;

/// A set of Pis that can be unplugged, and their leader. All times are in milliseconds.
struct Simulation {
    nodes: Vec<ControllerCandidate>,
    /// The unplugged nodes, each with the time at which it lost power.
    off: BTreeMap<NodeId, u64>,
    membership: Membership,
    timers: EligibilityTimers,
    now: u64,
    /// When the current leader was or will be elected. `None` while there is no quorum.
    elected_at: Option<u64>,
    /// How long an election takes, and how long a learner needs to catch up.
    election: u64,
    learning: u64,
    /// When each learner started to catch up.
    learners: BTreeMap<NodeId, u64>,
    steps: usize,
}

impl Simulation {
    /// Creates `count` Pis, and runs them for a minute plus the time that learners need to catch up.
    fn new(count: u8, election: u64, learning: u64) -> Self {
        let mut sim = Self {
            nodes: nodes(count),
            off: BTreeMap::new(),
            membership: alone(),
            timers: EligibilityTimers::default(),
            now: 0,
            elected_at: Some(0),
            election,
            learning,
            learners: BTreeMap::new(),
            steps: 0,
        };
        sim.advance(60_000 + learning);
        sim.steps = 0;
        sim
    }

    fn has_majority(&self, voters: &BTreeSet<NodeId>) -> bool {
        let off = voters.iter().filter(|id| self.off.contains_key(id)).count();
        (voters.len() - off) * 2 > voters.len()
    }

    fn has_quorum(&self) -> bool {
        let Membership {
            voters,
            voters_before,
            ..
        } = &self.membership;
        self.has_majority(voters)
            && voters_before
                .as_ref()
                .is_none_or(|before| self.has_majority(before))
    }

    /// Whether a leader has been elected and can accept changes.
    fn has_leader(&self) -> bool {
        self.elected_at.is_some_and(|elected_at| elected_at <= self.now)
    }

    fn unplug(&mut self, node: NodeId) {
        self.off.insert(node, self.now);
    }

    fn advance(&mut self, time: u64) {
        let until = self.now + time;
        while self.now < until {
            self.now += TICK_MS;
            self.elect();
            if let Some(elected_at) = self.elected_at.filter(|elected_at| *elected_at <= self.now) {
                self.tick(elected_at);
            }
        }
    }

    /// Drops the leader if it has no power or no majority, and elects the next one.
    fn elect(&mut self) {
        let on = |id: &&NodeId| !self.off.contains_key(id);
        if !self.has_quorum() {
            self.elected_at = None;
        } else if self.elected_at.is_none() || !on(&&self.membership.leader) {
            let successor = *self.membership.voters.iter().find(on).expect("a majority is on");
            self.membership.leader = successor;
            self.elected_at = Some(self.now + self.election);
            self.timers = EligibilityTimers::default();
        }
    }

    /// Runs one autopilot step for a leader that was elected at `elected_at`.
    fn tick(&mut self, elected_at: u64) {
        let now = Moment::new(Duration::from_millis(self.now));
        for node in &mut self.nodes {
            let silent = self.off.get(&node.id).map(|off| self.now - elected_at.max(*off));
            node.silent_for = Duration::from_millis(silent.unwrap_or(0));
            // A node's down status is part of the replicated state, so it survives a change of leader.
            node.up = silent.is_none() || node.up && node.silent_for <= api::leader::sync::SILENCE;
            let learned = self.learners.get(&node.id);
            if learned.is_some_and(|since| self.now - since >= self.learning) {
                self.membership.caught_up.insert(node.id);
            }
        }
        let nodes = self.nodes.iter();
        let silence = nodes.map(|node| (node.id, (!node.up).then_some(node.silent_for)));
        self.timers.update(&self.membership, &silence.collect(), now);
        for node in &mut self.nodes {
            node.set_aside = self.timers.is_set_aside(node.id, now);
            node.returned = self.timers.has_just_returned(node.id, now);
        }
        let next = step(&self.nodes, &self.membership, None);
        let before = self.membership.voters.clone();
        if next != MembershipStep::Nothing {
            carry_out(&mut self.membership, &next);
            self.steps += 1;
        }
        match &next {
            MembershipStep::AddLearner(id) => {
                self.membership.caught_up.remove(id);
                self.learners.insert(*id, self.now);
            }
            // The change of voters was interrupted, so a majority of both the old and the new voters is now needed.
            MembershipStep::SetVoters(voters)
                if !self.has_majority(&before) || !self.has_majority(voters) =>
            {
                self.membership.voters_before = Some(before);
            }
            _ => {}
        }
    }
}

/// Generates Pis in the order in which they are unplugged.
fn order() -> impl Strategy<Value = Vec<NodeId>> {
    (4_u8..=12).prop_flat_map(|count| Just((1..=count).map(id).collect::<Vec<_>>()).prop_shuffle())
}

fn count(order: &[NodeId]) -> u8 {
    u8::try_from(order.len()).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn quorum_survives_unplugging_one_pi_every_half_minute(
        order in order(),
        election in 500_u64..3_000,
        learning in 250_u64..6_000,
    ) {
        let mut sim = Simulation::new(count(&order), election, learning);
        let (first, last) = order.split_last_chunk::<2>().unwrap();
        for node in first {
            sim.unplug(*node);
            sim.advance(5_000);
            prop_assert!(sim.has_leader(), "unplugging {node} broke quorum: {:?}", sim.membership);
            sim.advance(25_000);
        }
        // With two Pis left, one is the only voter.
        let sole_voter = sim.membership.leader;
        prop_assert_eq!(&sim.membership.voters, &BTreeSet::from([sole_voter]));
        let other = *last.iter().find(|node| **node != sole_voter).unwrap();
        sim.unplug(other);
        sim.advance(5_000);
        prop_assert!(sim.has_leader());

        // All Pis return, and the membership then stays stable.
        sim.off.clear();
        sim.advance(60_000);
        prop_assert_eq!(sim.membership.voters.len(), controller_count_for(order.len()));
        sim.steps = 0;
        sim.advance(600_000);
        prop_assert_eq!(sim.steps, 0);

        // Unplugging the sole voter leaves the bramble without a leader.
        let mut sim = Simulation::new(2, election, learning);
        sim.unplug(sim.membership.leader);
        sim.advance(60_000);
        prop_assert!(!sim.has_leader());
    }

    #[test]
    fn slow_cards_do_not_break_quorum_when_pis_are_unplugged(
        order in order(),
        learning in 250_u64..90_000,
    ) {
        let mut sim = Simulation::new(count(&order), 3_000, learning);
        for node in &order[..order.len() - 1] {
            let is_sole_voter = sim.membership.voters == BTreeSet::from([*node]);
            sim.unplug(*node);
            sim.advance(5_000);
            prop_assert_eq!(sim.has_leader(), !is_sole_voter, "{:?}", sim.membership);
            if is_sole_voter {
                break;
            }
            sim.advance(25_000);
        }
    }
}
