//! Tests how quickly a lost leader is replaced, and that slow cards cause no election. The controllers run in one
//! process, mostly on a paused clock. `cargo bench -p raft --bench failover` shows the distributions.

use std::{sync::atomic::Ordering, time::Duration};

use api::NodeId;
use raft::{ProposeError, Timings, log::sim::Latency};
use tokio::time::{Instant, sleep};

use crate::raft_support::{
    increment,
    lan::{Bramble, Loss},
};

/// The slowest card to expect: 100 ms per sync, and one sync in twenty takes 800 ms.
const SLOW: Latency = Latency {
    usual: Duration::from_millis(100),
    stall: Duration::from_millis(800),
    stall_one_in: 20,
};

/// The duration of a sync on a good card.
const QUICK: Duration = Duration::from_millis(5);

/// How long the test keeps proposing commands with slow SD cards, in simulated time. The failover benchmark does the
/// same for a whole hour.
const WRITE_DURATION: Duration = Duration::from_secs(5 * 60);

#[tokio::test(start_paused = true)]
async fn slow_cards_do_not_trigger_an_election() {
    let bramble = Bramble::new(3, Timings::default(), Some(SLOW), 1).await;
    let leader = bramble.settled().await;
    let (before, calls) = (bramble.leaderships(), bramble.vote_requests());
    let commands = bramble.write_for(leader, WRITE_DURATION).await;
    assert!(commands > 200, "{commands} commands");
    assert_eq!(bramble.vote_requests(), calls);
    assert_eq!(bramble.leaderships(), before);
}

#[tokio::test(start_paused = true)]
async fn five_second_disk_syncs_delay_commands_but_not_heartbeats() {
    for seed in 0..10 {
        let bramble = Bramble::new(3, Timings::default(), Some(SLOW), seed).await;
        let leader = bramble.settled().await;
        let (before, calls) = (bramble.leaderships(), bramble.vote_requests());
        let stuck = Latency {
            usual: Duration::from_secs(5),
            stall_one_in: 0,
            ..SLOW
        };
        for disk in bramble.disks.values() {
            disk.set_latency(stuck, seed);
        }
        let started = Instant::now();
        bramble.member(leader).propose(increment(1)).await.unwrap();
        assert!(started.elapsed() > Duration::from_secs(4), "the cards were slow");
        assert_eq!(bramble.vote_requests(), calls, "seed {seed}");
        assert_eq!(bramble.leaderships(), before, "seed {seed}");
    }
}

/// Runs `times` failovers, and returns the median and maximum time to replace the leader.
async fn median_and_worst(bramble: &mut Bramble, loss: Loss, times: usize) -> [Duration; 2] {
    let mut durations = Vec::new();
    for _ in 0..times {
        durations.push(bramble.failover(loss).await);
    }
    durations.sort();
    [durations[times / 2], durations[times - 1]]
}

#[tokio::test(start_paused = true)]
async fn disconnected_leader_is_usually_replaced_within_a_second() {
    let mut bramble = Bramble::new(3, Timings::default(), None, 7).await;
    let [median, worst] = median_and_worst(&mut bramble, Loss::Silent, 30).await;
    assert!(median <= Duration::from_secs(1), "{median:?}");
    assert!(worst <= Duration::from_secs(3), "{worst:?}");
}

