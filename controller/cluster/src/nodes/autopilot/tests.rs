use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

pub(super) fn id(number: u8) -> NodeId {
    NodeId::from_number(u128::from(number))
}

pub(super) fn ids(numbers: &[u8]) -> BTreeSet<NodeId> {
    numbers.iter().map(|number| id(*number)).collect()
}

pub(super) fn node(number: u8) -> ControllerCandidate {
    ControllerCandidate {
        id: id(number),
        memory: Memory::from_mib(1024),
        up: true,
        up_for: STABLE_UPTIME,
        silent_for: Duration::ZERO,
        wired: None,
        throttled: false,
        fsync_p50: None,
        fsync_p99: None,
        set_aside: false,
        returned: false,
        is_failing: false,
        preference: ControllerPreference::None,
    }
}

pub(super) fn nodes(count: u8) -> Vec<ControllerCandidate> {
    (1..=count).map(node).collect()
}

pub(super) fn alone() -> Membership {
    Membership {
        voters: ids(&[1]),
        voters_before: None,
        learners: BTreeSet::new(),
        caught_up: ids(&[1]),
        leader: id(1),
    }
}

pub(super) fn three() -> Membership {
    Membership {
        voters: ids(&[1, 2, 3]),
        caught_up: ids(&[1, 2, 3]),
        ..alone()
    }
}

/// Performs a step as Raft would, except that learners catch up immediately.
pub(super) fn carry_out(membership: &mut Membership, step: &MembershipStep) {
    match step {
        MembershipStep::AddLearner(id) => {
            assert!(!membership.voters.contains(id));
            membership.learners.insert(*id);
            membership.caught_up.insert(*id);
        }
        MembershipStep::SetVoters(voters) => {
            for id in voters {
                assert!(
                    membership.voters.contains(id) || membership.learners.remove(id),
                    "a new voter must have been a learner"
                );
            }
            membership.voters.clone_from(voters);
            membership.voters_before = None;
            assert!(
                voters.contains(&membership.leader),
                "a leader must hand over before it is removed"
            );
        }
        MembershipStep::Remove(id) => assert!(membership.learners.remove(id)),
        MembershipStep::TransferLeadership(id) => {
            assert!(membership.voters.contains(id));
            membership.leader = *id;
        }
        MembershipStep::Nothing => {}
    }
}

/// Like [`carry_out`], but interrupts a change of voters halfway.
fn carry_out_partly(membership: &mut Membership, step: &MembershipStep) {
    let before = membership.voters.clone();
    carry_out(membership, step);
    if matches!(step, MembershipStep::SetVoters(_)) {
        membership.voters_before = Some(before);
    }
}

pub(super) fn settle(candidates: &[ControllerCandidate], membership: &mut Membership, wanted: Option<u8>) {
    for _ in 0..40 {
        let next = step(candidates, membership, wanted);
        if next == MembershipStep::Nothing {
            return;
        }
        carry_out(membership, &next);
    }
    panic!("the membership never settles: {membership:?}");
}

#[test]
fn controller_count_grows_with_the_node_count() {
    let mut membership = alone();
    for (count, controllers) in [(1, 1), (2, 1), (3, 3), (4, 3), (8, 3), (9, 5), (96, 5)] {
        settle(&nodes(count), &mut membership, None);
        assert_eq!(membership.voters.len(), controllers, "{count} nodes");
        assert_eq!(membership.leader, id(1), "the leader stays the same");
    }
}

#[test]
fn a_user_can_set_the_number_of_controllers() {
    let mut membership = alone();
    settle(&nodes(4), &mut membership, Some(1));
    assert_eq!(membership.voters, ids(&[1]));
    settle(&nodes(6), &mut membership, Some(5));
    assert_eq!(membership.voters.len(), 5);
    settle(&nodes(4), &mut membership, Some(5));
    assert_eq!(
        membership.voters.len(),
        3,
        "the largest odd number that the nodes allow"
    );
    settle(&nodes(4), &mut membership, Some(1));
    assert_eq!(membership.voters, ids(&[1]));
}

