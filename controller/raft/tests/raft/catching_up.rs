//! Tests how a member catches up with a large state: over slow or broken links, and with full or damaged SD cards. The
//! clock is paused.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use api::{NodeId, encoding::versioned};
use openraft::{Vote, impls::leader_id_adv::LeaderId, vote::RaftLeaderId as _};
use raft::{
    CallError, Timings, call,
    log::Disk as _,
    network::{ChunkHeader, Content},
};
use tokio::time::{sleep, timeout};

use crate::raft_support::{Increment, KEEP, Numbers, increment, lan::Bramble};

const KIB: usize = 1024;

/// The size of the state that a member has missed.
const STATE_BYTES: usize = 3000 * KIB;

struct Case {
    bramble: Bramble,
    leader: NodeId,
    lagging: NodeId,
}

impl Case {
    async fn new() -> Self {
        let bramble = Bramble::new(3, Timings::default(), None, 1).await;
        let leader = bramble.settled().await;
        let late = *bramble.ids().iter().find(|id| **id != leader).unwrap();
        Self {
            bramble,
            leader,
            lagging: late,
        }
    }

    /// Creates a case in which one member is stopped, and has missed a snapshot followed by a large entry.
    async fn far_behind() -> Self {
        let mut case = Self::new().await;
        case.bramble.kill(case.lagging);
        // Each command is large enough to trigger a snapshot as soon as it is logged. That snapshot is taken before the
        // command is applied.
        for bytes in [STATE_BYTES - 1100 * KIB, 1100 * KIB] {
            case.add(bytes).await;
            sleep(Duration::from_secs(5)).await;
        }
        case
    }

    async fn add(&self, bytes: usize) {
        let command = Increment {
            number: KEEP,
            ballast: "x".repeat(bytes),
        };
        self.bramble.member(self.leader).propose(command).await.unwrap();
    }

    fn limit_link(&self, kib_per_second: u64) {
        let speed = &self.bramble.link(self.lagging).bytes_per_second;
        speed.store(kib_per_second * 1024, SeqCst);
    }

    fn received(&self, rpc: &str) -> usize {
        self.bramble.link(self.lagging).bytes_of(rpc)
    }

    async fn until(&self, what: &str, condition: impl Fn(&Self) -> bool) {
        wait::Wait::up_to(Duration::from_secs(600))
            .every(Duration::from_millis(100))
            .until_async(what, async || condition(self))
            .await;
    }

    async fn wait_until_caught_up(&self) {
        let state = |id| self.bramble.member(id).watch().borrow().clone();
        self.until("the member to catch up", |case| {
            state(case.lagging).applied == state(case.leader).applied
        })
        .await;
        assert!(state(self.lagging) == state(self.leader));
    }
}

#[tokio::test(start_paused = true)]
async fn member_receives_a_large_state_in_chunks_over_a_slow_link() {
    let mut case = Case::far_behind().await;
    // At this speed, sending the snapshot takes over a minute, and sending the large entry takes over five seconds.
    case.limit_link(25);
    case.bramble.start(case.lagging).await;
    case.until("the transfer to start", |case| case.received(call::CHUNK) > 0)
        .await;
    let leader = case.bramble.member(case.leader);
    let (position, leadership) = (leader.lagging()[&case.lagging], *leader.leadership().borrow());
    sleep(Duration::from_secs(5)).await;
    assert_ne!(
        leader.lagging()[&case.lagging],
        position,
        "its progress is visible"
    );
    assert!(
        !leader.members().caught_up.contains(&case.lagging),
        "a member that lacks large entries has not caught up"
    );
    case.until("half of the state to arrive", |case| {
        case.received(call::CHUNK) > STATE_BYTES / 2
    })
    .await;
    // Adding this much data would normally trigger a new snapshot, and so restart the transfer.
    case.add(STATE_BYTES * 2 / 3).await;

    case.wait_until_caught_up().await;
    assert_eq!(*leader.leadership().borrow(), leadership);
    let calls = case.bramble.link(case.lagging).calls.lock().clone();
    assert!(calls.iter().all(|(_, bytes)| *bytes < 65 * KIB));
    assert!(case.received(call::CHUNK) < 2 * STATE_BYTES);
    case.bramble.kill(case.lagging);
    case.bramble.start(case.lagging).await;
    assert!(
        !case
            .bramble
            .member(case.lagging)
            .watch()
            .borrow()
            .ballast
            .is_empty()
    );
    case.wait_until_caught_up().await;
}

