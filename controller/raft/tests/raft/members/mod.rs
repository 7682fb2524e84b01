//! Tests three controllers in one process, with simulated network partitions and a paused clock.

mod bramble;
mod recovery;
mod voters;

use std::time::Duration;

use api::NodeId;
use bramble::{Bramble, IDS, NEW};
use bytes::Bytes;
use futures_util::future::join_all;
use raft::{
    CallError, Leadership, ProposeError, StoreCondition, Timings, call, has_other_voters,
    log::{Disk as _, sim::SimDisk},
};
use tokio::time::Instant;

use crate::raft_support::{self, Increment, Numbers, increment};

#[tokio::test(start_paused = true)]
async fn three_members_agree_on_commands_proposed_by_any_member() {
    let bramble = Bramble::of_three().await;
    bramble.leader_seen_by(IDS[2]).await;
    for number in 0..200 {
        let member = bramble.member(IDS[usize::try_from(number % 3).unwrap()]);
        assert_eq!(member.propose(increment(number)).await.unwrap().times, 1);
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
    let (leader, [successor, _]) = bramble.leader_and_followers().await;
    bramble.member(leader).propose(increment(1)).await.unwrap();
    bramble.applied(successor, 1).await;
    let started = Instant::now();
    bramble
        .member(leader)
        .transfer_leadership(successor)
        .await
        .unwrap();
    let mut leadership = bramble.member(successor).leadership();
    let result = tokio::time::timeout(Duration::from_secs(5), leadership.wait_for(|now| now.is_me)).await;
    result.expect("the successor is the leader").unwrap();
    println!("handed over in {:?}", started.elapsed());
    // The transfer finishes before any member could have noticed the old leader's absence.
    assert!(
        started.elapsed() < Timings::default().election_max,
        "{:?}",
        started.elapsed()
    );
    bramble.member(leader).propose(increment(2)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn briefly_offline_member_catches_up_without_a_snapshot() {
    let bramble = Bramble::of_three().await;
    let (leader, [offline, _]) = bramble.leader_and_followers().await;
    bramble.stop(offline).await;
    for number in 0..100 {
        bramble.member(leader).propose(increment(number)).await.unwrap();
    }
    bramble.start(offline).await;
    assert_eq!(bramble.applied(offline, 100).await.told.len(), 100);
    let files = bramble.disks[&offline].list().unwrap();
    assert!(!files.iter().any(|name| name.starts_with("snapshot")));
}

#[tokio::test(start_paused = true)]
async fn member_that_is_far_behind_receives_and_persists_a_snapshot() {
    let bramble = Bramble::of_three().await;
    let (leader, [offline, other]) = bramble.leader_and_followers().await;
    bramble.stop(offline).await;
    let raft = bramble.member(leader);
    let mut commands = 0;
    // The leader tries to send a snapshot once it has purged entries that the offline member needs.
    while bramble.calls(call::CHUNK) == 0 {
        join_all((commands..commands + 500).map(|number| raft.propose(increment(number)))).await;
        commands += 500;
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(
            commands < 50_000,
            "the log is never shortened while a member is away"
        );
    }
    bramble.start(offline).await;
    let state = bramble.applied(offline, commands).await;
    assert_eq!(state, bramble.applied(other, commands).await);

    bramble.stop(offline).await;
    bramble.start(offline).await;
    assert_eq!(
        bramble.applied(offline, commands).await.told.len() as u64,
        commands
    );
}

#[tokio::test(start_paused = true)]
async fn unknown_command_halts_an_outdated_member_until_it_is_updated() {
    let bramble = Bramble::of_three().await;
    let (leader, [old, _]) = bramble.leader_and_followers().await;
    bramble.member(leader).propose(increment(1)).await.unwrap();
    bramble.applied(old, 1).await;
    bramble.set_outdated(old, true);
    for number in [NEW, 2] {
        bramble.member(leader).propose(increment(number)).await.unwrap();
    }
    let raft = bramble.member(old);
    let reason = tokio::time::timeout(Duration::from_secs(10), raft.outdated()).await;
    let reason = reason.expect("the member should detect that it is outdated");
    assert!(reason.ends_with("update this node"), "{reason}");
    assert_eq!(
        raft.watch().borrow().applied,
        1,
        "the member should stop before the unknown command"
    );

    // If the member restarts without being updated, it stops at the same command.
    bramble.stop(old).await;
    bramble.start(old).await;
    let raft = bramble.member(old);
    let again = tokio::time::timeout(Duration::from_secs(10), raft.outdated()).await;
    again.expect("the member should detect again that it is outdated");

    bramble.stop(old).await;
    bramble.set_outdated(old, false);
    bramble.start(old).await;
    let state = bramble.applied(old, 3).await;
    assert_eq!(state, bramble.applied(leader, 3).await);
    assert!(state.told.contains_key(&NEW));
}

#[tokio::test(start_paused = true)]
async fn disconnected_leader_is_replaced_and_can_rejoin() {
    let bramble = Bramble::of_three().await;
    let (leader, [one, two]) = bramble.leader_and_followers().await;
    bramble.member(leader).propose(increment(1)).await.unwrap();
    let before = Instant::now();
    bramble.unplug(leader);
    let is_leader = |id: &NodeId| bramble.member(*id).leadership().borrow().is_me;
    let successor = wait::until_async("a new leader", async || [one, two].into_iter().find(is_leader)).await;
    assert!(
        before.elapsed() < Duration::from_secs(10),
        "{:?}",
        before.elapsed()
    );
    bramble.member(successor).propose(increment(2)).await.unwrap();
    let cut_off = bramble.member(leader).propose(increment(3)).await;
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
    let (leader, [isolated, _]) = bramble.leader_and_followers().await;
    let term = bramble.member(leader).leadership().borrow().term;
    bramble.unplug(isolated);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(bramble.calls(call::PRE_VOTE) > 0, "it requested a pre-vote");
    let alone = *bramble.member(isolated).leadership().borrow();
    assert_eq!(
        alone.term, term,
        "a pre-vote without responses should not start an election"
    );

    bramble.plug(isolated);
    bramble.member(leader).propose(increment(1)).await.unwrap();
    bramble.applied(isolated, 1).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let now = *bramble.member(leader).leadership().borrow();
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
async fn committed_commands_survive_a_power_cut_on_all_members() {
    let mut bramble = Bramble::of_three().await;
    let mut commands = 0;
    for seed in 0..5 {
        for _ in 0..30 {
            bramble.member(IDS[0]).propose(increment(commands)).await.unwrap();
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
async fn full_disks_block_only_commands_that_add_data() {
    let mut bramble = Bramble::of_three().await;
    bramble.member(IDS[0]).propose(increment(1)).await.unwrap();
    bramble.disks.values().for_each(|disk| disk.set_full(true));
    bramble = Bramble::on(IDS.map(|id| (id, bramble.disks[&id].crash(1)))).await;
    let leader = bramble.leader_seen_by(IDS[0]).await;
    let growing_command = Increment {
        number: 2,
        ballast: "x".to_owned(),
    };
    let refused = bramble.member(leader).propose(growing_command.clone()).await;
    assert!(matches!(refused, Err(ProposeError::Full)), "{refused:?}");
    bramble.member(leader).propose(increment(3)).await.unwrap();

    bramble.disks.values().for_each(|disk| disk.set_full(false));
    bramble.member(leader).propose(growing_command).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn committed_entries_survive_when_a_member_loses_its_log() {
    for condition in [StoreCondition::Intact, StoreCondition::Damaged] {
        let mut bramble = Bramble::of_three().await;
        let (leader, [wiped, behind]) = bramble.leader_and_followers().await;
        bramble.unplug(behind);
        bramble.member(leader).propose(increment(1)).await.unwrap();

        bramble.stop(wiped).await;
        bramble.replace_log(wiped, condition);
        bramble.stop(leader).await;
        bramble.start(wiped).await;
        bramble.plug(behind);

        // These two members form a majority, but neither has the committed entries.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let is_leader = |id: NodeId| bramble.member(id).leadership().borrow().is_me;
        assert!(!is_leader(wiped) && !is_leader(behind), "{condition:?}");
        bramble.start(leader).await;
        for id in IDS {
            assert!(
                bramble.applied(id, 1).await.told.contains_key(&1),
                "{condition:?}: {id}"
            );
        }

        // Once it has caught up, the member with the new log is a full voter again.
        wait::until_async("the member to catch up", async || {
            !bramble.member(wiped).is_behind()
        })
        .await;
        bramble.stop(leader).await;
        wait::until_async("the member to vote again", async || {
            bramble.member(wiped).propose(increment(2)).await
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn leader_resends_entries_that_a_follower_lost() {
    let bramble = Bramble::of_three().await;
    let (leader, [follower, _]) = bramble.leader_and_followers().await;
    for number in 0..20 {
        bramble.member(leader).propose(increment(number)).await.unwrap();
    }
    bramble.applied(follower, 20).await;
    bramble.stop(follower).await;
    bramble.disks[&follower].damage("log-0000000000000001", |log| {
        let lost = br#""number":15,"#;
        let from = log.windows(lost.len()).position(|bytes| bytes == lost);
        log[from.unwrap()..].fill(0);
    });
    bramble.start(follower).await;
    bramble.member(leader).propose(increment(20)).await.unwrap();
    assert_eq!(bramble.applied(follower, 21).await.told.len(), 21);
    assert!(bramble.member(leader).leadership().borrow().is_me);
}

#[tokio::test(start_paused = true)]
async fn voter_list_can_be_read_from_a_damaged_store() {
    let bramble = Bramble::of_three().await;
    let (leader, _) = bramble.leader_and_followers().await;
    bramble.member(leader).propose(increment(1)).await.unwrap();
    let disk = &bramble.disks[&leader];
    disk.damage("log-0000000000000001", |log| log[20] ^= 1);
    assert!(has_other_voters::<Numbers>(leader, disk));

    let disk = SimDisk::new();
    raft_support::start_single_on(disk.clone()).await;
    assert!(!has_other_voters::<Numbers>(raft_support::ME, &disk));
}

#[tokio::test(start_paused = true)]
async fn idle_members_send_heartbeats_but_write_nothing() {
    let bramble = Bramble::of_three().await;
    bramble.leader_seen_by(IDS[0]).await;
    bramble.member(IDS[0]).propose(increment(1)).await.unwrap();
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
async fn rpcs_from_an_impostor_are_rejected() {
    let bramble = Bramble::of_three().await;
    let (leader, [follower, _]) = bramble.leader_and_followers().await;
    // A heartbeat that claims to be from the leader, but is sent by another node.
    let heartbeat = format!(
        r#"{{"v":1,"body":{{"vote":{{"leader_id":{{"term":9,"node_id":"{leader}"}},"committed":true}},"prev_log_id":null,"entries":[],"leader_commit":null}}}}"#
    );
    let impostor = NodeId::from_number(99);
    let error = bramble
        .member(follower)
        .handle(impostor, call::APPEND, heartbeat.into())
        .await
        .unwrap_err();
    assert!(
        matches!(error, CallError::Forbidden { rpc: "append", .. }),
        "{error}"
    );

    let propose = Bytes::from_static(br#"{"v":1,"body":{"v":1,"body":{"number":1}}}"#);
    let error = bramble
        .member(leader)
        .handle(impostor, call::PROPOSE, propose.clone())
        .await
        .unwrap_err();
    assert!(
        matches!(error, CallError::Forbidden { rpc: "propose", .. }),
        "{error}"
    );
    bramble
        .member(leader)
        .handle(follower, call::PROPOSE, propose)
        .await
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn unknown_or_undecodable_rpcs_are_rejected() {
    let bramble = Bramble::of_three().await;
    let unknown = bramble
        .member(IDS[0])
        .handle(IDS[1], "sing", Bytes::new())
        .await
        .unwrap_err();
    assert_eq!(
        unknown.to_string(),
        "this controller knows no call `sing`: update it"
    );
    let future = Bytes::from_static(br#"{"v":2,"body":{}}"#);
    let newer = bramble
        .member(IDS[0])
        .handle(IDS[1], call::VOTE, future)
        .await
        .unwrap_err();
    assert!(
        matches!(newer, CallError::Unreadable { rpc: "vote", .. }),
        "{newer}"
    );
}