#[test]
fn best_ranked_nodes_become_voters() {
    let mut candidates = nodes(8);
    candidates[1].throttled = true;
    candidates[2].wired = Some(false);
    candidates[3].fsync_p99 = Some(Duration::from_secs(1));
    candidates[4].up = false;
    candidates[5].memory = Memory::from_mib(4096);
    candidates[6].fsync_p50 = Some(Duration::from_millis(100));
    let mut membership = alone();
    settle(&candidates, &mut membership, None);
    assert_eq!(membership.voters, ids(&[1, 6, 8]));
}

/// Returns the voters that are chosen when nodes 2 to 5 have these card write latencies, in milliseconds. Node 1 is the
/// founder.
fn chosen_by_cards(p99_ms: [Option<u64>; 4]) -> BTreeSet<NodeId> {
    let mut candidates = nodes(5);
    for (candidate, p99_ms) in candidates[1..].iter_mut().zip(p99_ms) {
        candidate.fsync_p99 = p99_ms.map(Duration::from_millis);
    }
    let mut membership = alone();
    settle(&candidates, &mut membership, None);
    membership.voters
}

#[test]
fn nodes_with_much_faster_cards_are_preferred_as_voters() {
    assert_eq!(
        chosen_by_cards([Some(120), Some(30), Some(5), Some(9)]),
        ids(&[1, 4, 5])
    );
    assert_eq!(
        chosen_by_cards([Some(150), Some(60), Some(40), Some(110)]),
        ids(&[1, 3, 4])
    );
    for noise in [
        [Some(11), Some(12), Some(5), Some(9)],
        [Some(9), Some(5), Some(12), Some(7)],
    ] {
        assert_eq!(chosen_by_cards(noise), ids(&[1, 2, 3]), "all cards are fast");
    }
    assert_eq!(
        chosen_by_cards([Some(190), None, Some(60), Some(10)]),
        ids(&[1, 3, 5]),
        "an unmeasured card is treated as average"
    );
}

#[test]
fn a_working_controller_is_not_replaced_by_a_better_node() {
    let mut candidates = nodes(5);
    candidates[4].memory = Memory::from_mib(8192);
    assert_eq!(step(&candidates, &three(), None), MembershipStep::Nothing);
    candidates[1].throttled = true;
    assert_eq!(step(&candidates, &three(), None), MembershipStep::Nothing);
}

#[test]
fn a_controller_is_replaced_after_a_long_absence_but_not_a_brief_one() {
    let mut candidates = nodes(5);
    candidates[1].up = false;
    candidates[1].silent_for = ABSENCE_TIMEOUT / 2;
    assert_eq!(step(&candidates, &three(), None), MembershipStep::Nothing);
    candidates[1].silent_for = ABSENCE_TIMEOUT;
    let mut membership = three();
    settle(&candidates, &mut membership, None);
    assert_eq!(membership.voters.len(), 3);
    assert!(!membership.voters.contains(&id(2)));
}

#[test]
fn a_failing_controller_is_replaced_if_another_node_is_available() {
    let mut candidates = nodes(4);
    candidates[1].is_failing = true;
    let mut membership = three();
    settle(&candidates[..3], &mut membership, None);
    assert_eq!(membership.voters, ids(&[1, 2, 3]));
    settle(&candidates, &mut membership, None);
    assert_eq!(membership.voters, ids(&[1, 3, 4]));
}

#[test]
fn voter_count_drops_if_a_lost_controller_has_no_replacement() {
    let mut candidates = nodes(3);
    candidates[2].up = false;
    candidates[2].silent_for = ABSENCE_TIMEOUT;
    let mut membership = three();
    settle(&candidates, &mut membership, None);
    assert_eq!(membership.voters, ids(&[1]), "two nodes have one voter");
}

