//! Tests the log and the state machine through openraft's interfaces.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use openraft::{
    Entry, EntryPayload, LogId, RaftLogReader, RaftSnapshotBuilder, StorageError, Vote,
    alias::EntryOf,
    storage::{IOFlushed, RaftLogStorage, RaftLogStorageExt, RaftStateMachine},
    testing::log::{StoreBuilder, Suite},
    type_config::TypeConfigExt,
    vote::RaftLeaderId,
};
use parking_lot::{Condvar, Mutex};
use raft::{
    Enveloped,
    log::{
        Disk, DiskFile, LogEvent, LogStore, RealDisk, StoreError,
        sim::{Latency, SimDisk},
    },
    machine::MachineStore,
};
use tokio::time::Instant;

use crate::raft_support::{Numbers, TestTypes, increment};

type Log = LogStore<TestTypes>;
type Machine = MachineStore<Numbers, u64>;
type Leader = openraft::impls::leader_id_adv::LeaderId<u64, u64>;

fn id(index: u64) -> LogId<Leader> {
    LogId::new(Leader::new(1, 7), index)
}

fn entry(index: u64) -> EntryOf<TestTypes> {
    Entry {
        log_id: id(index),
        payload: EntryPayload::Normal(Enveloped(increment(index))),
    }
}

fn open(disk: impl Disk + Clone) -> Result<(Log, Machine), StoreError> {
    let (log, opened) = LogStore::open(Arc::new(disk.clone()), |_| {})?;
    Ok((log, MachineStore::open(Arc::new(disk), &opened)?))
}

struct OnRealDisk;

impl StoreBuilder<TestTypes, Log, Machine, tempfile::TempDir> for OnRealDisk {
    async fn build(&self) -> Result<(tempfile::TempDir, Log, Machine), StorageError<TestTypes>> {
        let dir = tempfile::tempdir().unwrap();
        let (log, machine) = open(RealDisk::new(dir.path()).unwrap()).unwrap();
        Ok((dir, log, machine))
    }
}

struct OnSimDisk;

impl StoreBuilder<TestTypes, Log, Machine> for OnSimDisk {
    async fn build(&self) -> Result<((), Log, Machine), StorageError<TestTypes>> {
        let (log, machine) = open(SimDisk::new()).unwrap();
        Ok(((), log, machine))
    }
}

#[tokio::test]
async fn openraft_storage_tests_pass_on_a_real_disk() {
    Suite::test_all(OnRealDisk).await.unwrap();
}

#[tokio::test]
async fn openraft_storage_tests_pass_on_a_simulated_disk() {
    Suite::test_all(OnSimDisk).await.unwrap();
}

/// A disk that counts its syncs, and blocks them while the test keeps its gate closed.
#[derive(Clone, Debug)]
struct GatedDisk {
    disk: RealDisk,
    gate: Arc<(Mutex<bool>, Condvar)>,
    syncs: Arc<AtomicU64>,
}

impl GatedDisk {
    fn new(dir: &tempfile::TempDir) -> Self {
        let disk = RealDisk::new(dir.path()).unwrap();
        Self {
            disk,
            gate: Arc::new((Mutex::new(true), Condvar::new())),
            syncs: Arc::default(),
        }
    }

    fn set_open(&self, open: bool) {
        *self.gate.0.lock() = open;
        self.gate.1.notify_all();
    }
}

struct GatedFile {
    file: Box<dyn DiskFile>,
    disk: GatedDisk,
}

impl DiskFile for GatedFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, bytes)
    }
    fn sync(&mut self) -> io::Result<()> {
        self.disk.syncs.fetch_add(1, Ordering::SeqCst);
        self.disk
            .gate
            .1
            .wait_while(&mut self.disk.gate.0.lock(), |open| !*open);
        self.file.sync()
    }
}

impl Disk for GatedDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.disk.read(name)
    }
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(GatedFile {
            file: self.disk.create(name)?,
            disk: self.clone(),
        }))
    }
    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(GatedFile {
            file: self.disk.open(name)?,
            disk: self.clone(),
        }))
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }
    fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }
}

