//! Detects nodes that have stopped reporting. The logic is pure, so the caller supplies the current time.

use std::{collections::BTreeMap, time::Duration};

use api::{NodeId, leader::sync::SILENCE};

use crate::{
    NodeAction,
    nodes::NodePhase,
    state::{State, action::Action},
    time::Moment,
};

/// The maximum time between checks or reports. A longer gap means that the leader itself was paused and may have
/// missed reports.
pub const MAX_CHECK_INTERVAL: Duration = Duration::from_millis(1500);

/// The time of each node's last report to the leader. Not replicated.
#[derive(Clone, Debug)]
pub struct Liveness {
    last_contact: BTreeMap<NodeId, Moment>,
    elected: Moment,
    /// Silence is measured from this moment at the earliest.
    listening_since: Moment,
    /// When the leader last ran a check or received a report, which shows that it was not paused.
    awake: Moment,
    /// When the bramble was last without a quorum.
    standstill: Moment,
}

impl Liveness {
    /// Creates the tracker for a new leader. Each node gets a full timeout before it is marked down.
    pub fn new(now: Moment) -> Self {
        Self {
            last_contact: BTreeMap::new(),
            elected: now,
            listening_since: now,
            awake: now,
            standstill: now,
        }
    }

    /// Records that `node` reported.
    pub fn record_contact(&mut self, node: NodeId, now: Moment) {
        self.note_awake(now);
        self.last_contact.insert(node, now);
    }

    /// Records that quorum is lost. Agents may be busy trying to reach the lost controllers, so each node gets a full
    /// timeout once quorum returns.
    pub fn record_standstill(&mut self, now: Moment) {
        self.standstill = now;
    }

    /// Records that the leader is not paused. Both liveness checks and node reports call this, because a stalled card
    /// on the leader delays the checks while reports still arrive.
    fn note_awake(&mut self, now: Moment) {
        if now.since(self.awake) > MAX_CHECK_INTERVAL {
            self.listening_since = now;
        }
        self.awake = now;
    }

    /// Returns how long `node` has been silent, counting only the time since this leader was last paused.
    pub fn silence(&self, node: NodeId, now: Moment) -> Duration {
        let last_contact = self.last_contact.get(&node).copied().unwrap_or_default();
        now.since(last_contact.max(self.listening_since))
    }

    /// Like [`Self::silence`], but makes no allowance for gaps between the leader's checks.
    pub fn since_report(&self, node: NodeId, now: Moment) -> Duration {
        now.since(self.last_contact.get(&node).copied().unwrap_or(self.elected))
    }

    /// Returns the nodes that have been silent for too long and are not marked down yet. Call this at least every
    /// [`MAX_CHECK_INTERVAL`].
    pub fn overdue(&mut self, state: &State, now: Moment) -> Vec<NodeId> {
        self.note_awake(now);
        self.last_contact.retain(|id, _| state.node(*id).is_some());
        let up = state
            .nodes()
            .iter()
            .filter(|(_, node)| node.phase == NodePhase::Up);
        up.map(|(id, _)| *id)
            .filter(|id| self.silence(*id, now).min(now.since(self.standstill)) > SILENCE)
            .collect()
    }

