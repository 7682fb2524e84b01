//! Tests the log on a disk that loses power, and on one that corrupts its content.

use std::sync::Arc;

use openraft::{Entry, EntryPayload, LogId, Vote, vote::RaftLeaderId};
use raft::{
    Enveloped,
    log::{Disk, Record, Recovered, StoreError, Wal, sim::SimDisk},
};

use crate::raft_support::{self, TestTypes, increment};

type Leader = openraft::impls::leader_id_adv::LeaderId<u64, u64>;

fn id(index: u64) -> LogId<Leader> {
    LogId::new(Leader::new(1, 7), index)
}

fn entry(index: u64) -> Record<TestTypes> {
    Record::Entry(Entry {
        log_id: id(index),
        payload: EntryPayload::Normal(Enveloped(increment(index))),
    })
}

fn vote(term: u64) -> Record<TestTypes> {
    Record::Vote(Vote::new(term, 7))
}

fn open(disk: &SimDisk) -> Result<(Wal<TestTypes>, Recovered<TestTypes>), StoreError> {
    Wal::open(Arc::new(disk.clone()))
}

fn indexes(recovered: &Recovered<TestTypes>) -> Vec<u64> {
    recovered.entries.keys().copied().collect()
}

/// The name of the first log file.
const FIRST: &str = "log-0000000000000001";

/// Returns the length of the first log file without its trailing zeros.
fn used_bytes(disk: &SimDisk) -> usize {
    disk.read(FIRST)
        .unwrap()
        .iter()
        .rposition(|&byte| byte != 0)
        .map_or(0, |last| last + 1)
}

/// Creates a log of five single-entry batches. Also returns the start offset of the first batch, followed by the end
/// offset of each.
fn five_batches() -> (SimDisk, Vec<usize>) {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    let mut ends = vec![used_bytes(&disk)];
    for index in 0..5 {
        wal.write(vec![entry(index)]).unwrap();
        ends.push(used_bytes(&disk));
    }
    (disk, ends)
}

#[test]
fn written_records_survive_a_restart() {
    let disk = SimDisk::new();
    let (mut wal, recovered) = open(&disk).unwrap();
    assert!(recovered.fresh);
    wal.write(vec![vote(3), entry(0), entry(1)]).unwrap();
    wal.write(vec![entry(2), Record::Committed(id(1))]).unwrap();
    drop(wal);

    let (_, recovered) = open(&disk).unwrap();
    assert_eq!(indexes(&recovered), [0, 1, 2]);
    assert_eq!(recovered.metadata.vote, Some(Vote::new(3, 7)));
    assert_eq!(recovered.metadata.committed, Some(id(1)));
    assert_eq!(recovered.metadata.last, Some(id(2)));
    assert_eq!((recovered.fresh, recovered.torn_write), (false, None));
}

#[test]
fn whatever_a_restart_reads_survives_a_power_cut() {
    for seed in 0..20 {
        // The process is killed after it has created a segment and written to it, but before it has synced either.
        let disk = SimDisk::new();
        let (source, _) = five_batches();
        let mut file = disk.create(FIRST).unwrap();
        file.write_at(0, &source.read(FIRST).unwrap()).unwrap();
        assert_eq!(indexes(&open(&disk).unwrap().1), [0, 1, 2, 3, 4]);
        assert_eq!(
            indexes(&open(&disk.crash(seed)).unwrap().1),
            [0, 1, 2, 3, 4],
            "{seed}"
        );
    }
}

#[test]
fn truncated_entries_do_not_reappear_after_reopening_the_log() {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    wal.write((0..10).map(entry).collect()).unwrap();
    wal.write(vec![Record::Truncate { after: Some(id(4)) }, entry(5)])
        .unwrap();
    assert_eq!(indexes(&open(&disk).unwrap().1), [0, 1, 2, 3, 4, 5]);

    wal.write(vec![Record::Truncate { after: None }]).unwrap();
    let (_, recovered) = open(&disk).unwrap();
    assert_eq!((indexes(&recovered), recovered.metadata.last), (vec![], None));
}

#[test]
fn entries_can_be_appended_after_purging_the_whole_log() {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    wal.write((0..10).map(entry).collect()).unwrap();
    wal.write(vec![Record::Purge(id(500))]).unwrap();
    wal.write(vec![entry(501)]).unwrap();

    let (_, recovered) = open(&disk).unwrap();
    assert_eq!(
        (indexes(&recovered), recovered.metadata.purged),
        (vec![501], Some(id(500)))
    );
}