#[tokio::test(start_paused = true)]
async fn killed_leader_is_replaced_faster_than_an_election_timeout() {
    for members in [3, 5] {
        let mut bramble = Bramble::new(members, Timings::default(), None, 7).await;
        let [_, worst] = median_and_worst(&mut bramble, Loss::Killed, 15).await;
        assert!(worst < Timings::default().election_max, "{members}: {worst:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn median_failover_takes_at_most_a_second_on_slow_cards() {
    let mut bramble = Bramble::new(3, Timings::default(), Some(SLOW), 7).await;
    // openraft's timeouts are not seeded, and any failover that meets a stall exceeds a second. In a small sample, those
    // can be the majority.
    let [median, _] = median_and_worst(&mut bramble, Loss::Killed, 151).await;
    assert!(median <= Duration::from_secs(1), "{median:?}");
}

/// Returns a latency at which every sync takes `time`.
fn steady(time: Duration) -> Latency {
    Latency {
        usual: time,
        stall: time,
        stall_one_in: 1,
    }
}

/// Starts three idle members, and then sets the followers' sync times to `syncs`. Returns the leader, and the followers
/// sorted by id.
async fn with_follower_sync_times(syncs: [Duration; 2], seed: u64) -> (Bramble, NodeId, Vec<NodeId>) {
    let bramble = Bramble::new(3, Timings::default(), Some(steady(QUICK)), seed).await;
    let leader = bramble.settled().await;
    bramble.member(leader).propose(increment(0)).await.unwrap();
    sleep(SLOW.stall).await;
    let followers: Vec<_> = bramble.ids().iter().copied().filter(|id| *id != leader).collect();
    for (id, sync) in followers.iter().zip(syncs) {
        bramble.disks[id].set_latency(steady(sync), seed);
    }
    (bramble, leader, followers)
}

#[tokio::test(start_paused = true)]
async fn election_finishes_in_one_round_even_if_cards_stall() {
    let stall = SLOW.stall;
    for seed in 0..5 {
        for syncs in [[stall, QUICK], [QUICK, stall], [stall, stall]] {
            let (mut bramble, leader, followers) = with_follower_sync_times(syncs, seed).await;
            let term = bramble.leaderships()[0].term;
            bramble.kill(leader);
            let killed = Instant::now();
            while !bramble.leaderships().iter().any(|now| now.is_me) {
                // Allows one sync for the votes, and one for the leader's first entry.
                let limit = stall * 2 + Timings::default().election_max;
                assert!(killed.elapsed() < limit, "seed {seed}, {syncs:?}");
                sleep(QUICK).await;
            }
            let now = *bramble.member(followers[0]).leadership().borrow();
            assert_eq!(now.term, term + 1, "seed {seed}, {syncs:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn simultaneous_candidates_do_not_wait_for_each_other() {
    for seed in 0..10 {
        let (bramble, leader, followers) = with_follower_sync_times([QUICK; 2], seed).await;
        // The candidates' requests reach the leader too late for it to decide the election.
        bramble.link(leader).bytes_per_second.store(1, Ordering::SeqCst);
        // A transfer makes its target start an election immediately, skipping the pre-vote.
        for id in &followers {
            bramble.member(leader).transfer_leadership(*id).await.unwrap();
        }
        sleep(Timings::default().election_min).await;
        let is_leader = |id: &NodeId| bramble.member(*id).leadership().borrow().is_me;
        assert!(followers.iter().any(is_leader), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn candidate_does_not_lead_before_its_own_vote_is_durable() {
    let (mut bramble, leader, followers) = with_follower_sync_times([QUICK, SLOW.stall], 7).await;
    let (voter, candidate) = (followers[0], followers[1]);
    let term = bramble.leaderships()[0].term;
    bramble.kill(leader);
    sleep(SLOW.stall * 3 / 4).await;
    let now = *bramble.member(voter).leadership().borrow();
    assert_eq!((now.term, now.leader), (term + 1, None), "it has voted already");

    bramble.kill(candidate);
    bramble.start(candidate).await;
    bramble.start(leader).await;
    let next = bramble.member(bramble.settled().await);
    assert_eq!(next.propose(increment(0)).await.unwrap().times, 2);
}

#[tokio::test(start_paused = true)]
async fn follower_that_cannot_reach_the_leader_does_not_change_leadership() {
    for follower in 0..2 {
        let (bramble, leader, followers) = with_follower_sync_times([QUICK; 2], 7).await;
        let (before, calls) = (bramble.leaderships(), bramble.vote_requests());
        bramble.block(leader, followers[follower]);
        bramble.write_for(leader, Duration::from_secs(10)).await;
        assert!(
            bramble.vote_requests() > calls,
            "the follower should have requested votes"
        );
        assert_eq!(bramble.leaderships(), before);

        // Now block the second follower instead. The first follower must not vote for it, even though their logs are
        // equally long.
        bramble.block(leader, leader);
        sleep(Duration::from_secs(5)).await;
        bramble.block(leader, followers[1 - follower]);
        sleep(Duration::from_secs(10)).await;
        assert_eq!(bramble.leaderships(), before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_few_missed_heartbeats_do_not_trigger_an_election() {
    let (bramble, leader, _) = with_follower_sync_times([QUICK; 2], 7).await;
    let calls = bramble.vote_requests();
    for _ in 0..10 {
        bramble.disconnect(leader);
        sleep(Duration::from_millis(450)).await;
        bramble.reconnect(leader);
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(bramble.vote_requests(), calls);
}

#[tokio::test(start_paused = true)]
async fn pausing_all_members_at_once_does_not_trigger_an_election() {
    let (bramble, leader, _) = with_follower_sync_times([QUICK; 2], 7).await;
    let before = bramble.leaderships();
    for seconds in 1..6 {
        bramble.disconnect(leader);
        tokio::time::advance(Duration::from_secs(seconds)).await;
        // The leader is the last member to resume after the stall.
        sleep(Duration::from_millis(200)).await;
        bramble.reconnect(leader);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(bramble.leaderships(), before, "after {seconds} s");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_also_works_with_the_real_clock() {
    let mut bramble = Bramble::new(3, Timings::default(), None, 7).await;
    // This checks only that a command commits after each failover. The tests on the paused clock check how long that
    // takes.
    median_and_worst(&mut bramble, Loss::Killed, 5).await;
}

#[tokio::test(start_paused = true)]
async fn a_leadership_transfer_is_faster_than_an_election_timeout() {
    let bramble = Bramble::new(3, Timings::default(), None, 7).await;
    let leader = bramble.settled().await;
    let successor = *bramble.ids().iter().find(|id| **id != leader).unwrap();
    let started = Instant::now();
    bramble
        .member(leader)
        .transfer_leadership(successor)
        .await
        .unwrap();
    let mut leadership = bramble.member(successor).leadership();
    leadership.wait_for(|now| now.is_me).await.unwrap();
    assert!(
        started.elapsed() < Timings::default().election_max,
        "{:?}",
        started.elapsed()
    );
}

#[tokio::test(start_paused = true)]
async fn proposal_succeeds_right_after_the_leader_is_killed() {
    let mut bramble = Bramble::new(3, Timings::default(), None, 7).await;
    for change in 0..5 {
        let leader = bramble.settled().await;
        let other = *bramble.ids().iter().find(|id| **id != leader).unwrap();
        bramble.kill(leader);
        let result = bramble.member(other).propose(increment(change)).await;
        assert!(result.is_ok(), "{result:?}");
        bramble.start(leader).await;
    }
}

#[tokio::test(start_paused = true)]
async fn proposal_to_a_disconnected_leader_fails_within_three_seconds() {
    let bramble = Bramble::new(3, Timings::default(), None, 7).await;
    let leader = bramble.settled().await;
    let other = bramble.ids().iter().find(|id| **id != leader).unwrap();
    bramble.disconnect(leader);
    let started = Instant::now();
    let result = bramble.member(*other).propose(increment(1)).await;
    assert!(
        matches!(result, Err(ProposeError::Unreachable { .. })),
        "{result:?}"
    );
    assert!(
        started.elapsed() < Duration::from_secs(3),
        "{:?}",
        started.elapsed()
    );
    bramble.member(*other).propose(increment(2)).await.unwrap();
}
