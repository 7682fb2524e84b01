//! Tests a single controller, which is what most brambles have.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use api::NodeId;
use bytes::Bytes;
use futures_util::FutureExt as _;
use raft::{
    OpenError, ProposeError, RaftConfig, RaftHandle, Timings, call,
    log::{Disk as _, StoreError, sim::SimDisk},
};
use tracing::{Event, Level, Metadata, Subscriber, span};

use crate::raft_support::{
    CountingDisk, Increment, ME, NoPeers, Numbers, dir_size, increment, start_single, start_single_on,
};

#[tokio::test(start_paused = true)]
async fn a_single_controller_leads_immediately_even_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    for start in ["first start", "restart"] {
        let before = tokio::time::Instant::now();
        let raft = start_single(dir.path()).await;
        let took = before.elapsed();
        assert!(took < Duration::from_secs(2), "{start}: {took:?}");
        raft.propose(increment(1)).await.unwrap();
        raft.shutdown().await;
    }
}

#[tokio::test]
async fn applied_commands_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let raft = start_single(dir.path()).await;
    for number in 0..20 {
        assert_eq!(raft.propose(increment(number)).await.unwrap().times, 1);
        assert_eq!(
            raft.watch().borrow().applied,
            number + 1,
            "it is applied locally when `propose` returns"
        );
    }
    assert_eq!(raft.propose(increment(3)).await.unwrap().times, 2);
    raft.shutdown().await;

    let raft = start_single(dir.path()).await;
    assert_eq!(raft.propose(increment(3)).await.unwrap().times, 3);
    let state = raft.watch().borrow().clone();
    assert_eq!((state.told.len(), state.applied), (20, 22));
}

#[tokio::test]
async fn restart_restores_the_state_before_any_new_command_is_proposed() {
    let dir = tempfile::tempdir().unwrap();
    let raft = start_single(dir.path()).await;
    for number in 0..20 {
        raft.propose(increment(number)).await.unwrap();
    }
    raft.shutdown().await;

    let raft = start_single(dir.path()).await;
    let mut watch = raft.watch();
    let all = tokio::time::timeout(wait::LIMIT, watch.wait_for(|state| state.applied == 20)).await;
    all.expect("everything is applied").unwrap();
}

#[tokio::test]
async fn initializing_twice_changes_nothing() {
    let raft = start_single_on(SimDisk::new()).await;
    raft.propose(increment(1)).await.unwrap();
    raft.initialize([ME]).await.unwrap();
    assert_eq!(raft.watch().borrow().applied, 1);
}

#[tokio::test]
async fn proposing_before_initialization_returns_a_no_leader_error() {
    let disk = Arc::new(SimDisk::new());
    let raft = RaftHandle::<Numbers>::open_on(disk, ME, Timings::default(), Arc::new(NoPeers))
        .await
        .unwrap();
    let error = raft.propose(increment(1)).await.unwrap_err();
    assert!(matches!(error, ProposeError::NoLeader));
    assert!(error.to_string().starts_with("there is no leader"));
}

#[tokio::test]
async fn store_directory_cannot_be_opened_twice() {
    let dir = tempfile::tempdir().unwrap();
    let raft = start_single(dir.path()).await;
    let config = RaftConfig {
        id: ME,
        dir: dir.path().to_owned(),
        timings: Timings::default(),
    };
    let error = RaftHandle::<Numbers>::open(config, Arc::new(NoPeers))
        .await
        .unwrap_err();
    assert!(
        matches!(
            error,
            OpenError::Store {
                source: StoreError::InUse { .. },
                ..
            }
        ),
        "{error}"
    );
    raft.shutdown().await;
    start_single(dir.path()).await;
}

#[tokio::test]
async fn disk_error_fails_the_proposal_and_stops_the_controller() {
    let disk = SimDisk::new();
    let raft = start_single_on(disk.clone()).await;
    raft.propose(increment(1)).await.unwrap();
    disk.fail_after(0);
    let error = raft.propose(increment(2)).await.unwrap_err();
    assert!(matches!(error, ProposeError::Fatal { .. }), "{error}");
    let reason = tokio::time::timeout(wait::LIMIT, raft.stopped()).await.unwrap();
    assert!(reason.contains("the card refuses"), "{reason}");
    assert_eq!(raft.leadership().borrow().leader, None);
    assert!(matches!(
        raft.propose(increment(3)).await.unwrap_err(),
        ProposeError::Fatal { .. }
    ));

    let raft = start_single_on(disk.crash(5)).await;
    let state = raft.watch().borrow().clone();
    assert!(
        state.told.contains_key(&1) && !state.told.contains_key(&3),
        "{state:?}"
    );
}

