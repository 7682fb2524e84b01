//! Tests recovering a bramble from one controller's store, and what happens when the lost controllers return.

use std::time::Duration;

use raft::{StoreCondition, Survey};

use crate::{
    members::bramble::{Bramble, IDS},
    raft_support::increment,
};

#[tokio::test(start_paused = true)]
async fn recovered_member_is_unaffected_when_the_lost_members_return() {
    let mut bramble = Bramble::of_three().await;
    let (leader, [survivor, other]) = bramble.leader_and_followers().await;
    for number in 0..20 {
        bramble.member(leader).propose(increment(number)).await.unwrap();
    }
    bramble.applied(survivor, 20).await;
    for id in IDS {
        bramble.stop(id).await;
    }
    bramble.recover(survivor, 2);
    bramble.start(survivor).await;
    assert_eq!(bramble.leader_seen_by(survivor).await, survivor);
    bramble.member(survivor).propose(increment(20)).await.unwrap();
    let leadership = *bramble.member(survivor).leadership().borrow();

    // The two lost members return and elect their own leader, because they do not know about the recovery.
    bramble.start(leader).await;
    bramble.start(other).await;
    let stale_leader = bramble.leader_seen_by(other).await;
    assert_ne!(stale_leader, survivor);
    bramble.member(stale_leader).propose(increment(99)).await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(*bramble.member(survivor).leadership().borrow(), leadership);
    let state = bramble.applied(survivor, 21).await;
    assert!(
        state.told.contains_key(&20) && !state.told.contains_key(&99),
        "{state:?}"
    );

    // When a lost member is added again, it detects that its log is obsolete. It can rejoin with a new log.
    bramble.member(survivor).add_learner(other).await.unwrap();
    wait::until_async("the member to detect the recovery", async || {
        bramble.member(other).is_left_behind()
    })
    .await;
    assert!(!bramble.member(survivor).is_left_behind());
    for id in [leader, other] {
        bramble.stop(id).await;
        bramble.replace_log(id, StoreCondition::Intact);
        bramble.start(id).await;
        bramble.add_learner(survivor, id).await;
    }
    bramble.member(survivor).set_voters(IDS.into()).await.unwrap();
    bramble.member(other).propose(increment(21)).await.unwrap();
    assert_eq!(
        bramble.applied(leader, 22).await,
        bramble.applied(survivor, 22).await
    );

    // The rejoined members elect a new leader when the recovered member stops.
    bramble.stop(survivor).await;
    wait::until_async("a new leader", async || {
        bramble.member(other).propose(increment(22)).await
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn member_can_find_out_which_voters_are_reachable() {
    let bramble = Bramble::of_three().await;
    let (leader, [behind, other]) = bramble.leader_and_followers().await;
    bramble.member(leader).propose(increment(1)).await.unwrap();
    bramble.applied(behind, 1).await;
    bramble.unplug(behind);
    bramble.member(leader).propose(increment(2)).await.unwrap();
    bramble.applied(other, 2).await;
    let alone = Survey {
        available: [behind].into(),
        ahead: None,
    };
    assert_eq!(bramble.member(behind).survey().await, alone);

    bramble.stop(leader).await;
    bramble.plug(behind);
    let survey = bramble.member(behind).survey().await;
    assert_eq!(survey.available, [behind, other].into());
    assert!(survey.ahead.is_none_or(|ahead| ahead == other), "{survey:?}");
}
