//! Detects and describes a standstill, which is a loss of quorum. Functions keep running, but nothing can be changed,
//! and silent nodes cannot even be marked as down.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use api::{Message, NodeId, ToMessage, leader::sync::Phase, message};

use crate::{
    nodes::{NodePhase, autopilot::Membership, liveness::LOOK_EVERY},
    state::State,
    time::Moment,
};

/// The silence after which a node is shown as down and a leader is presumed lost.
pub const UNHEARD: Duration = Duration::from_secs(3);

/// The time without a leader after which a standstill is declared, if too many controllers are silent.
const CERTAIN: Duration = Duration::from_millis(500);

/// The time without a leader after which a standstill is declared, if enough controllers are up. An election takes
/// several seconds on slow cards.
const ELECTION: Duration = Duration::from_secs(10);

/// A longer standstill may need intervention, because a Pi that was plugged back in would have started by then.
const LONG: Duration = Duration::from_secs(60);

/// Distinguishes a standstill from an election. Each controller polls it several times per second.
#[derive(Clone, Copy, Debug)]
pub struct StandstillWatch {
    /// The last time that there was a leader.
    led: Moment,
    looked: Moment,
}

impl StandstillWatch {
    /// Creates the watch for a controller that starts at `now`.
    pub fn new(now: Moment) -> Self {
        Self {
            led: now,
            looked: now,
        }
    }

    /// Returns the start of the standstill, if there is one. `has_leader` is whether this controller has a leader, and
    /// `too_few` whether too few controllers respond to elect one.
    pub fn look(&mut self, is_led: bool, too_few: bool, now: Moment) -> Option<Moment> {
        // After a longer gap, this controller was itself paused and may have missed the leader.
        if is_led || now.since(self.looked) > LOOK_EVERY {
            self.led = now;
        }
        self.looked = now;
        let patience = if too_few { CERTAIN } else { ELECTION };
        (now.since(self.led) >= patience).then_some(self.led)
    }
}

/// The description of a standstill for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standstill {
    /// Whether too many controllers are silent. Otherwise their nodes respond, but the controllers have a fault.
    pub too_few: bool,
    /// The names of the silent controllers, where known.
    pub missed: Vec<String>,
    /// Whether the standstill has lasted long enough to suggest recovery.
    pub is_long: bool,
}

