//! Detects and describes a standstill, which is a loss of quorum. Functions keep running, but nothing can be changed,
//! and silent nodes cannot even be marked as down.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use api::{Message, NodeId, ToMessage, leader::sync::Phase, message};

use crate::{
    nodes::{NodePhase, autopilot::Membership, liveness::MAX_CHECK_INTERVAL},
    state::State,
    time::Moment,
};

/// How long a node must be silent before it is shown as down or, if it is the leader, presumed lost.
pub const SILENCE_THRESHOLD: Duration = Duration::from_secs(3);

/// The time without a leader after which a standstill is declared, if too many controllers are silent.
const NO_QUORUM_TIMEOUT: Duration = Duration::from_millis(500);

/// The time without a leader after which a standstill is declared, if enough controllers are up. An election takes
/// several seconds on slow cards.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// A loss of quorum that lasts longer than this may need manual recovery, because a Pi that was plugged back in would
/// have booted by then.
const LONG_STANDSTILL: Duration = Duration::from_secs(60);

/// Distinguishes a loss of quorum from a normal election. Each controller calls `poll` several times per second.
#[derive(Clone, Copy, Debug)]
pub struct StandstillWatch {
    /// The last time that there was a leader.
    leader_seen: Moment,
    last_poll: Moment,
}

impl StandstillWatch {
    /// Creates the watch for a controller that starts at `now`.
    pub fn new(now: Moment) -> Self {
        Self {
            leader_seen: now,
            last_poll: now,
        }
    }

    /// Returns the start of the standstill, if there is one. `has_leader` is whether this controller has a leader, and
    /// `too_few` whether too few controllers respond to elect one.
    pub fn poll(&mut self, has_leader: bool, too_few: bool, now: Moment) -> Option<Moment> {
        // A long gap between polls means that this controller was paused, so there may have been a leader in the
        // meantime.
        if has_leader || now.since(self.last_poll) > MAX_CHECK_INTERVAL {
            self.leader_seen = now;
        }
        self.last_poll = now;
        let timeout = if too_few {
            NO_QUORUM_TIMEOUT
        } else {
            ELECTION_TIMEOUT
        };
        (now.since(self.leader_seen) >= timeout).then_some(self.leader_seen)
    }
}

/// The description of a standstill for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standstill {
    /// Whether too many controllers are silent. If false, enough nodes respond, but a fault stops their controllers
    /// from electing a leader.
    pub too_few: bool,
    /// The names of the silent controllers, where known.
    pub missing: Vec<String>,
    /// Whether the standstill has lasted long enough to suggest recovery.
    pub is_long: bool,
}

impl Standstill {
    /// Describes a standstill that has lasted for `duration`.
    pub fn new(too_few: bool, missing: Vec<String>, duration: Duration) -> Self {
        Self {
            too_few,
            missing,
            is_long: duration >= LONG_STANDSTILL,
        }
    }
}

impl ToMessage for Standstill {
    fn message(&self) -> Message {
        let mut sentences = vec![if self.too_few {
            message!(
                "quorum.too-few-online",
                "Too many Pis are offline to make changes. Functions keep running. Plug one of the Pis back in."
            )
        } else {
            message!(
                "quorum.no-leader",
                "The bramble currently has no leader, so changes are not possible. Functions keep running. Check the Pis' warnings for the cause."
            )
        }];
        if !self.missing.is_empty() {
            sentences.push(message!(
                "quorum.missing",
                "Missing: {names}.",
                names = self.missing.join(", ")
            ));
        }
        if self.is_long {
            sentences.push(message!(
                "quorum.recover",
                "As a last resort, an admin can recover the bramble in the portal or with `bramble recover`."
            ));
        }
        Message::join(" ", sentences)
    }
}

impl fmt::Display for Standstill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

/// Returns the silent voters, and whether the remaining voters are too few to elect a leader.
pub fn silent_voters(members: &Membership, is_silent: impl Fn(&NodeId) -> bool) -> (BTreeSet<NodeId>, bool) {
    let voters = members.voters_before.iter().chain([&members.voters]).flatten();
    let (missed, responding): (BTreeSet<NodeId>, BTreeSet<NodeId>) = voters.copied().partition(is_silent);
    let too_few = !missed.is_empty() && !members.is_majority(&responding);
    (missed, too_few)
}

/// Returns the nodes that are silent but still up in `state`.
pub fn silent_nodes(state: &State, silence: impl Fn(NodeId) -> Duration) -> BTreeSet<NodeId> {
    let up = state
        .nodes()
        .iter()
        .filter(|(_, node)| node.phase == NodePhase::Up);
    up.map(|(id, _)| *id)
        .filter(|id| silence(*id) >= SILENCE_THRESHOLD)
        .collect()
}

impl State {
    /// Returns a copy of the state for display only. It shows the `silent` nodes as down and their replicas as stopped,
    /// even if that is not committed yet. It shows no leader if `has_leader` is false.
    pub fn for_display(self: &Arc<Self>, silent: &BTreeSet<NodeId>, has_leader: bool) -> Arc<Self> {
        if silent.is_empty() && has_leader {
            return Arc::clone(self);
        }
        let mut view = Self::clone(self);
        if !has_leader {
            view.leader = None;
        }
        for id in silent {
            if let Some(node) = view.nodes.get_mut(id) {
                Arc::make_mut(node).phase = NodePhase::Down;
            }
        }
        for replica in view.replicas.values_mut() {
            if silent.contains(&replica.node) && !replica.is_draining() {
                Arc::make_mut(replica).phase = Phase::Stopped;
            }
        }
        Arc::new(view)
    }
}