#[test]
fn a_batch_costs_one_sync_and_one_small_write() {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    let before = disk.counts();
    wal.write(vec![entry(0)]).unwrap();
    let after = disk.counts();
    assert_eq!(
        (after.syncs - before.syncs, after.changes - before.changes),
        (1, 1)
    );
    assert!(
        after.bytes - before.bytes < 400,
        "{} bytes",
        after.bytes - before.bytes
    );
}

#[test]
fn opening_an_intact_log_writes_nothing() {
    let (disk, _) = five_batches();
    let before = disk.counts();
    drop(open(&disk).unwrap());
    assert_eq!(disk.counts().changes, before.changes);
}

#[test]
fn purging_removes_whole_segments_and_keeps_the_log_small() {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    wal.write(vec![vote(9)]).unwrap();
    let mut largest = 0;
    for index in 0..20_000 {
        wal.write(vec![entry(index)]).unwrap();
        if index % 1000 == 999 {
            wal.write(vec![Record::Purge(id(index - 100))]).unwrap();
            largest = largest.max(disk.size());
        }
    }
    assert!(largest < 2 << 20, "{largest} bytes");
    let (_, recovered) = open(&disk).unwrap();
    assert_eq!(indexes(&recovered), (19_900..20_000).collect::<Vec<_>>());
    assert_eq!(
        recovered.metadata.vote,
        Some(Vote::new(9, 7)),
        "the vote outlives the segment it was cast in"
    );
}

#[test]
fn truncating_the_last_batch_loses_only_that_batch() {
    let (_, ends) = five_batches();
    for length in ends[4]..ends[5] {
        let (disk, _) = five_batches();
        disk.damage(FIRST, |file| file.truncate(length));
        let (mut wal, recovered) = open(&disk).unwrap();
        assert_eq!(indexes(&recovered), [0, 1, 2, 3], "cut at {length}");
        assert_eq!(
            recovered.torn_write.map(|cut| cut.offset),
            (length > ends[4]).then_some(ends[4])
        );
        // The log continues as if the entry had never been written.
        wal.write(vec![entry(4), entry(5)]).unwrap();
        assert_eq!(
            indexes(&open(&disk).unwrap().1),
            [0, 1, 2, 3, 4, 5],
            "cut at {length}"
        );
    }
}

#[test]
fn corrupting_the_last_batch_loses_only_that_batch() {
    let (_, ends) = five_batches();
    for at in ends[4]..ends[5] {
        let (disk, _) = five_batches();
        disk.damage(FIRST, |file| file[at] ^= 0x5a);
        let (mut wal, recovered) = open(&disk).unwrap();
        assert_eq!(indexes(&recovered), [0, 1, 2, 3], "flipped {at}");
        wal.write(vec![entry(4)]).unwrap();
        assert_eq!(indexes(&open(&disk).unwrap().1), [0, 1, 2, 3, 4], "flipped {at}");
    }
}

#[test]
fn corruption_before_the_last_batch_is_reported_with_its_location() {
    let (_, ends) = five_batches();
    for at in 0..ends[4] {
        let (disk, _) = five_batches();
        disk.damage(FIRST, |file| file[at] ^= 0x5a);
        let begin = ends.iter().rfind(|&&end| end <= at).copied().unwrap_or(0);
        let error = open(&disk).unwrap_err();
        let StoreError::Damaged { file, offset } = &error else {
            panic!("flipped {at}: {error}")
        };
        assert_eq!((file.as_str(), *offset), (FIRST, begin), "flipped {at}");
        assert!(error.to_string().contains("restore a backup"), "{error}");
    }
}

#[test]
fn garbage_after_the_last_batch_is_discarded() {
    let (disk, ends) = five_batches();
    disk.damage(FIRST, |file| file[ends[5] + 700] = 1);
    let (_, recovered) = open(&disk).unwrap();
    assert_eq!(indexes(&recovered), [0, 1, 2, 3, 4]);
    assert_eq!(recovered.torn_write.unwrap().offset, ends[5]);
}

/// Creates an unpurged log with two closed segments and one open segment. Also returns the number of entries.
fn three_segments() -> (SimDisk, u64) {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    let mut entries = 0;
    while disk.list().unwrap().len() < 3 {
        wal.write((entries..entries + 50).map(entry).collect()).unwrap();
        entries += 50;
    }
    (disk, entries)
}