    /// Returns the actions that mark [`overdue`](Self::overdue) nodes as down.
    pub fn mark_down_actions(&mut self, state: &State, now: Moment) -> Vec<Action> {
        let lost = self.overdue(state, now).into_iter();
        lost.map(|id| {
            Action::Node(NodeAction::MarkNode {
                id,
                phase: NodePhase::Down,
            })
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        LeaderMemory, PlacementAction,
        leader::sync,
        testing::{World, bramble, pi, report},
    };

    fn at(ms: u64) -> Moment {
        Moment::new(Duration::from_millis(ms))
    }

    /// Runs a liveness check twice a second up to `until`, and returns the overdue nodes. Only the nodes in `reporting`
    /// send reports.
    fn run_checks(
        liveness: &mut Liveness,
        state: &State,
        from: u64,
        until: u64,
        reporting: &[NodeId],
    ) -> Vec<NodeId> {
        let mut overdue = Vec::new();
        for ms in (from..=until).step_by(500) {
            reporting
                .iter()
                .for_each(|node| liveness.record_contact(*node, at(ms)));
            overdue = liveness.overdue(state, at(ms));
        }
        overdue
    }

    #[test]
    fn nodes_get_a_full_timeout_after_a_loss_of_quorum() {
        let state = bramble().nodes(2).build();
        let mut liveness = Liveness::new(at(0));
        run_checks(&mut liveness, &state, 0, 60_000, &[]);
        liveness.record_standstill(at(60_000));
        assert_eq!(run_checks(&mut liveness, &state, 60_000, 64_500, &[]), []);
        assert_eq!(
            run_checks(&mut liveness, &state, 65_000, 65_000, &[pi(1)]),
            [pi(2)]
        );
    }

    #[test]
    fn new_leader_gives_every_node_a_full_timeout() {
        let state = bramble().nodes(2).build();
        let mut liveness = Liveness::new(at(60_000));
        assert_eq!(run_checks(&mut liveness, &state, 60_000, 64_500, &[]), []);
        assert_eq!(
            run_checks(&mut liveness, &state, 65_000, 65_000, &[]),
            [pi(1), pi(2)]
        );
    }

    #[test]
    fn only_the_silent_node_is_overdue() {
        let state = bramble().nodes(2).build();
        let mut liveness = Liveness::new(at(0));
        assert_eq!(run_checks(&mut liveness, &state, 0, 9_000, &[pi(2)]), [pi(1)]);
    }

    #[test]
    fn brief_silence_does_not_make_a_node_overdue() {
        let state = bramble().nodes(1).build();
        let mut liveness = Liveness::new(at(0));
        run_checks(&mut liveness, &state, 0, 10_000, &[pi(1)]);
        assert_eq!(run_checks(&mut liveness, &state, 10_500, 14_500, &[]), []);
        assert_eq!(run_checks(&mut liveness, &state, 15_000, 30_000, &[pi(1)]), []);
    }

    /// Returns everything that the leader, Pi 1, writes in half a minute during which Pi 2 is silent for `silence_ms`.
    fn writes_during_outage(mut world: World, silence_ms: u64) -> Vec<Action> {
        let mut memory = LeaderMemory::new(&world.state, at(0));
        let mut written = Vec::new();
        for ms in (0..30_000).step_by(500) {
            let is_silent = (1..silence_ms).contains(&ms);
            let mut actions = Vec::new();
            for number in if is_silent { 1..=1 } else { 1..=2 } {
                let report = report(&world.state, number);
                actions
                    .extend(sync::receive(&world.state, &mut memory, pi(number), &report, at(ms)).unwrap());
            }
            actions.extend(memory.pass(&world.state, pi(1), at(ms)));
            world = actions.iter().cloned().fold(world, World::does);
            written.extend(actions);
        }
        written
    }

    #[test]
    fn short_outage_writes_only_node_status_and_placement_changes() {
        let busy = || bramble().nodes(2).deployed("env").scaled("env", 2).settled();
        assert_eq!(writes_during_outage(busy(), 4500), []);

        let [down, up] = [NodePhase::Down, NodePhase::Up]
            .map(|phase| Action::Node(NodeAction::MarkNode { id: pi(2), phase }));
        let idle = bramble().nodes(2).deployed("env").settled();
        assert_eq!(writes_during_outage(idle, 10_000), [down.clone(), up.clone()]);

        let written = writes_during_outage(busy(), 10_000);
        assert!(
            matches!(&written[..], [first, Action::Placement(PlacementAction::Assign { .. }), last] if (first, last) == (&down, &up)),
            "{written:?}"
        );
    }

    #[test]
    fn a_node_that_is_marked_down_is_not_reported_again() {
        let state = bramble().nodes(1).down(1).build();
        let mut liveness = Liveness::new(at(0));
        assert_eq!(run_checks(&mut liveness, &state, 0, 20_000, &[]), []);
    }

    #[test]
    fn a_leader_that_was_paused_marks_no_node_as_down() {
        let state = bramble().nodes(1).build();
        let mut liveness = Liveness::new(at(0));
        run_checks(&mut liveness, &state, 0, 1_000, &[pi(1)]);
        assert_eq!(liveness.overdue(&state, at(60_000)), []);
        assert_eq!(run_checks(&mut liveness, &state, 60_500, 64_500, &[]), []);
        assert_eq!(run_checks(&mut liveness, &state, 65_000, 65_000, &[]), [pi(1)]);
    }

    #[test]
    fn leader_with_a_stalled_card_still_detects_silent_nodes() {
        let state = bramble().nodes(2).build();
        let mut liveness = Liveness::new(at(0));
        liveness.record_contact(pi(2), at(0));
        // The leader's own node reports every second, but checks are three seconds apart.
        for ms in (1_000..=15_000).step_by(1_000) {
            liveness.record_contact(pi(1), at(ms));
            if ms % 3_000 == 0 {
                liveness.overdue(&state, at(ms));
            }
        }
        assert_eq!(liveness.silence(pi(2), at(15_000)), Duration::from_secs(15));
    }
}