/// openraft's test suite does not check that entries are readable as soon as `append` returns. In release builds,
/// openraft silently skips entries that are not.
#[tokio::test]
async fn entries_are_readable_immediately_but_acknowledged_once_durable() {
    let dir = tempfile::tempdir().unwrap();
    let disk = GatedDisk::new(&dir);
    let (mut log, _) = open(disk.clone()).unwrap();
    disk.set_open(false);
    let (sender, mut receiver) = TestTypes::oneshot();
    log.append([entry(0), entry(1)], IOFlushed::signal(sender))
        .await
        .unwrap();

    let mut reader = log.get_log_reader().await;
    assert_eq!(reader.try_get_log_entries(0..2).await.unwrap().len(), 2);
    assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(id(1)));
    let early = tokio::time::timeout(Duration::from_millis(50), &mut receiver).await;
    assert!(early.is_err(), "nothing is durable yet");

    disk.set_open(true);
    receiver.await.unwrap().unwrap();
}

#[tokio::test]
async fn log_reports_being_busy_while_a_sync_is_stalled() {
    let dir = tempfile::tempdir().unwrap();
    let disk = GatedDisk::new(&dir);
    let (mut log, _) = open(disk.clone()).unwrap();
    disk.set_open(false);
    let (sender, receiver) = TestTypes::oneshot();
    log.append([entry(0)], IOFlushed::signal(sender)).await.unwrap();
    wait::until_async("the stall to be reported", async || {
        log.busy_for() >= Duration::from_millis(20)
    })
    .await;
    disk.set_open(true);
    receiver.await.unwrap().unwrap();
    wait::until_async("the stall to end", async || log.busy_for().is_zero()).await;
}

#[tokio::test]
async fn writes_that_arrive_during_a_sync_are_batched_together() {
    let dir = tempfile::tempdir().unwrap();
    let disk = GatedDisk::new(&dir);
    let (mut log, _) = open(disk.clone()).unwrap();
    disk.set_open(false);
    let before = disk.syncs.load(Ordering::SeqCst);
    let mut receivers = Vec::new();
    for index in 0..50 {
        let (sender, receiver) = TestTypes::oneshot();
        log.append([entry(index)], IOFlushed::signal(sender))
            .await
            .unwrap();
        receivers.push(receiver);
        if index == 0 {
            wait::until_async("the first sync", async || {
                disk.syncs.load(Ordering::SeqCst) > before
            })
            .await;
        }
    }
    disk.set_open(true);
    for receiver in receivers {
        receiver.await.unwrap().unwrap();
    }
    assert_eq!(
        disk.syncs.load(Ordering::SeqCst) - before,
        2,
        "one for the first, one for the other 49"
    );
}

#[tokio::test]
async fn a_stored_vote_is_not_written_again() {
    let disk = SimDisk::new();
    let (mut log, _) = open(disk.clone()).unwrap();
    log.save_vote(&Vote::new(4, 7)).await.unwrap();
    let before = disk.counts();
    log.save_vote(&Vote::new(4, 7)).await.unwrap();
    assert_eq!(disk.counts(), before);
}

/// Every sync takes this long on a slow disk.
const SECOND: Duration = Duration::from_secs(1);

fn slow_disk() -> SimDisk {
    let disk = SimDisk::new();
    let slow = Latency {
        usual: SECOND,
        stall: SECOND,
        stall_one_in: 1,
    };
    disk.set_latency(slow, 1);
    disk
}

#[tokio::test(start_paused = true)]
async fn recording_an_election_win_does_not_wait_for_the_disk() {
    let disk = slow_disk();
    let (mut log, _) = open(disk.clone()).unwrap();
    let started = Instant::now();
    log.save_vote(&Vote::new(4, 7)).await.unwrap();
    let took = started.elapsed();
    assert!(took >= SECOND, "the vote must be synced: {took:?}");
    log.save_vote(&Vote::new_committed(4, 7)).await.unwrap();
    assert_eq!(started.elapsed(), took);
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new_committed(4, 7)));

    // A vote for a different term or candidate does wait for a sync, even if it is already marked as committed.
    log.save_vote(&Vote::new_committed(5, 8)).await.unwrap();
    assert!(started.elapsed() >= SECOND * 2, "{:?}", started.elapsed());
    let (mut log, _) = open(disk.crash(1)).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new_committed(5, 8)));
}