impl Standstill {
    /// Describes a standstill that has lasted for `duration`.
    pub fn new(too_few: bool, missed: Vec<String>, ago: Duration) -> Self {
        Self {
            too_few,
            missed,
            is_long: ago >= LONG,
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
        if !self.missed.is_empty() {
            sentences.push(message!(
                "quorum.missing",
                "Missing: {names}.",
                names = self.missed.join(", ")
            ));
        }
        if self.is_long {
            sentences.push(message!(
                "quorum.recover",
                "As a last resort, run `bramble recover`."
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

/// Returns the silent voters, and whether there are too many of them to elect a leader.
pub fn missed(members: &Membership, is_silent: impl Fn(&NodeId) -> bool) -> (BTreeSet<NodeId>, bool) {
    let voters = members.voters_before.iter().chain([&members.voters]).flatten();
    let (missed, there): (BTreeSet<NodeId>, BTreeSet<NodeId>) = voters.copied().partition(is_silent);
    let too_few = !missed.is_empty() && !members.is_majority(&there);
    (missed, too_few)
}

/// Returns the nodes that are silent but still up in `state`.
pub fn unheard(state: &State, silence: impl Fn(NodeId) -> Duration) -> BTreeSet<NodeId> {
    let up = state
        .nodes()
        .iter()
        .filter(|(_, node)| node.phase == NodePhase::Up);
    up.map(|(id, _)| *id)
        .filter(|id| silence(*id) >= UNHEARD)
        .collect()
}

impl State {
    /// Returns the state for display only. The `silent` nodes are down and their replicas stopped, even if that is not
    /// committed yet, and there is no leader unless `has_leader`.
    pub fn as_seen(self: &Arc<Self>, silent: &BTreeSet<NodeId>, is_led: bool) -> Arc<Self> {
        if silent.is_empty() && is_led {
            return Arc::clone(self);
        }
        let mut seen = Self::clone(self);
        if !is_led {
            seen.leader = None;
        }
        for id in silent {
            if let Some(node) = seen.nodes.get_mut(id) {
                Arc::make_mut(node).phase = NodePhase::Down;
            }
        }
        for replica in seen.replicas.values_mut() {
            if silent.contains(&replica.node) && !replica.is_draining() {
                Arc::make_mut(replica).phase = Phase::Stopped;
            }
        }
        Arc::new(seen)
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
    fn seen(is_led: impl Fn(u64) -> bool, too_few: bool) -> Option<u64> {
        let mut watch = StandstillWatch::new(moment(0));
        (0..60_000)
            .step_by(250)
            .find(|ms| watch.look(is_led(*ms), too_few, moment(*ms)).is_some())
    }

    #[test]
    fn an_election_is_not_a_standstill_but_a_lost_majority_is() {
        assert_eq!(seen(|ms| ms != 5_000, true), None, "a single poll is not enough");
        assert_eq!(seen(|ms| ms < 5_000, true), Some(5_250));
        assert_eq!(
            seen(|ms| !(5_000..9_000).contains(&ms), false),
            None,
            "slow cards"
        );
        assert_eq!(seen(|ms| ms < 5_000, false), Some(14_750));
    }

    #[test]
    fn a_controller_that_was_paused_does_not_report_a_standstill() {
        let mut watch = StandstillWatch::new(moment(0));
        assert_eq!(watch.look(false, true, moment(60_000)), None);
        assert_eq!(watch.look(false, true, moment(60_250)), None);
        assert_eq!(watch.look(false, true, moment(60_500)), Some(moment(60_000)));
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
        let of = |members: &Membership, silent: &[u128]| {
            let (missed, too_few) = missed(members, |id| silent.iter().any(|number| pi(*number) == *id));
            (missed.len(), too_few)
        };
        let three = members(&[1, 2, 3], None);
        assert_eq!(of(&three, &[]), (0, false));
        assert_eq!(of(&three, &[2, 4]), (1, false), "the fourth has no vote");
        assert_eq!(of(&three, &[2, 3]), (2, true));
        assert_eq!(of(&members(&[1, 2], None), &[2]), (1, true));
        assert_eq!(
            of(&members(&[], None), &[1]),
            (0, false),
            "there are no voters yet"
        );
        assert_eq!(of(&members(&[1], Some(&[1, 2, 3])), &[2, 3]), (2, true));
    }

    #[test]
    fn the_message_lists_missing_nodes_and_suggests_recovery_after_a_minute() {
        let text = |too_few, missed: &[&str], seconds| {
            let missed = missed.iter().map(|name| (*name).to_owned()).collect();
            Standstill::new(too_few, missed, Duration::from_secs(seconds)).to_string()
        };
        assert_eq!(
            text(true, &["desk", "window"], 5),
            "Too many Pis are offline to make changes. Functions keep running. Plug one of the Pis back in. Missing: desk, window."
        );
        assert!(
            text(true, &[], 60)
                .ends_with("Plug one of the Pis back in. As a last resort, run `bramble recover`.")
        );
        assert!(text(false, &[], 5).contains("The bramble currently has no leader"));
    }

    #[test]
    fn silent_nodes_are_shown_as_down_and_no_leader_is_shown() {
        let world = bramble().nodes(3).deployed("env").scaled("env", 3).settled();
        let state = Arc::new(world.state);
        let silence = |id| Duration::from_millis(if id == pi(3) { 3_000 } else { 2_999 });
        let silent = unheard(&state, silence);
        assert_eq!(silent, [pi(3)].into());

        let mut memory = LeaderMemory::new(&state, moment(0));
        memory.standstill = true;
        let seen = state.as_seen(&silent, false);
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
        let summary = views::function_summaries(&state.as_seen(&all, false), &memory).remove(0);
        assert_eq!(
            summary.status,
            v1::FunctionPhase::Waiting,
            "no replica can start without a leader"
        );
        assert!(Arc::ptr_eq(&state, &state.as_seen(&BTreeSet::new(), true)));
    }
}
