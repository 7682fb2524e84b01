//! Compares every stored format and message with a golden file, to check that existing data stays readable.
//!
//! A golden file may change only if its format version changes too, or if it gains a field that has a default.
//! `UPDATE_GOLDEN=1 cargo test -p raft --test raft_stored golden::` writes a missing file.

use std::collections::BTreeMap;

use ::raft::{
    Enveloped, Member, Types,
    log::{Batch, Begin, Record},
    machine::SnapshotHeader,
    network::{
        AppendOutcome, AppendRequest, ChunkHeader, ChunkResponse, Content, ProposeRequest, ProposeResponse,
        TransferOutcome, TransferRequest, VoteOutcome, VoteRequest,
    },
};
use api::{NodeId, encoding::versioned::Versioned};
use fixtures::golden;
use openraft::{
    Entry, EntryPayload, LogId, Membership, SnapshotMeta, StoredMembership, Vote,
    alias::EntryOf,
    raft::{self, TransferLeaderError},
    vote::RaftLeaderId,
};

use crate::{
    raft_support::{Increment, Numbers, Tally},
    released,
};

type Leader = openraft::impls::leader_id_adv::LeaderId<u64, NodeId>;
type C = Types<Numbers>;

const ONE: NodeId = NodeId::from_number(1);
const TWO: NodeId = NodeId::from_number(2);

fn matches_golden<T: Versioned>(name: &str, value: &T) {
    golden(env!("CARGO_MANIFEST_DIR"), &format!("raft-{name}"), value);
}

fn vote(committed: bool) -> Vote<Leader> {
    Vote {
        leader_id: Leader::new(3, ONE),
        committed,
    }
}

fn id(index: u64) -> LogId<Leader> {
    LogId::new(Leader::new(3, ONE), index)
}

fn command() -> Enveloped<Increment> {
    Enveloped(Increment {
        number: 42,
        ballast: "x".to_owned(),
    })
}

fn members() -> Membership<NodeId, Member> {
    Membership::new(
        vec![[ONE, TWO].into()],
        BTreeMap::from([(ONE, Member {}), (TWO, Member {})]),
    )
    .unwrap()
}

fn entries() -> Vec<EntryOf<C>> {
    vec![
        Entry {
            log_id: id(8),
            payload: EntryPayload::Blank,
        },
        Entry {
            log_id: id(9),
            payload: EntryPayload::Membership(members()),
        },
        Entry {
            log_id: id(10),
            payload: EntryPayload::Normal(command()),
        },
    ]
}

fn meta() -> SnapshotMeta<Leader, Membership<NodeId, Member>> {
    SnapshotMeta {
        last_log_id: Some(id(10)),
        last_membership: StoredMembership::new(Some(id(9)), members()),
    }
}

#[test]
fn log_records_match_golden_files() {
    let mut records = vec![Record::Begin(Box::new(Begin {
        vote: Some(vote(true)),
        purged: Some(id(6)),
        last: Some(id(7)),
        committed: Some(id(7)),
        acknowledged: None,
    }))];
    records.push(Record::Vote(vote(false)));
    records.extend(entries().into_iter().map(Record::Entry));
    records.push(Record::Committed(id(9)));
    records.push(Record::Truncate { after: Some(id(9)) });
    records.push(Record::Truncate { after: None });
    records.push(Record::Purge(id(9)));
    matches_golden("log-batch", &Batch::<C>(records));
    let successor_begin = Record::Begin(Box::new(Begin {
        vote: Some(vote(false)),
        purged: None,
        last: None,
        committed: None,
        acknowledged: Some(id(7)),
    }));
    matches_golden("log-after-another", &Batch::<C>(vec![successor_begin]));
}

#[test]
fn chunk_messages_match_golden_files() {
    let vote = vote(true);
    for (name, content) in [
        ("append", Content::Append { checksum: 7 }),
        ("snapshot", Content::Snapshot { next_index: 11 }),
    ] {
        let header = ChunkHeader::<Numbers> {
            vote,
            content,
            total: 50_000,
            offset: 16_384,
        };
        matches_golden(&format!("piece-header-{name}"), &header);
    }
    for (name, response) in [
        ("continue", ChunkResponse::<Numbers>::Continue { offset: 16_384 }),
        ("appended", ChunkResponse::Appended(AppendOutcome::Success)),
        ("installed", ChunkResponse::Installed { vote }),
        ("damaged", ChunkResponse::Damaged),
    ] {
        matches_golden(&format!("piece-answer-{name}"), &response);
    }
}