#[test]
fn sole_voter_gets_a_standby_learner() {
    let mut membership = alone();
    let mut candidates = nodes(2);
    settle(&candidates, &mut membership, None);
    assert_eq!(
        (&membership.voters, &membership.learners),
        (&ids(&[1]), &ids(&[2]))
    );
    (candidates[1].up, candidates[1].silent_for) = (false, ABSENCE_TIMEOUT * 10);
    assert_eq!(
        step(&candidates, &membership, None),
        MembershipStep::Nothing,
        "it resumes when it is back"
    );
    candidates[1] = node(2);

    // Add more nodes, but request a single voter.
    candidates.extend([node(3), node(4)]);
    settle(&candidates, &mut membership, Some(1));
    assert_eq!(membership.learners, ids(&[2]), "one copy is enough");
    (candidates[1].up, candidates[1].silent_for) = (false, ABSENCE_TIMEOUT);
    settle(&candidates, &mut membership, Some(1));
    assert_eq!(membership.learners, ids(&[3]));
    candidates[2].preference = ControllerPreference::Excluded;
    settle(&candidates, &mut membership, Some(1));
    assert_eq!(membership.learners, ids(&[4]));
    settle(&candidates, &mut membership, None);
    assert_eq!((membership.voters, membership.learners), (ids(&[1]), ids(&[4])));
}

#[test]
fn voter_count_drops_while_a_replacement_is_slow_to_catch_up() {
    let mut candidates = nodes(4);
    (candidates[2].up, candidates[2].silent_for) = (false, ABSENCE_TIMEOUT);
    let mut membership = three();
    let next = step(&candidates, &membership, None);
    assert_eq!(next, MembershipStep::AddLearner(id(4)));
    carry_out(&mut membership, &next);
    membership.caught_up.remove(&id(4));
    assert_eq!(step(&candidates, &membership, None), MembershipStep::Nothing);
    candidates[2].silent_for = SHRINK_TIMEOUT;
    let next = step(&candidates, &membership, None);
    assert_eq!(next, MembershipStep::SetVoters(ids(&[1])));
    carry_out(&mut membership, &next);
    let next = step(&candidates, &membership, None);
    assert_eq!(
        next,
        MembershipStep::AddLearner(id(2)),
        "it continues as a learner"
    );
    carry_out(&mut membership, &next);
    assert_eq!(step(&candidates, &membership, None), MembershipStep::Nothing);
    membership.caught_up.insert(id(4));
    settle(&candidates, &mut membership, None);
    assert_eq!(membership.voters, ids(&[1, 2, 4]));

    // Five voters can tolerate a second failure, so their number is not reduced.
    let mut candidates = nodes(10);
    (candidates[4].up, candidates[4].silent_for) = (false, SHRINK_TIMEOUT);
    let five = Membership {
        voters: ids(&[1, 2, 3, 4, 5]),
        learners: ids(&[6]),
        ..alone()
    };
    assert_eq!(step(&candidates, &five, None), MembershipStep::Nothing);
    (candidates[3].up, candidates[3].silent_for) = (false, ABSENCE_TIMEOUT / 2);
    assert_eq!(
        step(&candidates, &five, None),
        MembershipStep::SetVoters(ids(&[1, 2, 3]))
    );
}

#[test]
fn user_can_choose_which_nodes_are_controllers() {
    let mut candidates = nodes(6);
    candidates[5].preference = ControllerPreference::Pinned;
    candidates[0].preference = ControllerPreference::Excluded;
    let mut membership = three();
    settle(&candidates, &mut membership, None);
    assert!(membership.voters.contains(&id(6)) && !membership.voters.contains(&id(1)));
    assert_eq!(membership.voters.len(), 3);
    let mut membership = alone();
    settle(&candidates, &mut membership, None);
    assert!(!membership.voters.contains(&id(1)), "a sole voter hands over too");
}

