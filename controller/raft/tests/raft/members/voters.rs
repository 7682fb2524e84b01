//! Tests membership changes.

use std::{collections::BTreeSet, time::Duration};

use api::NodeId;
use raft::{MembersError, StoreCondition};

use crate::{
    members::bramble::{Bramble, IDS},
    raft_support::increment,
};

#[tokio::test(start_paused = true)]
async fn founding_member_rejoins_without_taking_over_leadership() {
    let mut bramble = Bramble::with_members(&IDS[..1]).await;
    let [founder, successor, other] = IDS;
    bramble.leader_seen_by(founder).await;
    bramble.member(founder).propose(increment(1)).await.unwrap();
    bramble.add_learner(founder, successor).await;
    bramble.add_learner(founder, other).await;
    bramble.member(founder).set_voters(IDS.into()).await.unwrap();
    bramble
        .member(founder)
        .transfer_leadership(successor)
        .await
        .unwrap();
    let mut leadership = bramble.member(successor).leadership();
    leadership.wait_for(|now| now.is_me).await.unwrap();
    bramble.member(successor).propose(increment(2)).await.unwrap();
    bramble
        .member(successor)
        .set_voters([successor, other].into())
        .await
        .unwrap();
    bramble.stop(founder).await;
    bramble.replace_log(founder, StoreCondition::Intact);

    // While catching up, the founding member first receives old entries that list it as the only voter.
    bramble.start(founder).await;
    let before = *leadership.borrow();
    bramble.add_learner(successor, founder).await;
    bramble.member(founder).propose(increment(3)).await.unwrap();
    assert_eq!(bramble.applied(founder, 3).await.told.len(), 3);
    assert_eq!(
        *leadership.borrow(),
        before,
        "no other member has been the leader"
    );
}

#[tokio::test(start_paused = true)]
async fn cluster_survives_losing_its_first_member_after_growing_to_three() {
    let bramble = Bramble::with_members(&IDS[..1]).await;
    let first = bramble.leader_seen_by(IDS[0]).await;
    for number in 0..100 {
        bramble.member(first).propose(increment(number)).await.unwrap();
    }
    bramble.add_learner(first, IDS[1]).await;
    bramble.add_learner(first, IDS[2]).await;
    assert_eq!(
        bramble.member(first).members().learners,
        IDS[1..].iter().copied().collect()
    );
    bramble.member(first).set_voters(IDS.into()).await.unwrap();
    let members = bramble.member(first).members();
    assert_eq!((members.voters, members.learners), (IDS.into(), BTreeSet::new()));

    bramble.unplug(first);
    let is_leader = |id: &NodeId| bramble.member(*id).leadership().borrow().is_me;
    wait::until_async("another member to lead", async || IDS[1..].iter().any(is_leader)).await;
    bramble.member(IDS[1]).propose(increment(100)).await.unwrap();
    assert_eq!(bramble.applied(IDS[2], 101).await.told.len(), 101);
}

#[tokio::test(start_paused = true)]
async fn interrupted_voter_change_completes_after_the_leader_restarts() {
    // Covers adding, replacing and removing voters. Each case lists the initial voters, and the final voters besides
    // the leader.
    for (initial, target) in [(&IDS[..1], &IDS[..]), (&IDS[..2], &IDS[2..]), (&IDS[..], &[][..])] {
        let bramble = Bramble::with_members(initial).await;
        let leader = bramble.leader_seen_by(initial[0]).await;
        bramble.member(leader).propose(increment(1)).await.unwrap();
        for new in target.iter().filter(|id| !initial.contains(id)) {
            bramble.add_learner(leader, *new).await;
        }
        let voters: BTreeSet<_> = target.iter().copied().chain([leader]).collect();
        bramble.start_voter_change(leader, &voters).await;

        bramble.stop(leader).await;
        bramble.start(leader).await;

        assert_eq!(bramble.finish_voter_change().await.voters, voters);
        // A majority of the new voters can commit without any other member.
        let needed: Vec<_> = voters.iter().rev().take(voters.len() / 2 + 1).copied().collect();
        let others = IDS.into_iter().filter(|id| !needed.contains(id));
        others.for_each(|id| bramble.unplug(id));
        wait::until_async(&format!("{needed:?} to commit"), async || {
            bramble.member(needed[0]).propose(increment(2)).await
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn next_leader_completes_an_interrupted_voter_change() {
    // Removing one of three voters takes one entry, and removing two takes two.
    for remaining in [2, 1] {
        let bramble = Bramble::of_three().await;
        let (leader, others) = bramble.leader_and_followers().await;
        let voters = others.into_iter().take(remaining).collect();
        bramble.member(leader).propose(increment(1)).await.unwrap();
        bramble.start_voter_change(leader, &voters).await;
        assert_eq!(
            bramble.member(leader).members().voters_before.is_some(),
            remaining == 1
        );
        bramble.stop(leader).await;
        assert_eq!(bramble.finish_voter_change().await.voters, voters);
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_voter_no_longer_counts_towards_the_majority() {
    let bramble = Bramble::of_three().await;
    let (leader, [removed, remaining]) = bramble.leader_and_followers().await;
    bramble.stop(removed).await;
    bramble
        .member(leader)
        .set_voters([leader, remaining].into())
        .await
        .unwrap();
    let members = bramble.member(leader).members();
    assert_eq!(
        (members.voters, members.learners),
        ([leader, remaining].into(), BTreeSet::new())
    );
    bramble.member(remaining).propose(increment(1)).await.unwrap();

    // Two voters are left, so a commit needs both.
    bramble.unplug(remaining);
    let alone = tokio::time::timeout(
        Duration::from_secs(2),
        bramble.member(leader).propose(increment(2)),
    )
    .await;
    assert!(!matches!(alone, Ok(Ok(_))), "{alone:?}");
}

#[tokio::test(start_paused = true)]
async fn leader_can_be_removed_after_transferring_leadership() {
    let bramble = Bramble::of_three().await;
    let (leader, [successor, other]) = bramble.leader_and_followers().await;
    bramble.member(leader).propose(increment(1)).await.unwrap();
    bramble.applied(successor, 1).await;
    bramble
        .member(leader)
        .transfer_leadership(successor)
        .await
        .unwrap();
    let mut leadership = bramble.member(successor).leadership();
    leadership.wait_for(|now| now.is_me).await.unwrap();
    bramble.member(successor).propose(increment(2)).await.unwrap();
    bramble
        .member(successor)
        .set_voters([successor, other].into())
        .await
        .unwrap();
    bramble.stop(leader).await;
    bramble.member(other).propose(increment(3)).await.unwrap();
    assert_eq!(
        bramble.member(successor).members().voters,
        [successor, other].into()
    );
}

#[tokio::test(start_paused = true)]
async fn membership_change_is_rejected_if_invalid_or_made_by_a_follower() {
    let bramble = Bramble::of_three().await;
    let (leader, [follower, _]) = bramble.leader_and_followers().await;
    bramble.member(leader).propose(increment(1)).await.unwrap();
    let result = bramble.member(follower).set_voters(IDS.into()).await;
    assert!(matches!(result, Err(MembersError::NotLeader)), "{result:?}");
    let result = bramble.member(leader).set_voters(BTreeSet::new()).await;
    assert!(matches!(result, Err(MembersError::Refused { .. })), "{result:?}");
    let non_member = NodeId::from_number(99);
    let result = bramble
        .member(leader)
        .set_voters([leader, non_member].into())
        .await;
    assert!(matches!(result, Err(MembersError::Refused { .. })), "{result:?}");
}