#[test]
fn snapshot_header_matches_its_golden_file() {
    matches_golden("snapshot-header", &SnapshotHeader::<C> { meta: meta() });
}

#[test]
fn append_messages_match_golden_files() {
    let request = raft::AppendEntriesRequest {
        vote: vote(true),
        prev_log_id: Some(id(7)),
        entries: entries(),
        leader_commit: Some(id(8)),
    };
    matches_golden("append-request", &AppendRequest::<Numbers>(request));
    let responses = [
        ("success", AppendOutcome::<Numbers>::Success),
        ("partial", AppendOutcome::PartialSuccess(Some(id(8)))),
        ("conflict", AppendOutcome::Conflict),
        ("higher-vote", AppendOutcome::HigherVote(vote(false))),
    ];
    for (name, response) in responses {
        matches_golden(&format!("append-answer-{name}"), &response);
    }
}

#[test]
fn vote_messages_match_golden_files() {
    let request = VoteRequest::<Numbers>::new(vote(false), Some(id(10)));
    matches_golden("vote-request", &request);
    let response = raft::VoteResponse::new(vote(false), Some(id(10)), true);
    matches_golden("vote-answer", &VoteOutcome::<Numbers>(response));
}

#[test]
fn leadership_transfer_messages_match_golden_files() {
    let request = raft::TransferLeaderRequest::new(vote(true), TWO, Some(id(10)));
    matches_golden("transfer-request", &TransferRequest::<Numbers>(request));
    matches_golden("transfer-answer", &TransferOutcome::<Numbers>(Ok(())));
    let refused = TransferLeaderError::LogNotFlushed {
        expected: Some(id(10)),
        actual: Some(id(9)),
    };
    matches_golden(
        "transfer-answer-refused",
        &TransferOutcome::<Numbers>(Err(refused)),
    );
}

#[test]
fn propose_messages_match_golden_files() {
    matches_golden("propose-request", &ProposeRequest::<Numbers>(command()));
    let applied = ProposeResponse::<Numbers>::Applied {
        index: 10,
        outcome: Tally { times: 1 },
    };
    matches_golden("propose-answer-applied", &applied);
    matches_golden(
        "propose-answer-not-leader",
        &ProposeResponse::<Numbers>::NotLeader { leader: Some(TWO) },
    );
    matches_golden(
        "propose-answer-unconfirmed",
        &ProposeResponse::<Numbers>::Unconfirmed,
    );
}

#[test]
fn messages_from_a_past_release_decode_even_with_unknown_fields() {
    for (name, message) in released::messages(include_str!("../released/4e2c220.json")) {
        let read = match name.strip_prefix("raft-").unwrap() {
            "append-request" => released::read_back::<AppendRequest<Numbers>>,
            "log-batch" => released::read_back::<Batch<C>>,
            "propose-request" => released::read_back::<ProposeRequest<Numbers>>,
            "snapshot-header" => released::read_back::<SnapshotHeader<C>>,
            // No supported peer sends a snapshot in one call.
            "snapshot-request" | "snapshot-answer" => continue,
            "transfer-request" => released::read_back::<TransferRequest<Numbers>>,
            "vote-answer" => released::read_back::<VoteOutcome<Numbers>>,
            "vote-request" => released::read_back::<VoteRequest<Numbers>>,
            name if name.starts_with("append-answer") => released::read_back::<AppendOutcome<Numbers>>,
            name if name.starts_with("propose-answer") => released::read_back::<ProposeResponse<Numbers>>,
            name if name.starts_with("transfer-answer") => released::read_back::<TransferOutcome<Numbers>>,
            _ => panic!("unknown type for {name}"),
        };
        assert_eq!(read(&message).unwrap(), message, "{name}");
        let mut newer = message.clone();
        released::add_unknown(&mut newer);
        // A body with a single key is an enum variant, which cannot have extra fields.
        if newer["body"].as_object().is_some_and(|body| body.len() > 1) {
            released::add_unknown(&mut newer["body"]);
        }
        assert_eq!(read(&newer).unwrap(), message, "{name}");
    }
}