#[tokio::test(start_paused = true)]
async fn vote_survives_a_power_cut_right_after_an_election() {
    let disk = slow_disk();
    let (mut log, _) = open(disk.clone()).unwrap();
    log.save_vote(&Vote::new(4, 7)).await.unwrap();
    log.save_vote(&Vote::new_committed(4, 7)).await.unwrap();
    let (mut log, _) = open(disk.crash(1)).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new(4, 7)));
}

#[tokio::test(start_paused = true)]
async fn election_win_is_saved_with_the_next_log_entry() {
    let disk = slow_disk();
    let (mut log, _) = open(disk.clone()).unwrap();
    log.save_vote(&Vote::new(4, 7)).await.unwrap();
    log.save_vote(&Vote::new_committed(4, 7)).await.unwrap();
    tokio::time::sleep(SECOND / 10).await;
    let started = Instant::now();
    log.blocking_append([entry(0)]).await.unwrap();
    assert!(started.elapsed() < SECOND * 3 / 2, "{:?}", started.elapsed());
    let (mut log, _) = open(disk.crash(1)).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(Vote::new_committed(4, 7)));
}

#[tokio::test(start_paused = true)]
async fn completed_truncation_survives_a_power_cut() {
    let disk = slow_disk();
    let (mut log, _) = open(disk.clone()).unwrap();
    log.blocking_append((0..10).map(entry)).await.unwrap();
    log.truncate_after(Some(id(4))).await.unwrap();
    let (mut log, _) = open(disk.crash(1)).unwrap();
    assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(id(4)));
}

#[tokio::test]
async fn commit_index_is_not_written_until_the_next_batch() {
    let disk = SimDisk::new();
    let (mut log, _) = open(disk.clone()).unwrap();
    log.blocking_append([entry(0), entry(1)]).await.unwrap();
    let before = disk.counts();
    log.save_committed(Some(id(1))).await.unwrap();
    assert_eq!(disk.counts(), before);
    log.blocking_append([entry(2)]).await.unwrap();

    let (mut log, _) = open(disk.crash(1)).unwrap();
    assert_eq!(log.read_committed().await.unwrap(), Some(id(1)));
}

#[tokio::test]
async fn log_rejects_all_writes_after_a_failed_sync() {
    let disk = SimDisk::new();
    let (mut log, _) = open(disk.clone()).unwrap();
    disk.fail_after(0);
    let error = log.blocking_append([entry(0)]).await.unwrap_err().to_string();
    assert!(error.contains("the card refuses"), "{error}");
    assert!(log.blocking_append([entry(1)]).await.is_err());
    for _ in 0..2 {
        assert!(log.save_vote(&Vote::new(4, 7)).await.is_err());
    }
}

#[tokio::test]
async fn disk_failure_during_a_purge_is_reported_immediately() {
    let disk = SimDisk::new();
    let (notify, mut events) = tokio::sync::mpsc::unbounded_channel();
    let notify = move |event| notify.send(event).unwrap();
    let (mut log, _) = LogStore::<TestTypes>::open(Arc::new(disk.clone()), notify).unwrap();
    log.blocking_append([entry(0)]).await.unwrap();
    disk.fail_after(0);
    log.purge(id(0)).await.unwrap();
    assert!(
        matches!(events.try_recv(), Ok(LogEvent::Failed { reason }) if reason.contains("the card refuses"))
    );
}

/// Applies the entries `from..to` and takes a snapshot.
async fn snapshot(machine: &mut Machine, from: u64, to: u64) {
    let entries = (from..to).map(|index| Ok((entry(index), None)));
    machine.apply(futures_util::stream::iter(entries)).await.unwrap();
    machine
        .get_snapshot_builder()
        .await
        .build_snapshot()
        .await
        .unwrap();
}

#[tokio::test]
async fn newest_snapshot_is_restored_after_a_power_cut() {
    let disk = SimDisk::new();
    let (_, mut machine) = open(disk.clone()).unwrap();
    snapshot(&mut machine, 0, 10).await;
    snapshot(&mut machine, 10, 20).await;
    let disk = disk.crash(3);
    let (_, mut machine) = open(disk.clone()).unwrap();
    assert_eq!(machine.applied_state().await.unwrap().0, Some(id(19)));
    assert_eq!(machine.watch().borrow().applied, 20);
}

