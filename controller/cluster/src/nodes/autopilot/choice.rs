//! Chooses the nodes that should be controllers.

use std::collections::BTreeSet;

use api::NodeId;

use super::{ControllerCandidate, ControllerPreference, Membership, controller_count_for};

/// Returns the right number of controllers for the current nodes. The number is computed both with and without the
/// nodes that are briefly silent or have only just returned. The current number is kept if it lies within that range.
pub(super) fn target_count(candidates: &[ControllerCandidate], membership: &Membership) -> usize {
    let settled = candidates
        .iter()
        .filter(|candidate| candidate.up && !candidate.returned)
        .count();
    let present = candidates.iter().filter(|candidate| !candidate.is_gone()).count();
    // An even number of voters is only temporary, so round it down to an odd number.
    let current = membership.voters.len().saturating_sub(1) | 1;
    current.clamp(controller_count_for(settled), controller_count_for(present))
}

/// Chooses the voters. Working voters are kept, and the best of the other nodes fill any vacancies.
pub(super) fn choose(
    candidates: &[ControllerCandidate],
    membership: &Membership,
    wanted: usize,
) -> BTreeSet<NodeId> {
    let works = |candidate: &&ControllerCandidate| {
        let failed_to_catch_up = candidate.set_aside && !membership.voters.contains(&candidate.id);
        !candidate.is_gone() && candidate.preference != ControllerPreference::Excluded && !failed_to_catch_up
    };
    let mut staying: Vec<&ControllerCandidate> = candidates
        .iter()
        .filter(|candidate| membership.has(&candidate.id))
        .filter(works)
        .collect();
    // Sort order: pinned nodes, then the leader, then voters, then nodes that are up.
    staying.sort_by_key(|candidate| {
        (
            candidate.preference != ControllerPreference::Pinned,
            candidate.id != membership.leader,
            !membership.voters.contains(&candidate.id),
            !candidate.up,
            candidate.rank(),
        )
    });
    let mut others: Vec<&ControllerCandidate> = candidates
        .iter()
        .filter(|candidate| !membership.has(&candidate.id) && candidate.is_eligible())
        .collect();
    others.sort_by_key(|candidate| candidate.rank());
    let (pinned, others): (Vec<_>, Vec<_>) = others
        .into_iter()
        .partition(|candidate| candidate.preference == ControllerPreference::Pinned);
    let split = staying
        .iter()
        .take_while(|candidate| candidate.preference == ControllerPreference::Pinned)
        .count();
    let (first, rest) = staying.split_at(split);
    let in_order = first
        .iter()
        .copied()
        .chain(pinned)
        .chain(rest.iter().copied())
        .chain(others);
    // A failing controller is replaced if there is a node to take its place.
    let (failing, in_order): (Vec<_>, Vec<_>) = in_order.partition(|candidate| candidate.is_failing);
    let in_order = in_order.into_iter().chain(failing);
    let mut target: BTreeSet<NodeId> = in_order.map(|candidate| candidate.id).take(wanted).collect();
    make_odd(&mut target, candidates, membership);
    if target.is_empty() {
        target.clone_from(&membership.voters);
    }
    target
}

/// Drops one voter if the number of voters is even, because that extra voter adds no fault tolerance.
pub(super) fn make_odd(
    target: &mut BTreeSet<NodeId>,
    candidates: &[ControllerCandidate],
    membership: &Membership,
) {
    if target.len().is_multiple_of(2)
        && let Some(last) = rank_last(candidates, target, membership)
    {
        target.remove(&last);
    }
}

/// Chooses the node to drop when the number of voters would be even. The leader is never chosen. The criteria are, in
/// order: not pinned, not a voter yet, not a learner, down, and worst rank.
fn rank_last(
    candidates: &[ControllerCandidate],
    target: &BTreeSet<NodeId>,
    membership: &Membership,
) -> Option<NodeId> {
    let mut chosen: Vec<&ControllerCandidate> = candidates
        .iter()
        .filter(|candidate| target.contains(&candidate.id) && candidate.id != membership.leader)
        .collect();
    chosen.sort_by_key(|candidate| {
        (
            candidate.preference != ControllerPreference::Pinned,
            !membership.voters.contains(&candidate.id),
            !membership.learners.contains(&candidate.id),
            !candidate.up,
            candidate.rank(),
        )
    });
    chosen.last().map(|candidate| candidate.id)
}

/// Chooses the learner that holds a copy of the state when there is only one voter, so that the bramble can be
/// recovered if the voter's card fails. An absent learner keeps the role unless another node can take it.
pub(super) fn standby_learner(
    candidates: &[ControllerCandidate],
    membership: &Membership,
    target: &BTreeSet<NodeId>,
) -> Option<NodeId> {
    let is_suitable = |candidate: &&ControllerCandidate| {
        let stays = membership.has(&candidate.id)
            && candidate.preference != ControllerPreference::Excluded
            && !candidate.set_aside;
        !target.contains(&candidate.id) && (stays || candidate.is_eligible())
    };
    let keeper = candidates.iter().filter(is_suitable).min_by_key(|candidate| {
        (
            candidate.is_gone(),
            candidate.is_failing,
            !membership.has(&candidate.id),
            candidate.rank(),
        )
    });
    keeper.filter(|_| target.len() == 1).map(|keeper| keeper.id)
}
