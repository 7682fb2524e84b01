//! Chooses the number of controllers, the nodes that run them, and the next membership change towards that goal. The
//! controller carries out the steps.
//!
//! A bramble has one voter with up to two nodes, three voters with three to eight nodes, and five with nine or more.
//! The number is odd because an even one tolerates no extra failure. If there is only one voter, a learner holds a copy
//! of the state. Briefly silent nodes still count, so a bramble that was switched off overnight returns with the same
//! controllers.
//!
//! Nodes may be unplugged half a minute apart, so after [`ABSENCE_TIMEOUT`] a missing controller is replaced or the
//! number of voters is reduced. A controller with a failed card is replaced as soon as another node is available.
//!
//! To avoid flapping, a working controller stays unless a user excludes it, and temporary conditions only affect the
//! choice of new controllers. The current number of controllers is kept if it is still suitable. A node becomes
//! eligible again within seconds of its first return, and must wait longer after each further absence
//! ([`EligibilityTimers`]).
//!
//! Each step is safe in isolation. A new controller catches up before it votes, a replacement is a single change of
//! voters, and a leader transfers leadership before it is removed. A learner that makes no progress is skipped for a
//! while, and an interrupted change of voters is finished before any other step.

mod choice;
#[cfg(test)]
mod plugs;
mod progress;
#[cfg(test)]
mod stability;
#[cfg(test)]
mod tests;
mod timers;

use std::{cmp::Reverse, collections::BTreeSet, time::Duration};

use api::{Memory, NodeId};
use serde::{Deserialize, Serialize};

pub use progress::{Position, Progress};
pub use timers::{EligibilityTimers, LEARNER_TIMEOUT};

use choice::{choose, make_odd, standby_learner, target_count};

/// How long a controller may be silent before it is replaced or the number of voters is reduced. This is long enough
/// for a node to report again after a ten-second network or process outage. It is also short enough for the change to
/// finish if another node is unplugged half a minute later.
pub const ABSENCE_TIMEOUT: Duration = Duration::from_secs(16);

/// If a voter has been silent for this long and its replacement is not ready, the number of voters is reduced
/// temporarily.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(22);

/// Uptime beyond this does not improve a node's rank.
const STABLE_UPTIME: Duration = Duration::from_secs(600);

/// A card counts as slow if its median time for small writes exceeds this. A slow card delays every state change.
pub const SLOW_CARD: Duration = Duration::from_millis(50);

/// A card is considered to stall if its 99th percentile for small writes exceeds this.
pub const STALLING_CARD: Duration = Duration::from_millis(200);

/// Cards that finish 99 of 100 small writes within this time rank equally.
const FAST_CARD: Duration = Duration::from_micros(12_500);

/// The write latency assumed for a card without measurements.
const AVERAGE_CARD: Duration = Duration::from_millis(50);

/// The preferred amount of memory for a controller.
const PREFERRED_MEMORY: Memory = Memory::from_mib(1500);

/// A user's preference for a node as a controller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControllerPreference {
    /// No preference.
    #[default]
    None,
    /// The node should be a controller.
    Pinned,
    /// The node should not be a controller.
    Excluded,
}

impl ControllerPreference {
    /// All preferences.
    const ALL: [Self; 3] = [Self::None, Self::Pinned, Self::Excluded];

    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Pinned => "pinned",
            Self::Excluded => "excluded",
        }
    }

    /// Parses the name used in the API.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|preference| preference.as_str() == name)
    }

    /// Whether there is no preference.
    pub fn is_none(&self) -> bool {
        *self == Self::None
    }
}