#[test]
fn truncation_of_an_older_segment_is_reported_as_damage() {
    const SECOND: &str = "log-0000000000000002";
    let (disk, _) = three_segments();
    let content = disk.read(SECOND).unwrap();
    let end = content.iter().rposition(|&byte| byte != 0).unwrap() + 1;
    for cut in [0, 1, 200, end / 2, end - 1] {
        let (disk, _) = three_segments();
        disk.damage(SECOND, |file| file.truncate(cut));
        let error = open(&disk).unwrap_err();
        assert!(
            matches!(&error, StoreError::Damaged { file, .. } if file == SECOND),
            "cut at {cut}: {error}"
        );
    }
    // A segment that loses its whole last batch looks intact. Only the next segment's first record reveals the loss.
    let (disk, _) = three_segments();
    let magic = br#"{"v":1,"#;
    let last = content
        .windows(magic.len())
        .rposition(|window| window == magic)
        .unwrap();
    disk.damage(SECOND, |file| file.truncate(last.min(end) - 8));
    assert!(matches!(open(&disk).unwrap_err(), StoreError::Damaged { file, .. } if file == SECOND));
}

#[test]
fn missing_segment_is_an_error_unless_it_was_fully_purged() {
    let (disk, _) = three_segments();
    disk.remove(FIRST).unwrap();
    let error = open(&disk).unwrap_err();
    assert!(
        matches!(&error, StoreError::Missing { file } if file == FIRST),
        "{error}"
    );

    let (disk, entries) = three_segments();
    let (mut wal, _) = open(&disk).unwrap();
    wal.write(vec![Record::Purge(id(entries - 10))]).unwrap();
    assert_eq!(disk.list().unwrap(), ["log-0000000000000003"]);
    let (_, recovered) = open(&disk).unwrap();
    assert_eq!(indexes(&recovered), (entries - 9..entries).collect::<Vec<_>>());
}

#[test]
fn log_in_a_newer_format_is_rejected_and_left_unchanged() {
    let (disk, ends) = five_batches();
    // Change the last frame's format version to 2, and update its checksum to match.
    disk.damage(FIRST, |file| {
        let frame = ends[4]..ends[5];
        file[frame.start + 8 + 5] = b'2';
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&file[frame.start..frame.start + 4]);
        hasher.update(&file[frame.start + 8..frame.end]);
        file[frame.start + 4..frame.start + 8].copy_from_slice(&hasher.finalize().to_le_bytes());
    });
    let before = disk.read(FIRST).unwrap();
    let error = open(&disk).unwrap_err();
    assert!(matches!(error, StoreError::Unreadable { .. }), "{error}");
    assert_eq!(disk.read(FIRST).unwrap(), before);
}

#[test]
fn a_disk_is_not_written_again_after_an_error() {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    wal.write(vec![entry(0)]).unwrap();
    disk.fail_after(0);
    assert!(matches!(
        wal.write(vec![entry(1)]).unwrap_err(),
        StoreError::Disk { action: "sync", .. }
    ));
    let before = disk.counts();
    assert!(matches!(
        wal.write(vec![entry(2)]).unwrap_err(),
        StoreError::Stopped
    ));
    assert_eq!(disk.counts(), before);
}

#[test]
fn log_reopens_after_a_power_cut_during_creation_or_repair() {
    for (syncs, seed) in (0..2).flat_map(|syncs| (0..20).map(move |seed| (syncs, seed))) {
        let disk = SimDisk::new();
        disk.fail_after(syncs);
        open(&disk).unwrap_err();
        let (mut wal, _) = open(&disk.crash(seed)).unwrap_or_else(|error| panic!("{syncs}, {seed}: {error}"));
        wal.write(vec![entry(0)]).unwrap();
    }
    let (_, ends) = five_batches();
    for seed in 0..20 {
        let (disk, _) = five_batches();
        disk.damage(FIRST, |file| file[ends[4] + 20] ^= 1);
        disk.fail_after(0);
        open(&disk).unwrap_err();
        let (_, recovered) = open(&disk.crash(seed)).unwrap();
        assert_eq!(indexes(&recovered), [0, 1, 2, 3], "{seed}");
    }
}

