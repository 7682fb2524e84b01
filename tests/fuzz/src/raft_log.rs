//! Fuzzes recovery of the Raft log. An intact log must return everything that was written. A damaged log must return an
//! error or a prefix of the entries, and a torn final write must never cause an error. A recovered log must have no
//! gaps, accept writes, and be unchanged when reopened.
//!
//! Each input line becomes one batch of records with a valid checksum. A line is either JSON, or letters that stand for
//! valid records.

use std::sync::Arc;

use cluster::State;
use raft::{
    Types,
    log::{Disk as _, Record, StoreError, Wal, sim::SimDisk},
};
use serde_json::{Value, from_value, json};

use crate::input::split;

type Log = Wal<Types<State>>;

pub(crate) fn run(input: &[u8]) {
    let (content, mut choices) = split(input);
    let mut model = Model::default();
    let (mut frames, mut is_modelled) = (Vec::new(), true);
    for line in content.split(|byte| *byte == b'\n').take(32) {
        frames.push(if line.starts_with(b"{") {
            is_modelled = false;
            Frame::new(line, frames.is_empty())
        } else {
            model.batch(line, frames.is_empty())
        });
    }
    let whole = recover(&segments(&frames));
    if is_modelled {
        let whole = whole.as_ref().expect("a valid log is refused");
        assert_eq!(whole.indexes, (model.first..model.next).collect::<Vec<_>>());
        assert_eq!(whole.vote, model.vote());
    }
    if choices.is_empty() || whole.is_err() {
        return;
    }

    let mut files = segments(&frames);
    let newest = files.len() - 1;
    let chosen = newest - choices.below(files.len());
    let intact = files[chosen].clone();
    choices.damage(&mut files[chosen]);
    let last_write = intact.len().saturating_sub(frames.last().unwrap().bytes.len());
    let is_torn = is_modelled && chosen == newest && files[chosen].starts_with(&intact[..last_write]);
    match recover(&files) {
        Ok(found) => {
            let shortest = if is_torn { frames.len() - 1 } else { 0 };
            let is_prefix = |count| recover(&segments(&frames[..count])).is_ok_and(|prefix| prefix == found);
            assert!(
                (shortest..=frames.len()).rev().any(is_prefix),
                "not a prefix: {found:?}"
            );
        }
        Err(error) => assert!(!is_torn && (error.is_damage() || !is_modelled), "{error}"),
    }
}

#[derive(Debug, PartialEq)]
struct Contents {
    vote: Value,
    indexes: Vec<u64>,
    /// The entries, and the purged, last and committed log ids.
    rest: Value,
}

fn open(disk: &SimDisk) -> Result<(Log, Contents), StoreError> {
    let (log, found) = Log::open(Arc::new(disk.clone()))?;
    let (memory, indexes) = (found.metadata, Vec::from_iter(found.entries.keys().copied()));
    let (purged, last) = (memory.purged.map(|id| id.index), memory.last.map(|id| id.index));
    assert!(
        indexes.windows(2).all(|pair| pair[1] - pair[0] == 1),
        "a gap: {indexes:?}"
    );
    assert_eq!(indexes.last().copied().or(purged), last, "the last entry");
    let entries = Vec::from_iter(found.entries.values());
    let contents = Contents {
        vote: json!(memory.vote),
        rest: json!([memory.purged, memory.last, memory.committed, entries]),
        indexes,
    };
    Ok((log, contents))
}

/// Opens a log with these files, and checks that it can be used afterwards.
fn recover(files: &[Vec<u8>]) -> Result<Contents, StoreError> {
    let disk = SimDisk::new();
    for (number, bytes) in (1_u64..).zip(files) {
        let mut file = disk.create(&format!("log-{number:016x}")).unwrap();
        file.write_at(0, &[bytes, &[0; 160][..]].concat()).unwrap();
    }
    let (mut log, contents) = open(&disk)?;
    // Mark the disk as full, so that the log cannot extend its files and they stay short.
    disk.set_full(true);
    let vote = vote(99);
    log.write(vec![Record::Vote(from_value(vote.clone()).unwrap())])
        .unwrap();
    let (_, again) = open(&disk).expect("a recovered log cannot be opened again");
    assert_eq!((again.vote, &again.rest), (vote, &contents.rest));
    Ok(contents)
}

struct Frame {
    bytes: Vec<u8>,
    begins_segment: bool,
}

impl Frame {
    fn new(payload: &[u8], is_first: bool) -> Self {
        let length = u32::try_from(payload.len()).unwrap().to_le_bytes();
        let sum = crc32fast::hash(&[&length, payload].concat()).to_le_bytes();
        Self {
            bytes: [&length, &sum, payload].concat(),
            begins_segment: is_first || payload.starts_with(br#"{"v":1,"body":[{"begin""#),
        }
    }
}

fn segments(frames: &[Frame]) -> Vec<Vec<u8>> {
    let files = frames.chunk_by(|_, next| !next.begins_segment);
    let bytes = |frames: &[Frame]| Vec::from_iter(frames.iter().map(|frame| &frame.bytes[..])).concat();
    files.map(bytes).collect()
}

/// The expected state of the log, which has the entries `first..next`.
#[derive(Default)]
struct Model {
    term: u64,
    first: u64,
    next: u64,
}

impl Model {
    /// Builds a batch from letters. A leading `s` starts a segment, `v` votes, `t` truncates, `p` purges, `c` commits,
    /// and anything else appends an entry.
    fn batch(&mut self, letters: &[u8], is_first: bool) -> Frame {
        let mut records = Vec::new();
        if is_first || letters.starts_with(b"s") {
            let (purged, last) = (id_before(self.first), id_before(self.next));
            records.push(json!({"begin": {"vote": self.vote(), "purged": purged, "last": last}}));
        }
        for letter in letters.iter().take(8) {
            records.push(match letter {
                b'v' => {
                    self.term += 1;
                    json!({"vote": self.vote()})
                }
                b't' => {
                    self.next = self.first.max(self.next.saturating_sub(2));
                    json!({"truncate": {"after": id_before(self.next)}})
                }
                b'p' => {
                    self.first += 2;
                    self.next = self.next.max(self.first);
                    json!({"purge": id_before(self.first)})
                }
                b'c' if self.next > 0 => json!({"committed": id_before(self.next)}),
                _ => {
                    self.next += 1;
                    json!({"entry": {"log_id": id_before(self.next), "payload": "Blank"}})
                }
            });
        }
        let payload = format!(r#"{{"v":1,"body":{}}}"#, Value::Array(records));
        Frame::new(payload.as_bytes(), is_first)
    }

    fn vote(&self) -> Value {
        if self.term == 0 {
            Value::Null
        } else {
            vote(self.term)
        }
    }
}

fn leader(term: u64) -> Value {
    json!({"term": term, "node_id": format!("{:032x}", 1)})
}

fn vote(term: u64) -> Value {
    json!({"leader_id": leader(term), "committed": false})
}

/// Returns the id of the entry before `index`, or null if there is none.
fn id_before(index: u64) -> Value {
    let id = |index| json!({"leader_id": leader(1), "index": index});
    index.checked_sub(1).map_or(Value::Null, id)
}
