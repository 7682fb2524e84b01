//! Tests three controllers in one process, over a network that can be cut, on a paused clock.

mod bramble;
mod recovery;
mod voters;

use std::time::Duration;

use api::NodeId;
use bramble::{Bramble, IDS, NEW};
use bytes::Bytes;
use futures_util::future::join_all;
use raft::{
    CallError, Leadership, ProposeError, Store, Timings, call,
    log::{Disk as _, sim::SimDisk},
    others_have_it,
};
use tokio::time::Instant;

use crate::raft_support::{self, Numbers, Tell, tell};

#[tokio::test(start_paused = true)]
async fn three_members_agree_on_commands_proposed_by_any_member() {
    let bramble = Bramble::of_three().await;
    bramble.leader_seen_by(IDS[2]).await;
    for number in 0..200 {
        let member = bramble.at(IDS[usize::try_from(number % 3).unwrap()]);
        assert_eq!(member.propose(tell(number)).await.unwrap().times, 1);
        let seen = member.watch().borrow().clone();
        assert!(
            seen.told.contains_key(&number),
            "`propose` returns once the member has applied the command"
        );
    }
    let states = [
        bramble.applied(IDS[0], 200).await,
        bramble.applied(IDS[1], 200).await,
    ];
    assert_eq!(states[0], states[1]);
    assert_eq!(states[1], bramble.applied(IDS[2], 200).await);
}