#[tokio::test]
async fn power_cut_during_a_snapshot_leaves_the_old_or_new_snapshot_intact() {
    let mut survived = 0;
    for seed in 0..50 {
        let disk = SimDisk::new();
        let (_, mut machine) = open(disk.clone()).unwrap();
        snapshot(&mut machine, 0, 10).await;
        // The power fails while the next snapshot's file or directory is being synced.
        disk.fail_after(seed % 2);
        let entries = (10..20).map(|index| Ok((entry(index), None)));
        machine.apply(futures_util::stream::iter(entries)).await.unwrap();
        machine
            .get_snapshot_builder()
            .await
            .build_snapshot()
            .await
            .unwrap_err();

        let (_, machine) = open(disk.crash(seed)).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let applied = machine.watch().borrow().applied;
        assert!(applied == 10 || applied == 20, "seed {seed}: {applied}");
        survived += applied / 20;
    }
    assert!(survived < 50, "sometimes the new one must be lost");
}

#[tokio::test]
async fn damaged_snapshot_file_is_kept_and_named_in_the_error() {
    let disk = SimDisk::new();
    let (_, mut machine) = open(disk.clone()).unwrap();
    snapshot(&mut machine, 0, 10).await;
    let names = disk.list().unwrap();
    let name = names.iter().find(|name| name.starts_with("snapshot")).unwrap();
    let length = disk.read(name).unwrap().len();
    for at in (0..length).step_by(7) {
        disk.damage(name, |file| file[at] ^= 0x5a);
        let error = open(disk.clone()).unwrap_err();
        assert!(
            matches!(&error, StoreError::Damaged { file, .. } if file == name),
            "flipped {at}: {error}"
        );
        disk.damage(name, |file| file[at] ^= 0x5a);
    }
    assert_eq!(disk.list().unwrap(), names);
    open(disk).unwrap();
}

#[tokio::test]
async fn opening_fails_if_the_log_or_a_required_snapshot_is_missing() {
    let disk = SimDisk::new();
    let (mut log, mut machine) = open(disk.clone()).unwrap();
    log.blocking_append((0..10).map(entry)).await.unwrap();
    snapshot(&mut machine, 0, 10).await;
    log.purge(id(9)).await.unwrap();
    let names = disk.list().unwrap();
    for name in names {
        let disk = SimDisk::new();
        let (mut log, mut machine) = open(disk.clone()).unwrap();
        log.blocking_append((0..10).map(entry)).await.unwrap();
        snapshot(&mut machine, 0, 10).await;
        log.purge(id(9)).await.unwrap();
        disk.remove(&name).unwrap();
        assert!(
            matches!(open(disk).unwrap_err(), StoreError::Missing { .. }),
            "without {name}"
        );
    }
}

#[tokio::test]
async fn an_older_snapshot_never_replaces_a_newer_one() {
    let disk = SimDisk::new();
    let (_, mut machine) = open(disk.clone()).unwrap();
    let entries = (0..10).map(|index| Ok((entry(index), None)));
    machine.apply(futures_util::stream::iter(entries)).await.unwrap();
    let mut slow = machine.get_snapshot_builder().await;
    snapshot(&mut machine, 10, 20).await;
    slow.build_snapshot().await.unwrap();

    let (_, machine) = open(disk).unwrap();
    assert_eq!(machine.watch().borrow().applied, 20);
}

#[tokio::test]
async fn the_state_is_copied_only_while_a_reader_holds_it() {
    let (_, mut machine) = open(SimDisk::new()).unwrap();
    let mut watch = machine.watch();
    let address = Arc::as_ptr(&watch.borrow_and_update());
    machine
        .apply(futures_util::stream::iter([Ok((entry(0), None))]))
        .await
        .unwrap();
    assert_eq!(
        Arc::as_ptr(&watch.borrow_and_update()),
        address,
        "no reader held it, so it changed in place"
    );

    let held = watch.borrow().clone();
    machine
        .apply(futures_util::stream::iter([Ok((entry(1), None))]))
        .await
        .unwrap();
    assert_eq!((held.applied, watch.borrow().applied), (1, 2));
    assert!(watch.has_changed().unwrap());
}