/// A node, as a candidate for controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerCandidate {
    /// The node's id.
    pub id: NodeId,
    /// The node's total memory.
    pub memory: Memory,
    /// Whether the node reports to the leader.
    pub up: bool,
    /// The machine's uptime.
    pub up_for: Duration,
    /// How long the node has been silent. Zero while it may still be starting.
    pub silent_for: Duration,
    /// Whether the node has a wired network connection, if known.
    pub wired: Option<bool>,
    /// Whether the node is, or recently was, undervolted or too hot.
    pub throttled: bool,
    /// The median time of a small synced write to the node's card, if measured.
    pub fsync_p50: Option<Duration>,
    /// The 99th percentile of the time for a small synced write.
    pub fsync_p99: Option<Duration>,
    /// Whether the node recently failed to make progress as a learner.
    pub set_aside: bool,
    /// Whether the node's presence is uncertain, because it has only just returned from an absence or has not reported
    /// to this leader yet.
    pub returned: bool,
    /// Whether the node's controller should be running but is not, for example because the card is full.
    pub is_failing: bool,
    /// The user's preference.
    pub preference: ControllerPreference,
}

impl ControllerCandidate {
    /// Whether the node can become a controller.
    pub(crate) fn is_eligible(&self) -> bool {
        self.up
            && self.preference != ControllerPreference::Excluded
            && !self.set_aside
            && !self.returned
            && !self.is_failing
    }

    fn is_gone(&self) -> bool {
        !self.up && self.silent_for >= ABSENCE_TIMEOUT
    }

    pub(crate) fn has_slow_card(&self) -> bool {
        self.fsync_p50.is_some_and(|fsync| fsync > SLOW_CARD)
            || self.fsync_p99.is_some_and(|fsync| fsync > STALLING_CARD)
    }

    /// Returns a coarse class for the card's write latency. Class 0 covers up to 12.5 ms, and each doubling of the
    /// latency adds one. Cards of the same model usually share a class. An unmeasured card is treated as average.
    fn card_class(&self) -> u32 {
        let fsync = self.fsync_p99.or(self.fsync_p50).unwrap_or(AVERAGE_CARD);
        let times = fsync.as_micros().div_ceil(FAST_CARD.as_micros());
        u128::BITS - times.saturating_sub(1).leading_zeros()
    }

    /// Returns a sort key. Lower is better.
    fn rank(&self) -> impl Ord + use<> {
        (
            self.preference != ControllerPreference::Pinned,
            self.throttled,
            self.wired == Some(false),
            self.has_slow_card(),
            self.card_class(),
            self.memory < PREFERRED_MEMORY,
            Reverse(self.up_for.min(STABLE_UPTIME).as_secs() / 60),
            Reverse(self.memory),
            self.id,
        )
    }
}

/// Raft's membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The voters. A majority of them must store each command.
    pub voters: BTreeSet<NodeId>,
    /// The previous voters during a membership change (Raft's joint configuration). A majority of them must also store
    /// each command.
    pub voters_before: Option<BTreeSet<NodeId>>,
    /// The learners, which receive the log but have no vote.
    pub learners: BTreeSet<NodeId>,
    /// Members that have (nearly) the whole log.
    pub caught_up: BTreeSet<NodeId>,
    /// The leader.
    pub leader: NodeId,
}

impl Membership {
    /// Whether this node is a voter or a learner.
    pub fn has(&self, id: &NodeId) -> bool {
        let before = self.voters_before.as_ref();
        self.voters.contains(id)
            || self.learners.contains(id)
            || before.is_some_and(|voters| voters.contains(id))
    }

    /// Whether `nodes` can elect a leader, which means that every quorum includes one of them.
    pub fn is_majority(&self, nodes: &BTreeSet<NodeId>) -> bool {
        let is_majority_of =
            |voters: &BTreeSet<NodeId>| nodes.intersection(voters).count() * 2 > voters.len();
        is_majority_of(&self.voters) && self.voters_before.as_ref().is_none_or(is_majority_of)
    }
}

/// One membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipStep {
    /// Start a controller on this node, as a learner.
    AddLearner(NodeId),
    /// Make these nodes the voters. They are all members already.
    SetVoters(BTreeSet<NodeId>),
    /// Stop the controller of this node, which has no vote.
    Remove(NodeId),
    /// Transfer leadership to this voter.
    TransferLeadership(NodeId),
    /// Nothing to do, or nothing possible yet.
    Nothing,
}

