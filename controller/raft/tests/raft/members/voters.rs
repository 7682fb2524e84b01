//! Tests membership changes.

use std::{collections::BTreeSet, time::Duration};

use api::NodeId;
use raft::{MembersError, Store};

use crate::{
    members::bramble::{Bramble, IDS},
    raft_support::tell,
};

#[tokio::test(start_paused = true)]
async fn founder_rejoins_without_taking_over_leadership() {
    let mut bramble = Bramble::founded_by(&IDS[..1]).await;
    let [founder, heir, other] = IDS;
    bramble.leader_seen_by(founder).await;
    bramble.at(founder).propose(tell(1)).await.unwrap();
    bramble.learn(founder, heir).await;
    bramble.learn(founder, other).await;
    bramble.at(founder).set_voters(IDS.into()).await.unwrap();
    bramble.at(founder).transfer_leadership(heir).await.unwrap();
    let mut leadership = bramble.at(heir).leadership();
    leadership.wait_for(|now| now.is_me).await.unwrap();
    bramble.at(heir).propose(tell(2)).await.unwrap();
    bramble.at(heir).set_voters([heir, other].into()).await.unwrap();
    bramble.stop(founder).await;
    bramble.begin_next_log(founder, Store::Whole);

    // The founder first receives old entries that list it as the only voter.
    bramble.start(founder).await;
    let before = *leadership.borrow();
    bramble.learn(heir, founder).await;
    bramble.at(founder).propose(tell(3)).await.unwrap();
    assert_eq!(bramble.applied(founder, 3).await.told.len(), 3);
    assert_eq!(
        *leadership.borrow(),
        before,
        "no other member has been the leader"
    );
}

#[tokio::test(start_paused = true)]
async fn cluster_grown_to_three_members_survives_losing_its_founder() {
    let bramble = Bramble::founded_by(&IDS[..1]).await;
    let first = bramble.leader_seen_by(IDS[0]).await;
    for number in 0..100 {
        bramble.at(first).propose(tell(number)).await.unwrap();
    }
    bramble.learn(first, IDS[1]).await;
    bramble.learn(first, IDS[2]).await;
    assert_eq!(
        bramble.at(first).members().learners,
        IDS[1..].iter().copied().collect()
    );
    bramble.at(first).set_voters(IDS.into()).await.unwrap();
    let members = bramble.at(first).members();
    assert_eq!((members.voters, members.learners), (IDS.into(), BTreeSet::new()));

    bramble.unplug(first);
    let leads = |id: &NodeId| bramble.at(*id).leadership().borrow().is_me;
    wait::until_async("another member to lead", async || IDS[1..].iter().any(leads)).await;
    bramble.at(IDS[1]).propose(tell(100)).await.unwrap();
    assert_eq!(bramble.applied(IDS[2], 101).await.told.len(), 101);
}

#[tokio::test(start_paused = true)]
async fn a_voter_change_interrupted_by_a_leader_restart_is_completed() {
    // Covers adding, replacing and removing voters. Each case lists the initial voters, and the final voters besides
    // the leader.
    for (first, then) in [(&IDS[..1], &IDS[..]), (&IDS[..2], &IDS[2..]), (&IDS[..], &[][..])] {
        let bramble = Bramble::founded_by(first).await;
        let leader = bramble.leader_seen_by(first[0]).await;
        bramble.at(leader).propose(tell(1)).await.unwrap();
        for new in then.iter().filter(|id| !first.contains(id)) {
            bramble.learn(leader, *new).await;
        }
        let voters: BTreeSet<_> = then.iter().copied().chain([leader]).collect();
        bramble.begin_to_change(leader, &voters).await;

        bramble.stop(leader).await;
        bramble.start(leader).await;

        assert_eq!(bramble.finish_voter_change().await.voters, voters);
        // A majority of the new voters can commit without any other member.
        let needed: Vec<_> = voters.iter().rev().take(voters.len() / 2 + 1).copied().collect();
        let others = IDS.into_iter().filter(|id| !needed.contains(id));
        others.for_each(|id| bramble.unplug(id));
        wait::until_async(&format!("{needed:?} to commit"), async || {
            bramble.at(needed[0]).propose(tell(2)).await
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn next_leader_completes_an_interrupted_voter_change() {
    let bramble = Bramble::of_three().await;
    let (leader, others) = bramble.leader_and_followers().await;
    bramble.at(leader).propose(tell(1)).await.unwrap();
    bramble.begin_to_change(leader, &others.into()).await;
    bramble.stop(leader).await;
    assert_eq!(bramble.finish_voter_change().await.voters, others.into());
}

#[tokio::test(start_paused = true)]
async fn a_removed_voter_no_longer_counts_towards_the_majority() {
    let bramble = Bramble::of_three().await;
    let (leader, [leaves, stays]) = bramble.leader_and_followers().await;
    bramble.stop(leaves).await;
    bramble
        .at(leader)
        .set_voters([leader, stays].into())
        .await
        .unwrap();
    let members = bramble.at(leader).members();
    assert_eq!(
        (members.voters, members.learners),
        ([leader, stays].into(), BTreeSet::new())
    );
    bramble.at(stays).propose(tell(1)).await.unwrap();

    // Two voters are left, so a commit needs both.
    bramble.unplug(stays);
    let alone = tokio::time::timeout(Duration::from_secs(2), bramble.at(leader).propose(tell(2))).await;
    assert!(!matches!(alone, Ok(Ok(_))), "{alone:?}");
}

#[tokio::test(start_paused = true)]
async fn a_departing_leader_transfers_leadership_before_it_leaves() {
    let bramble = Bramble::of_three().await;
    let (leader, [heir, other]) = bramble.leader_and_followers().await;
    bramble.at(leader).propose(tell(1)).await.unwrap();
    bramble.applied(heir, 1).await;
    bramble.at(leader).transfer_leadership(heir).await.unwrap();
    let mut leadership = bramble.at(heir).leadership();
    leadership.wait_for(|now| now.is_me).await.unwrap();
    bramble.at(heir).propose(tell(2)).await.unwrap();
    bramble.at(heir).set_voters([heir, other].into()).await.unwrap();
    bramble.stop(leader).await;
    bramble.at(other).propose(tell(3)).await.unwrap();
    assert_eq!(bramble.at(heir).members().voters, [heir, other].into());
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_changes_the_membership_and_invalid_changes_are_refused() {
    let bramble = Bramble::of_three().await;
    let (leader, [follower, _]) = bramble.leader_and_followers().await;
    bramble.at(leader).propose(tell(1)).await.unwrap();
    let refused = bramble.at(follower).set_voters(IDS.into()).await;
    assert!(matches!(refused, Err(MembersError::NotLeader)), "{refused:?}");
    let refused = bramble.at(leader).set_voters(BTreeSet::new()).await;
    assert!(
        matches!(refused, Err(MembersError::Refused { .. })),
        "{refused:?}"
    );
    let rejected_peer = NodeId::from_number(99);
    let refused = bramble
        .at(leader)
        .set_voters([leader, rejected_peer].into())
        .await;
    assert!(
        matches!(refused, Err(MembersError::Refused { .. })),
        "{refused:?}"
    );
}