#[tokio::test(start_paused = true)]
async fn leadership_is_transferred_on_request() {
    let bramble = Bramble::of_three().await;
    let (leader, [heir, _]) = bramble.leader_and_followers().await;
    bramble.at(leader).propose(tell(1)).await.unwrap();
    bramble.applied(heir, 1).await;
    let before = Instant::now();
    bramble.at(leader).transfer_leadership(heir).await.unwrap();
    let mut leadership = bramble.at(heir).leadership();
    let took = tokio::time::timeout(Duration::from_secs(5), leadership.wait_for(|now| now.is_me)).await;
    took.expect("the successor is the leader").unwrap();
    println!("handed over in {:?}", before.elapsed());
    // The transfer finishes before any member could have noticed the old leader's absence.
    assert!(
        before.elapsed() < Timings::default().election_max,
        "{:?}",
        before.elapsed()
    );
    bramble.at(leader).propose(tell(2)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_away_catches_up_from_the_log() {
    let bramble = Bramble::of_three().await;
    let (leader, [away, _]) = bramble.leader_and_followers().await;
    bramble.stop(away).await;
    for number in 0..100 {
        bramble.at(leader).propose(tell(number)).await.unwrap();
    }
    bramble.start(away).await;
    assert_eq!(bramble.applied(away, 100).await.told.len(), 100);
    let files = bramble.disks[&away].list().unwrap();
    assert!(!files.iter().any(|name| name.starts_with("snapshot")));
}

#[tokio::test(start_paused = true)]
async fn member_that_is_far_behind_receives_and_persists_a_snapshot() {
    let bramble = Bramble::of_three().await;
    let (leader, [away, other]) = bramble.leader_and_followers().await;
    bramble.stop(away).await;
    let raft = bramble.at(leader);
    let mut commands = 0;
    // The leader tries to send the state once its log no longer goes back far enough.
    while bramble.calls(call::PIECE) == 0 {
        join_all((commands..commands + 500).map(|number| raft.propose(tell(number)))).await;
        commands += 500;
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(
            commands < 50_000,
            "the log is never shortened while a member is away"
        );
    }
    bramble.start(away).await;
    let state = bramble.applied(away, commands).await;
    assert_eq!(state, bramble.applied(other, commands).await);

    bramble.stop(away).await;
    bramble.start(away).await;
    assert_eq!(bramble.applied(away, commands).await.told.len() as u64, commands);
}

#[tokio::test(start_paused = true)]
async fn an_outdated_member_stops_at_an_unknown_command_and_resumes_after_an_update() {
    let bramble = Bramble::of_three().await;
    let (leader, [old, _]) = bramble.leader_and_followers().await;
    bramble.at(leader).propose(tell(1)).await.unwrap();
    bramble.applied(old, 1).await;
    bramble.set_outdated(old, true);
    for number in [NEW, 2] {
        bramble.at(leader).propose(tell(number)).await.unwrap();
    }
    let raft = bramble.at(old);
    let reason = tokio::time::timeout(Duration::from_secs(10), raft.outdated()).await;
    let reason = reason.expect("it notices");
    assert!(reason.ends_with("update this node"), "{reason}");
    assert_eq!(raft.watch().borrow().applied, 1, "it applied nothing differently");

    // A restart without the update has the same result.
    bramble.stop(old).await;
    bramble.start(old).await;
    let raft = bramble.at(old);
    let again = tokio::time::timeout(Duration::from_secs(10), raft.outdated()).await;
    again.expect("it notices again");

    bramble.stop(old).await;
    bramble.set_outdated(old, false);
    bramble.start(old).await;
    let state = bramble.applied(old, 3).await;
    assert_eq!(state, bramble.applied(leader, 3).await);
    assert!(state.told.contains_key(&NEW));
}

#[tokio::test(start_paused = true)]
async fn a_lost_leader_is_replaced_and_rejoins() {
    let bramble = Bramble::of_three().await;
    let (leader, [one, two]) = bramble.leader_and_followers().await;
    bramble.at(leader).propose(tell(1)).await.unwrap();
    let before = Instant::now();
    bramble.unplug(leader);
    let is_leader = |id: &NodeId| bramble.at(*id).leadership().borrow().is_me;
    let heir = wait::until_async("a new leader", async || [one, two].into_iter().find(is_leader)).await;
    assert!(
        before.elapsed() < Duration::from_secs(10),
        "{:?}",
        before.elapsed()
    );
    bramble.at(heir).propose(tell(2)).await.unwrap();
    let cut_off = bramble.at(leader).propose(tell(3)).await;
    assert!(
        matches!(cut_off, Err(ProposeError::NoLeader | ProposeError::Unconfirmed)),
        "{cut_off:?}"
    );

    bramble.plug(leader);
    let state = bramble.applied(leader, 2).await;
    assert!(
        state.told.contains_key(&2) && !state.told.contains_key(&3),
        "{state:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn reconnected_member_does_not_trigger_an_election() {
    let bramble = Bramble::of_three().await;
    let (leader, [away, _]) = bramble.leader_and_followers().await;
    let term = bramble.at(leader).leadership().borrow().term;
    bramble.unplug(away);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(bramble.calls(call::PRE_VOTE) > 0, "it requested a pre-vote");
    let alone = *bramble.at(away).leadership().borrow();
    assert_eq!(
        alone.term, term,
        "silence is not a vote, so it never stood for election"
    );

    bramble.plug(away);
    bramble.at(leader).propose(tell(1)).await.unwrap();
    bramble.applied(away, 1).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let now = *bramble.at(leader).leadership().borrow();
    assert_eq!(
        now,
        Leadership {
            leader: Some(leader),
            is_me: true,
            term
        }
    );
}

#[tokio::test(start_paused = true)]
async fn a_power_cut_on_all_members_loses_nothing() {
    let mut bramble = Bramble::of_three().await;
    let mut commands = 0;
    for seed in 0..5 {
        for _ in 0..30 {
            bramble.at(IDS[0]).propose(tell(commands)).await.unwrap();
            commands += 1;
        }
        bramble = Bramble::on(IDS.map(|id| (id, bramble.disks[&id].crash(seed)))).await;
        bramble.leader_seen_by(IDS[0]).await;
        for id in IDS {
            assert_eq!(
                bramble.applied(id, commands).await.told.len() as u64,
                commands,
                "seed {seed}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn full_cards_still_allow_elections_and_commands_that_need_no_space() {
    let mut bramble = Bramble::of_three().await;
    bramble.at(IDS[0]).propose(tell(1)).await.unwrap();
    bramble.disks.values().for_each(|disk| disk.set_full(true));
    bramble = Bramble::on(IDS.map(|id| (id, bramble.disks[&id].crash(1)))).await;
    let leader = bramble.leader_seen_by(IDS[0]).await;
    let adds = Tell {
        number: 2,
        ballast: "x".to_owned(),
    };
    let refused = bramble.at(leader).propose(adds.clone()).await;
    assert!(matches!(refused, Err(ProposeError::Full)), "{refused:?}");
    bramble.at(leader).propose(tell(3)).await.unwrap();

    bramble.disks.values().for_each(|disk| disk.set_full(false));
    bramble.at(leader).propose(adds).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn committed_entries_survive_the_loss_of_a_members_log() {
    for state in [Store::Whole, Store::Damaged] {
        let mut bramble = Bramble::of_three().await;
        let (leader, [loses, behind]) = bramble.leader_and_followers().await;
        bramble.unplug(behind);
        bramble.at(leader).propose(tell(1)).await.unwrap();

        bramble.stop(loses).await;
        bramble.begin_next_log(loses, state);
        bramble.stop(leader).await;
        bramble.start(loses).await;
        bramble.plug(behind);

        // These two members form a majority, but neither has the committed entries.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let leads = |id: NodeId| bramble.at(id).leadership().borrow().is_me;
        assert!(!leads(loses) && !leads(behind), "{state:?}");
        bramble.start(leader).await;
        for id in IDS {
            assert!(
                bramble.applied(id, 1).await.told.contains_key(&1),
                "{state:?}: {id}"
            );
        }

        // Once it has caught up, the member with the new log is a full voter again.
        wait::until_async("it to catch up", async || !bramble.at(loses).is_behind()).await;
        bramble.stop(leader).await;
        wait::until_async("it to vote again", async || {
            bramble.at(loses).propose(tell(2)).await
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_resends_entries_that_a_follower_lost() {
    let bramble = Bramble::of_three().await;
    let (leader, [loses, _]) = bramble.leader_and_followers().await;
    for number in 0..20 {
        bramble.at(leader).propose(tell(number)).await.unwrap();
    }
    bramble.applied(loses, 20).await;
    bramble.stop(loses).await;
    bramble.disks[&loses].damage("log-0000000000000001", |log| {
        let lost = br#""number":15,"#;
        let from = log.windows(lost.len()).position(|bytes| bytes == lost);
        log[from.unwrap()..].fill(0);
    });
    bramble.start(loses).await;
    bramble.at(leader).propose(tell(20)).await.unwrap();
    assert_eq!(bramble.applied(loses, 21).await.told.len(), 21);
    assert!(bramble.at(leader).leadership().borrow().is_me);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_store_still_shows_whether_other_members_have_its_data() {
    let bramble = Bramble::of_three().await;
    let (leader, _) = bramble.leader_and_followers().await;
    bramble.at(leader).propose(tell(1)).await.unwrap();
    let disk = &bramble.disks[&leader];
    disk.damage("log-0000000000000001", |log| log[20] ^= 1);
    assert!(others_have_it::<Numbers>(leader, disk));

    let disk = SimDisk::new();
    raft_support::alone_on(disk.clone()).await;
    assert!(!others_have_it::<Numbers>(raft_support::ME, &disk));
}

#[tokio::test(start_paused = true)]
async fn idle_members_send_heartbeats_but_write_nothing() {
    let bramble = Bramble::of_three().await;
    bramble.leader_seen_by(IDS[0]).await;
    bramble.at(IDS[0]).propose(tell(1)).await.unwrap();
    for id in IDS {
        bramble.applied(id, 1).await;
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
    let counts = |bramble: &Bramble| IDS.map(|id| bramble.disks[&id].counts());
    let (before, calls) = (counts(&bramble), bramble.calls(call::APPEND));
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(counts(&bramble), before);
    assert!(bramble.calls(call::APPEND) > calls + 20, "heartbeats continue");
}

#[tokio::test(start_paused = true)]
async fn a_member_cannot_act_on_behalf_of_another() {
    let bramble = Bramble::of_three().await;
    let (leader, [follower, _]) = bramble.leader_and_followers().await;
    // A heartbeat that claims to be from the leader, but is sent by another node.
    let heartbeat = format!(
        r#"{{"v":1,"body":{{"vote":{{"leader_id":{{"term":9,"node_id":"{leader}"}},"committed":true}},"prev_log_id":null,"entries":[],"leader_commit":null}}}}"#
    );
    let rejected_peer = NodeId::from_number(99);
    let refused = bramble
        .at(follower)
        .handle(rejected_peer, call::APPEND, heartbeat.into())
        .await
        .unwrap_err();
    assert!(
        matches!(refused, CallError::NotYours { rpc: "append", .. }),
        "{refused}"
    );

    let propose = Bytes::from_static(br#"{"v":1,"body":{"v":1,"body":{"number":1}}}"#);
    let refused = bramble
        .at(leader)
        .handle(rejected_peer, call::PROPOSE, propose.clone())
        .await
        .unwrap_err();
    assert!(
        matches!(refused, CallError::NotYours { rpc: "propose", .. }),
        "{refused}"
    );
    bramble
        .at(leader)
        .handle(follower, call::PROPOSE, propose)
        .await
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn invalid_calls_are_refused_with_a_message() {
    let bramble = Bramble::of_three().await;
    let unknown = bramble
        .at(IDS[0])
        .handle(IDS[1], "sing", Bytes::new())
        .await
        .unwrap_err();
    assert_eq!(
        unknown.to_string(),
        "this controller knows no call `sing`: update it"
    );
    let future = Bytes::from_static(br#"{"v":2,"body":{}}"#);
    let newer = bramble
        .at(IDS[0])
        .handle(IDS[1], call::VOTE, future)
        .await
        .unwrap_err();
    assert!(
        matches!(newer, CallError::Unreadable { rpc: "vote", .. }),
        "{newer}"
    );
}