/// Returns the default number of controllers for this many nodes.
pub const fn controller_count_for(nodes: usize) -> usize {
    match nodes {
        0..=2 => 1,
        3..=8 => 3,
        _ => 5,
    }
}

/// Returns the next step towards the `wanted` number of controllers, or the default number if that is `None`.
pub fn step(
    candidates: &[ControllerCandidate],
    membership: &Membership,
    wanted: Option<u8>,
) -> MembershipStep {
    let find = |id: &NodeId| candidates.iter().find(|candidate| candidate.id == *id);
    let is_up = |id: &&NodeId| find(id).is_some_and(|candidate| candidate.up);
    if membership.voters_before.is_some() {
        // Finish the interrupted change of voters first. Until then, each command needs a majority of both the old and
        // the new voters.
        let voters = &membership.voters;
        return match voters.iter().find(is_up) {
            Some(successor) if !voters.contains(&membership.leader) => {
                MembershipStep::TransferLeadership(*successor)
            }
            _ => MembershipStep::SetVoters(voters.clone()),
        };
    }
    let wanted = wanted
        .map_or_else(|| target_count(candidates, membership), usize::from)
        .max(1);
    let target = choose(candidates, membership, wanted);
    let copy = standby_learner(candidates, membership, &target);

    // Remove learners that are not to become voters.
    let mut learners = membership.learners.iter();
    if let Some(id) = learners.find(|id| !target.contains(id) && copy != Some(**id)) {
        return MembershipStep::Remove(*id);
    }
    let missing = target
        .iter()
        .chain(&copy)
        .find(|id| !membership.voters.contains(id) && !membership.learners.contains(id));
    if let Some(id) = missing {
        return MembershipStep::AddLearner(*id);
    }
    if target == membership.voters {
        return MembershipStep::Nothing;
    }
    // Wait until all new voters have caught up and then add them in one step, so that the number of voters is never
    // even.
    if !target
        .iter()
        .all(|id| membership.voters.contains(id) || membership.caught_up.contains(id))
    {
        return until_caught_up(candidates, membership, &target);
    }
    let mut next = target.clone();
    if !target.contains(&membership.leader) {
        let successor = membership.voters.intersection(&target).find(is_up);
        if let Some(successor) = successor {
            return MembershipStep::TransferLeadership(*successor);
        }
        // If none of the current voters stays, keep the leader for one more step.
        next.insert(membership.leader);
    }
    // The change needs a majority of both the old and the new voters.
    let has_majority = |ids: &BTreeSet<NodeId>| ids.iter().filter(is_up).count() * 2 > ids.len();
    if next != membership.voters && has_majority(&next) && has_majority(&membership.voters) {
        MembershipStep::SetVoters(next)
    } else {
        MembershipStep::Nothing
    }
}

/// Returns the step to take while a new voter catches up, which is usually none. If a voter has long been silent and
/// losing another would break quorum, the voter set is reduced to nodes that are up.
fn until_caught_up(
    candidates: &[ControllerCandidate],
    membership: &Membership,
    target: &BTreeSet<NodeId>,
) -> MembershipStep {
    let voters = &membership.voters;
    let voting = || {
        candidates
            .iter()
            .filter(|candidate| voters.contains(&candidate.id))
    };
    let is_overdue = voting().any(|voter| !voter.up && voter.silent_for >= SHRINK_TIMEOUT);
    let up: BTreeSet<NodeId> = voting().filter(|voter| voter.up).map(|voter| voter.id).collect();
    let is_majority = |count: usize| count * 2 > voters.len();
    let mut rest: BTreeSet<NodeId> = up.intersection(target).copied().collect();
    if !is_overdue
        || !is_majority(up.len())
        || is_majority(up.len() - 1)
        || !rest.contains(&membership.leader)
    {
        return MembershipStep::Nothing;
    }
    make_odd(&mut rest, candidates, membership);
    MembershipStep::SetVoters(rest)
}
