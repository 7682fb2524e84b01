//! Tests that erased data is removed from the disk. The clock is paused.

use std::time::Duration;

use raft::{
    RaftHandle,
    log::{Disk as _, sim::SimDisk},
};

use crate::raft_support::{ERASE, Increment, KEEP, Numbers, increment, start_single_on};

const NAME: &str = "Wilhelmina";

fn has_name(disk: &SimDisk) -> bool {
    let files = disk
        .list()
        .unwrap()
        .into_iter()
        .filter_map(|name| disk.read(&name).ok());
    files
        .into_iter()
        .any(|file| String::from_utf8_lossy(&file).contains(NAME))
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let wait = wait::Wait::up_to(Duration::from_secs(600)).every(Duration::from_millis(100));
    wait.until_async(what, async || condition()).await;
}

/// Stores [`NAME`] in the log and in a snapshot, and then erases it from the state.
async fn store_and_erase(disk: &SimDisk) -> RaftHandle<Numbers> {
    let raft = start_single_on(disk.clone()).await;
    let ballast = NAME.to_owned();
    raft.propose(Increment {
        number: KEEP,
        ballast,
    })
    .await
    .unwrap();
    raft.snapshot().await.unwrap();
    until("a snapshot", || {
        disk.list()
            .unwrap()
            .iter()
            .any(|name| name.starts_with("snapshot-"))
    })
    .await;
    raft.propose(increment(ERASE)).await.unwrap();
    assert!(has_name(disk));
    raft
}

#[tokio::test(start_paused = true)]
async fn erased_data_is_removed_from_disk_under_load() {
    let disk = SimDisk::new();
    let raft = store_and_erase(&disk).await;
    let mut applied = 2;
    while has_name(&disk) {
        raft.propose(increment(1)).await.unwrap();
        applied += 1;
        assert!(applied < 200, "the name is still on the disk");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    raft.shutdown().await;
    let raft = start_single_on(disk).await;
    assert_eq!(raft.watch().borrow().applied, applied);
}

#[tokio::test(start_paused = true)]
async fn erasing_continues_after_a_power_cut_at_any_moment() {
    for half_seconds in 0..16 {
        let disk = SimDisk::new();
        let before = store_and_erase(&disk).await;
        tokio::time::sleep(Duration::from_millis(500 * half_seconds)).await;
        let disk = disk.crash(half_seconds);
        drop(before);
        let raft = start_single_on(disk.clone()).await;
        until("the name to leave the disk", || !has_name(&disk)).await;
        assert_eq!(raft.watch().borrow().applied, 2);
    }
}