#[test]
fn votes_can_be_written_to_a_full_disk_even_after_power_cuts() {
    // Vary the number of entries, because votes must fit no matter how full the segment is.
    for entries in (0..70).step_by(5) {
        let mut disk = SimDisk::new();
        let (mut wal, _) = open(&disk).unwrap();
        for index in 0..entries {
            wal.write(vec![large_entry(index)]).unwrap();
        }
        wal.write(vec![vote(1)]).unwrap();
        disk.set_full(true);
        for term in (2..16).step_by(2) {
            // The power fails while this vote is written.
            disk.fail_after(0);
            wal.write(vec![vote(term)]).unwrap_err();
            disk = disk.crash(term);
            let recovered;
            (wal, recovered) = open(&disk).unwrap();
            assert_eq!(recovered.entries.len() as u64, entries);
            let found = recovered.metadata.vote.unwrap().leader_id.term;
            assert!(found == term || found == term - 1, "{found} instead of {term}");
            wal.write(vec![vote(term + 1)])
                .unwrap_or_else(|error| panic!("{entries} entries, term {term}: {error}"));
        }
    }
}

#[test]
fn new_segment_is_postponed_while_the_disk_is_full() {
    let disk = SimDisk::new();
    let (mut wal, _) = open(&disk).unwrap();
    let mut next = 0;
    while used_bytes(&disk) < 512 * 1024 {
        wal.write((next..next + 10).map(large_entry).collect()).unwrap();
        next += 10;
    }
    disk.set_full(true);
    wal.write(vec![large_entry(next)]).unwrap();
    assert_eq!(disk.list().unwrap(), [FIRST]);
    disk.set_full(false);
    wal.write(vec![large_entry(next + 1)]).unwrap();
    assert_eq!(disk.list().unwrap().len(), 2);
    assert_eq!(
        indexes(&open(&disk).unwrap().1),
        (0..next + 2).collect::<Vec<_>>()
    );
}

/// Simulates four power cuts. Before each one, writes and purges entries at random, and afterwards checks which entries
/// survived. Returns the number of acknowledged entries, or a description of the lost data.
fn run_power_cuts(seed: u64, skip_syncs: bool) -> Result<u64, String> {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut disk = SimDisk::new();
    // The log has acknowledged the entries `first..next`, and a vote in `term`.
    let (mut first, mut next, mut term) = (0, 0, 0);
    let mut acknowledged = 0;
    for cycle in 0..4 {
        let (mut wal, recovered) = open(&disk).map_err(|error| format!("life {cycle}: {error}"))?;
        let found = indexes(&recovered);
        let end = found.last().map_or(first, |last| last + 1);
        if found != (first..end).collect::<Vec<_>>() || end < next {
            return Err(format!(
                "life {cycle}: entries {first} to {next} expected, found {found:?}"
            ));
        }
        let found_term = recovered.metadata.vote.map_or(0, |vote| vote.leader_id.term);
        if found_term != term {
            return Err(format!(
                "life {cycle}: a vote in term {term} expected, found {found_term}"
            ));
        }
        next = end;
        if skip_syncs {
            disk.skip_syncs();
        }
        for _ in 0..random.u64(1..40) {
            match random.u32(0..20) {
                0 if next > first => {
                    let upto = random.u64(first..next);
                    wal.write(vec![Record::Purge(id(upto))]).unwrap();
                    first = upto + 1;
                }
                1 => {
                    term += 1;
                    wal.write(vec![vote(term)]).unwrap();
                }
                _ => {
                    let count = random.u64(1..30);
                    wal.write((next..next + count).map(large_entry).collect())
                        .unwrap();
                    next += count;
                    acknowledged += count;
                }
            }
        }
        // One more batch that is never acknowledged, because the power fails while it is written.
        disk.fail_after(0);
        wal.write((next..next + random.u64(1..30)).map(large_entry).collect())
            .unwrap_err();
        disk = disk.crash(random.u64(..));
    }
    Ok(acknowledged)
}

/// Returns a large entry, so that the writes between two power cuts span several segments.
fn large_entry(index: u64) -> Record<TestTypes> {
    let command = raft_support::Increment {
        number: index,
        ballast: "x".repeat(2000),
    };
    Record::Entry(Entry {
        log_id: id(index),
        payload: EntryPayload::Normal(Enveloped(command)),
    })
}

#[test]
fn acknowledged_writes_survive_a_power_cut_at_any_moment() {
    let mut acknowledged = 0;
    for seed in 0..100 {
        acknowledged += run_power_cuts(seed, false).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
    assert!(acknowledged > 50_000);
    println!("{acknowledged} acknowledged entries, none lost");
}

#[test]
fn power_cut_test_detects_data_loss_if_syncs_are_skipped() {
    let found = (0..20)
        .filter(|seed| run_power_cuts(*seed, true).is_err())
        .count();
    assert!(found > 15, "{found} of 20");
}
