//! Golden file tests for the messages that nodes exchange during a self-test.

use api::{
    Timestamp,
    doctor::{Check, ClockReading, LightAnswer, Order, Part, Report, Verdict},
    encoding::versioned::{decode, encode},
};
use fixtures::golden;

const CRATE: &str = env!("CARGO_MANIFEST_DIR");

fn report() -> Report {
    Report {
        node: "pi-4b-7f2a".to_owned(),
        time: "2026-11-21T10:20:30Z".to_owned(),
        version: "0.7.0".to_owned(),
        board: "Raspberry Pi 4 Model B".to_owned(),
        revision: Some("b03114".to_owned()),
        os: "Debian GNU/Linux 13 (trixie)".to_owned(),
        kernel: "6.12.0-arm64 aarch64".to_owned(),
        system_version: Some("0.7.0".to_owned()),
        system_slot: Some("a".to_owned()),
        docker_version: Some("26.1.5".to_owned()),
        checks: vec![Check {
            part: Part::Card,
            verdict: Verdict::Failed,
            measured: "The write test failed.".into(),
            fix: "Replace the card.".into(),
        }],
        light_unconfirmed: true,
        ..Report::default()
    }
}

#[test]
fn self_test_messages_match_their_golden_files() {
    golden(CRATE, "self-test-run", &Order::Run);
    golden(CRATE, "self-test-latest", &Order::Latest);
    golden(
        CRATE,
        "self-test-light",
        &Order::Light(LightAnswer { blinked: true }),
    );
    golden(CRATE, "self-test-report", &report());
    let timed = Report {
        cold_start_us: Some(180_000),
        warm_call_us: Some(900),
        card_writes_per_s: Some(500),
        ..report()
    };
    golden(CRATE, "self-test-report-timed", &timed);
    let now = Timestamp::from_millis(1_795_000_000_000);
    golden(CRATE, "clock-reading", &ClockReading { now });
}

#[test]
fn self_test_report_from_a_newer_version_keeps_its_known_values() {
    let text = String::from_utf8(encode(&report())).unwrap();
    let read = |known, unknown| decode::<Report>(text.replace(known, unknown).as_bytes()).unwrap();
    assert_eq!(
        read("\"failed\"", "\"melted\"").checks[0].verdict,
        Verdict::Warning
    );
    assert_eq!(
        read("\"card\"", "\"fan\""),
        Report {
            checks: Vec::new(),
            ..report()
        }
    );
}