#[tokio::test]
async fn snapshot_is_postponed_while_the_disk_is_full() {
    let disk = SimDisk::new();
    let raft = start_single_on(disk.clone()).await;
    raft.propose(increment(1)).await.unwrap();
    disk.set_full(true);
    raft.snapshot().await.unwrap();
    raft.propose(increment(2)).await.unwrap();
    let has_snapshot = || {
        disk.list()
            .unwrap()
            .iter()
            .any(|name| name.starts_with("snapshot-"))
    };
    assert!(!has_snapshot());

    disk.set_full(false);
    wait::until_async("a snapshot", async || {
        raft.snapshot().await.unwrap();
        has_snapshot()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_controller_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let disk = CountingDisk::new(dir.path());
    let raft = start_single_on(disk.clone()).await;
    raft.propose(increment(1)).await.unwrap();
    let before = disk.counts();
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(disk.counts(), before);
    raft.propose(increment(2)).await.unwrap();
    let after = disk.counts();
    assert_eq!(after[2] - before[2], 1, "a command should cost one sync");
}

/// Counts the errors that are logged.
struct Errors(AtomicUsize);

impl Subscriber for Errors {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::ERROR
    }
    fn event(&self, _: &Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[tokio::test]
async fn cancelled_vote_request_logs_no_error() {
    let raft = start_single_on(SimDisk::new()).await;
    let errors = Arc::new(Errors(AtomicUsize::new(0)));
    let _subscribed = tracing::subscriber::set_default(Arc::clone(&errors));
    let request = Bytes::from_static(include_bytes!("../golden/raft-vote-request.json"));
    let response = raft.handle(NodeId::from_number(1), call::PRE_VOTE, request);
    assert!(response.now_or_never().is_none());
    // Raft handles its requests in order.
    raft.propose(increment(1)).await.unwrap();
    assert_eq!(errors.0.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn restarts_cause_few_disk_writes() {
    let dir = tempfile::tempdir().unwrap();
    let disk = CountingDisk::new(dir.path());
    let raft = start_single_on(disk.clone()).await;
    raft.propose(increment(1)).await.unwrap();
    raft.shutdown().await;
    let before = disk.counts();
    for _ in 0..10 {
        let raft = start_single_on(disk.clone()).await;
        raft.propose(increment(1)).await.unwrap();
        raft.shutdown().await;
    }
    let [changes, bytes, syncs] = disk.counts();
    let (bytes, syncs) = (bytes - before[1], syncs - before[2]);
    println!(
        "10 restarts with a command each: {} changes, {bytes} bytes, {syncs} syncs",
        changes - before[0]
    );
    assert!(syncs <= 60 && bytes < 20_000, "{bytes} bytes, {syncs} syncs");
}

#[tokio::test]
async fn acknowledged_commands_survive_power_cuts() {
    let mut disk = SimDisk::new();
    let mut acknowledged = 0;
    for seed in 0..30 {
        let raft = start_single_on(disk.clone()).await;
        let state = raft
            .propose(increment(0))
            .await
            .map(|_| raft.watch().borrow().clone())
            .unwrap();
        for number in 1..=acknowledged {
            assert!(state.told.contains_key(&number), "seed {seed}: {number} is lost");
        }
        for _ in 0..20 {
            raft.propose(increment(acknowledged + 1)).await.unwrap();
            acknowledged += 1;
        }
        if seed % 3 == 0 {
            raft.snapshot().await.unwrap();
        }
        disk.fail_after(0);
        raft.propose(increment(1_000)).await.unwrap_err();
        disk = disk.crash(seed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_stays_small_after_100_000_commands() {
    let dir = tempfile::tempdir().unwrap();
    let raft = start_single(dir.path()).await;
    let before = Instant::now();
    let proposers = (0..200).map(|proposer| {
        let raft = raft.clone();
        tokio::spawn(async move {
            for number in 0..500 {
                // Use 500 distinct numbers, so that the state is about as large as a busy bramble's.
                raft.propose(increment((proposer * 500 + number) % 500))
                    .await
                    .unwrap();
            }
        })
    });
    for proposer in proposers.collect::<Vec<_>>() {
        proposer.await.unwrap();
    }
    let took = before.elapsed();
    let size = dir_size(dir.path());
    raft.shutdown().await;
    drop(raft);

    let before = Instant::now();
    let raft = start_single(dir.path()).await;
    println!(
        "100000 commands in {took:?}, {size} bytes on the disk, opened and leading in {:?}",
        before.elapsed()
    );
    assert!(size < 4 << 20, "{size} bytes");
    assert_eq!(raft.propose(increment(0)).await.unwrap().times, 201);
    assert_eq!(raft.watch().borrow().applied, 100_001);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_stays_small_with_large_commands() {
    let dir = tempfile::tempdir().unwrap();
    let raft = start_single(dir.path()).await;
    let mut largest = 0;
    for number in 0..150 {
        raft.propose(Increment {
            number,
            ballast: "x".repeat(100_000),
        })
        .await
        .unwrap();
        largest = largest.max(dir_size(dir.path()));
    }
    println!("15 MB of commands: at most {largest} bytes on the disk");
    assert!(largest < 40 * 100_000 + (4 << 20), "{largest} bytes");
}

/// The environment variable that makes this executable act as the controller that the kill test terminates. It holds
/// that controller's directory.
const VICTIM: &str = "RAFT_TEST_VICTIM_DIR";
/// The environment variable that holds the first number that the kill test's child process proposes.
const VICTIM_FROM: &str = "RAFT_TEST_VICTIM_FROM";

/// Larger than any number that the killed controller proposes.
const SENTINEL: u64 = 99_999;

/// Not a real test, but the controller process that the next test starts and kills.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child_process_for_the_kill_test() {
    let Some(dir) = std::env::var_os(VICTIM) else {
        return;
    };
    let from: u64 = std::env::var(VICTIM_FROM).unwrap().parse().unwrap();
    let raft = start_single(Path::new(&dir)).await;
    println!("\nleading");
    let proposers = (0..8).map(|proposer| {
        let raft = raft.clone();
        tokio::spawn(async move {
            for number in (from + proposer..).step_by(8) {
                raft.propose(increment(number)).await.unwrap();
                println!("\nacknowledged {number}");
                if number % 256 == 0 {
                    raft.snapshot().await.unwrap();
                }
            }
        })
    });
    for proposer in proposers.collect::<Vec<_>>() {
        proposer.await.unwrap();
    }
}

#[test]
fn acknowledged_commands_survive_a_kill_at_any_moment() {
    let seed = fixtures::seeds(1).start;
    println!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let (mut acknowledged, mut from) = (Vec::new(), 0);
    for round in 0..40 {
        let mut victim = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "alone::child_process_for_the_kill_test", "--nocapture"])
            .env(VICTIM, dir.path())
            .env(VICTIM_FROM, from.to_string())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(victim.stdout.take().unwrap())
            .lines()
            .map(Result::unwrap);
        // Usually kill the process during a write, but sometimes during startup.
        if random.u32(0..8) > 0 {
            assert!(
                lines.any(|line| line == "leading"),
                "round {round}, seed {seed}: the victim did not lead"
            );
        }
        std::thread::sleep(Duration::from_micros(random.u64(0..60_000)));
        victim.kill().unwrap();
        victim.wait().unwrap();
        for line in lines {
            let number = line
                .strip_prefix("acknowledged ")
                .and_then(|number| number.parse::<u64>().ok());
            acknowledged.extend(number);
        }
        let state = runtime.block_on(async {
            let raft = start_single(dir.path()).await;
            // Propose a new command, so that everything before it is applied.
            raft.propose(increment(SENTINEL)).await.unwrap();
            let state = raft.watch().borrow().clone();
            raft.shutdown().await;
            state
        });
        // Continue after the highest applied number, so that no command is proposed twice even if it was never
        // acknowledged.
        from = state
            .told
            .range(..SENTINEL)
            .next_back()
            .map_or(0, |(last, _)| last + 1);
        for number in &acknowledged {
            let times = state.told.get(number);
            assert_eq!(
                times,
                Some(&1),
                "round {round}, seed {seed}: {number} was acknowledged"
            );
        }
    }
    println!(
        "40 kills, {} acknowledged commands, none lost",
        acknowledged.len()
    );
    assert!(acknowledged.len() > 100);
}