#[tokio::test(start_paused = true)]
async fn snapshot_transfer_recovers_from_a_power_cut_and_a_disconnect() {
    let mut case = Case::far_behind().await;
    case.limit_link(500);
    case.bramble.start(case.lagging).await;
    case.until("a third of the state to arrive", |case| {
        case.received(call::CHUNK) > STATE_BYTES / 3
    })
    .await;
    case.bramble.kill(case.lagging);
    let lost = case.received(call::CHUNK);
    case.bramble.start(case.lagging).await;
    case.until("half of the state to arrive", |case| {
        case.received(call::CHUNK) > lost + STATE_BYTES / 2
    })
    .await;
    case.bramble.disconnect(case.lagging);
    sleep(Duration::from_secs(20)).await;
    case.bramble.reconnect(case.lagging);
    case.wait_until_caught_up().await;
    assert!(case.received(call::CHUNK) < lost + STATE_BYTES * 5 / 4);
}

#[tokio::test(start_paused = true)]
async fn append_requests_are_limited_in_size() {
    let mut case = Case::new().await;
    case.bramble.kill(case.lagging);
    // This is too little data to trigger a snapshot.
    for _ in 0..9 {
        case.add(100 * KIB).await;
    }
    case.bramble.start(case.lagging).await;
    case.wait_until_caught_up().await;
    let largest = case.bramble.link(case.lagging).largest_content.load(SeqCst);
    assert!((1..520 * 1024).contains(&largest), "{largest}");
}

#[tokio::test(start_paused = true)]
async fn snapshot_transfer_waits_until_the_receiver_has_disk_space() {
    let mut case = Case::far_behind().await;
    case.bramble.disks[&case.lagging].set_full(true);
    case.bramble.start(case.lagging).await;
    let position = || case.bramble.member(case.leader).lagging()[&case.lagging];
    case.until("an attempt", |case| case.received(call::CHUNK) > 0)
        .await;
    let before = position();
    sleep(Duration::from_secs(10)).await;
    assert_eq!(position(), before);
    case.bramble.disks[&case.lagging].set_full(false);
    case.wait_until_caught_up().await;
}

#[tokio::test(start_paused = true)]
async fn leader_with_a_damaged_snapshot_is_replaced() {
    let mut case = Case::far_behind().await;
    let disk = &case.bramble.disks[&case.leader];
    let names = disk.list().unwrap();
    let name = names.iter().find(|name| name.starts_with("snapshot-")).unwrap();
    disk.damage(name, |content| content[STATE_BYTES / 2] ^= 1);
    case.bramble.start(case.lagging).await;
    let leader = case.bramble.member(case.leader);
    let reason = timeout(Duration::from_secs(60), leader.stopped()).await.unwrap();
    assert!(reason.contains("is damaged"), "{reason}");
    let is_other = |id: &&NodeId| ![case.leader, case.lagging].contains(id);
    case.leader = *case.bramble.ids().iter().find(is_other).unwrap();
    case.wait_until_caught_up().await;
}

#[tokio::test(start_paused = true)]
async fn chunks_out_of_range_or_from_a_former_leader_are_rejected() {
    let case = Case::new().await;
    let member = case.bramble.member(case.lagging);
    member.propose(increment(1)).await.unwrap();
    let term = member.leadership().borrow().term;
    let send = async |term, total, offset| {
        let header = ChunkHeader::<Numbers> {
            vote: Vote {
                leader_id: LeaderId::new(term, case.leader),
                committed: true,
            },
            content: Content::Append { checksum: 0 },
            total,
            offset,
        };
        let body = [&versioned::encode(&header), &b"\nfour"[..]].concat();
        member.handle(case.leader, call::CHUNK, body.into()).await
    };
    for (total, offset) in [(3, 0), (10, 7), (10, u64::MAX), (u64::MAX, 0)] {
        assert!(matches!(
            send(term, total, offset).await,
            Err(CallError::BadChunk)
        ));
    }
    assert!(matches!(send(term - 1, 10, 0).await, Err(CallError::Deposed)));
    assert!(matches!(
        send(term, 4, 0).await,
        Err(CallError::Unreadable { .. })
    ));
    member.propose(increment(2)).await.unwrap();
}