#[test]
fn nodes_are_a_majority_only_if_they_overlap_every_quorum() {
    let mut membership = Membership {
        learners: ids(&[4]),
        ..three()
    };
    assert!(!membership.is_majority(&ids(&[1, 4])));
    assert!(membership.is_majority(&ids(&[1, 3])));
    membership.voters_before = Some(ids(&[1]));
    assert!(!membership.is_majority(&ids(&[2, 3])));
    membership.voters = BTreeSet::new();
    assert!(
        !membership.is_majority(&ids(&[1])),
        "the membership is not known yet"
    );
}

#[test]
fn voters_change_only_after_the_new_ones_have_caught_up() {
    let mut membership = alone();
    let candidates = nodes(3);
    for _ in 0..2 {
        let next = step(&candidates, &membership, None);
        carry_out(&mut membership, &next);
    }
    membership.caught_up.remove(&id(3));
    assert_eq!(step(&candidates, &membership, None), MembershipStep::Nothing);
    membership.caught_up.insert(id(3));
    assert_eq!(
        step(&candidates, &membership, None),
        MembershipStep::SetVoters(ids(&[1, 2, 3]))
    );
}

#[test]
fn the_next_leader_finishes_an_interrupted_change_of_voters() {
    for (before, voters, leader) in [
        (&[1][..], &[1, 2, 3][..], 1),
        (&[1, 2, 3], &[1], 1),
        (&[1, 2, 3], &[1, 2, 4], 2),
        (&[1, 2, 3], &[1, 2, 4], 3),
    ] {
        let mut membership = Membership {
            voters: ids(voters),
            voters_before: Some(ids(before)),
            learners: BTreeSet::new(),
            caught_up: BTreeSet::new(),
            leader: id(leader),
        };
        let wanted = u8::try_from(voters.len()).unwrap();
        settle(&nodes(4), &mut membership, Some(wanted));
        assert_eq!((membership.voters, membership.voters_before), (ids(voters), None));
    }
}

proptest! {
    /// Whatever happens to the nodes, every step preserves a majority, and the steps terminate.
    #[test]
    fn membership_keeps_quorum_and_settles_on_an_odd_voter_count(
        changes in prop::collection::vec((1_u8..12, 0_u8..6, any::<bool>()), 1..60),
    ) {
        let mut all: BTreeMap<u8, ControllerCandidate> = (1..=4).map(|number| (number, node(number))).collect();
        let mut membership = alone();
        for (number, change, mut cut) in changes {
            let leads = id(number) == membership.leader;
            let known = all.entry(number).or_insert_with(|| node(number));
            match change {
                0 => *known = node(number),
                1 if !leads => (known.up, known.silent_for) = (false, ABSENCE_TIMEOUT / 2),
                2 if !leads && !known.up => known.silent_for = ABSENCE_TIMEOUT,
                3 => known.preference = ControllerPreference::Excluded,
                4 => known.preference = ControllerPreference::Pinned,
                5 => known.throttled = !known.throttled,
                _ => {}
            }
            let candidates: Vec<_> = all.values().cloned().collect();
            let up = |id: &NodeId| candidates.iter().any(|candidate| candidate.id == *id && candidate.up);
            let has_majority = |voters: &BTreeSet<NodeId>| voters.iter().filter(|id| up(id)).count() * 2 > voters.len();
            if !has_majority(&membership.voters) {
                // Without a majority there is no leader, so the autopilot does not run.
                *all.get_mut(&number).unwrap() = node(number);
                continue;
            }
            for round in 0..40 {
                prop_assert!(round < 39, "the membership never settles");
                let next = step(&candidates, &membership, None);
                if next == MembershipStep::Nothing {
                    break;
                }
                if std::mem::take(&mut cut) { carry_out_partly(&mut membership, &next);
                    } else { carry_out(&mut membership, &next);
                }
                prop_assert!(has_majority(&membership.voters), "{next:?} loses the majority");
            }
            let gone = |candidate: &ControllerCandidate| candidate.is_gone();
            if candidates.iter().all(|candidate| candidate.up || gone(candidate)) && candidates.iter().any(|candidate| candidate.is_eligible()) {
                prop_assert_eq!(membership.voters.len() % 2, 1, "{:?}", membership);
            }
        }
    }
}