#[cfg(test)]
mod tests {
    use api::v1;

    use super::*;
    use crate::{
        LeaderMemory,
        testing::{bramble, moment, name, pi},
        views,
    };

    /// Polls four times a second for up to a minute. Returns the time at which a standstill is detected, in
    /// milliseconds.
    fn detected_at(has_leader: impl Fn(u64) -> bool, too_few: bool) -> Option<u64> {
        let mut watch = StandstillWatch::new(moment(0));
        (0..60_000)
            .step_by(250)
            .find(|ms| watch.poll(has_leader(*ms), too_few, moment(*ms)).is_some())
    }

    #[test]
    fn loss_of_quorum_is_distinguished_from_an_election() {
        assert_eq!(
            detected_at(|ms| ms != 5_000, true),
            None,
            "a single poll is not enough"
        );
        assert_eq!(detected_at(|ms| ms < 5_000, true), Some(5_250));
        assert_eq!(
            detected_at(|ms| !(5_000..9_000).contains(&ms), false),
            None,
            "slow cards"
        );
        assert_eq!(detected_at(|ms| ms < 5_000, false), Some(14_750));
    }

    #[test]
    fn controller_does_not_mistake_its_own_pause_for_loss_of_quorum() {
        let mut watch = StandstillWatch::new(moment(0));
        assert_eq!(watch.poll(false, true, moment(60_000)), None);
        assert_eq!(watch.poll(false, true, moment(60_250)), None);
        assert_eq!(watch.poll(false, true, moment(60_500)), Some(moment(60_000)));
    }

    #[test]
    fn quorum_is_lost_if_half_of_the_old_or_new_voters_are_silent() {
        let members = |voters: &[u128], before: Option<&[u128]>| Membership {
            voters: voters.iter().copied().map(pi).collect(),
            voters_before: before.map(|before| before.iter().copied().map(pi).collect()),
            learners: BTreeSet::new(),
            caught_up: BTreeSet::new(),
            leader: pi(1),
        };
        let check = |members: &Membership, silent: &[u128]| {
            let (missing, too_few) =
                silent_voters(members, |id| silent.iter().any(|number| pi(*number) == *id));
            (missing.len(), too_few)
        };
        let three = members(&[1, 2, 3], None);
        assert_eq!(check(&three, &[]), (0, false));
        assert_eq!(check(&three, &[2, 4]), (1, false), "the fourth has no vote");
        assert_eq!(check(&three, &[2, 3]), (2, true));
        assert_eq!(check(&members(&[1, 2], None), &[2]), (1, true));
        assert_eq!(
            check(&members(&[], None), &[1]),
            (0, false),
            "there are no voters yet"
        );
        assert_eq!(check(&members(&[1], Some(&[1, 2, 3])), &[2, 3]), (2, true));
    }

    #[test]
    fn quorum_loss_message_explains_what_to_do() {
        let text = |too_few, missing: &[&str], seconds| {
            let missing = missing.iter().map(|name| (*name).to_owned()).collect();
            Standstill::new(too_few, missing, Duration::from_secs(seconds)).to_string()
        };
        assert_eq!(
            text(true, &["desk", "window"], 5),
            "Too many Pis are offline to make changes. Functions keep running. Plug one of the Pis back in. Missing: desk, window."
        );
        assert!(
            text(true, &[], 60)
                .ends_with("Plug one of the Pis back in. As a last resort, an admin can recover the bramble in the portal or with `bramble recover`.")
        );
        assert!(text(false, &[], 5).contains("The bramble currently has no leader"));
    }

    #[test]
    fn silent_nodes_are_shown_as_down_during_a_loss_of_quorum() {
        let world = bramble().nodes(3).deployed("env").scaled("env", 3).settled();
        let state = Arc::new(world.state);
        let silence = |id| Duration::from_millis(if id == pi(3) { 3_000 } else { 2_999 });
        let silent = silent_nodes(&state, silence);
        assert_eq!(silent, [pi(3)].into());

        let mut memory = LeaderMemory::new(&state, moment(0));
        memory.standstill = true;
        let seen = state.for_display(&silent, false);
        let nodes = views::nodes(&seen, &memory);
        let phases: Vec<_> = nodes.iter().map(|node| node.phase).collect();
        assert_eq!(
            phases,
            [v1::NodePhase::Up, v1::NodePhase::Up, v1::NodePhase::Down]
        );
        assert!(nodes.iter().all(|node| !node.leader));
        let function = views::function(&seen, &memory, &name("env")).unwrap();
        assert_eq!(function.status.available_replicas, 2);
        let lost = function.placements.iter().find(|at| at.node_id == pi(3)).unwrap();
        assert_eq!(
            (lost.phase, lost.reason.as_str()),
            (Phase::Stopped, "its Pi is unplugged or unreachable")
        );

        let all: BTreeSet<NodeId> = [1, 2, 3].map(pi).into();
        let summary = views::function_summaries(&state.for_display(&all, false), &memory).remove(0);
        assert_eq!(
            summary.status,
            v1::FunctionPhase::Waiting,
            "no replica can start without a leader"
        );
        assert!(Arc::ptr_eq(&state, &state.for_display(&BTreeSet::new(), true)));
    }
}
