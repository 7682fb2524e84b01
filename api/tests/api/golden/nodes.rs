//! Golden files for the messages about nodes: their announcements, names, clocks, backups and certificates.

use std::collections::BTreeSet;

use api::{
    Memory, NodeId, Timestamp,
    backup::{Footer, Header, StickReport},
    clocks::{ClockOrder, ClockOutcome, ClockReading, ClockResponse, ClockSource},
    functions::secrets::SecretBytes,
    nodes::join::{Announcement, BrambleId, KeyTag, Role, Standing},
};

use super::matches_golden;

#[test]
fn announcements_match_their_golden_files() {
    let announcement = Announcement {
        node: NodeId::from_number(1),
        standing: Standing::Member {
            bramble: BrambleId::from_number(2),
            key: Some(KeyTag::from_bytes([3; 8])),
            role: Role::Leader(4),
            modified_by_user: true,
            young: None,
        },
        board: "Raspberry Pi 3 Model B Plus".to_owned(),
        memory: Memory::from_mib(924),
        version: "0.1.0".to_owned(),
    };
    matches_golden("announcement", &announcement);
    let candidate = Announcement {
        standing: Standing::Candidate { key: None },
        ..announcement
    };
    matches_golden("announcement-candidate", &candidate);
}

#[test]
fn local_name_claim_matches_its_golden_file() {
    let network = api::names::NetworkClaim {
        addresses: [[192, 168, 1, 20].into()].into(),
        names: ["bramble".to_owned()].into(),
    };
    let claim = api::names::NameClaim {
        term: Some(3),
        networks: vec![network],
    };
    matches_golden("name-claim", &claim);
}

#[test]
fn clock_messages_match_their_golden_files() {
    let time = Timestamp::from_millis(1_800_000_000_000);
    let reading = ClockReading {
        time,
        uptime_ms: 200_000,
        source: ClockSource::TimeServer,
    };
    matches_golden("clock-status", &reading);
    let order = ClockOrder {
        booted: time,
        only_if_unset: true,
    };
    matches_golden("clock-order", &order);
    let outcome = ClockOutcome::AlreadySet;
    matches_golden("clock-answer", &ClockResponse { outcome });
}

#[test]
fn backup_messages_match_their_golden_files() {
    let header = Header {
        name: "class-4b-2026-11-21".to_owned(),
        content: "0011223344556677".to_owned(),
        salt: "000102030405060708090a0b0c0d0e0f".to_owned(),
        id: "101112131415161718191a1b1c1d1e1f".to_owned(),
        proof: "ff".to_owned(),
    };
    matches_golden("backup-header", &header);
    let report = StickReport {
        name: header.name,
        saved: true,
        problem: None,
        missing_apps: Vec::new(),
        lacks_files: false,
    };
    matches_golden("stick-report", &report);
    let missing_apps = vec!["shop".to_owned()];
    matches_golden(
        "backup-footer",
        &Footer {
            missing_apps,
            lacks_files: false,
        },
    );
}

#[test]
fn certificate_messages_match_their_golden_files() {
    let names = BTreeSet::from(["bramble.local".to_owned()]);
    let request = api::settings::https::CertificatesRequest { names: names.clone() };
    matches_golden("certificates-request", &request);
    let own = api::settings::https::KeyedChain {
        chain: "a chain".to_owned(),
        key: SecretBytes(b"key".to_vec()),
    };
    let certificates = api::settings::https::Certificates {
        revision: 3,
        only: true,
        names,
        given: Some(own.clone()),
        own,
    };
    matches_golden("certificates", &certificates);
}
