//! Plays whole boots, and checks what they write to the card.

use std::time::Duration;

use super::{Progress, Response};
use crate::status::{
    Address, Stage, Status,
    card::{self, STATUS},
};

/// The state of a Pi at one check.
#[derive(Clone, Copy)]
enum Moment {
    Offline,
    Online(Response),
    Crash,
}
use Moment::{Crash, Offline, Online};

const HEALTHY: Moment = Online(Response::Healthy);
const SILENT: Moment = Online(Response::None);
const WAITING: Moment = Online(Response::Unavailable);

/// A slow but successful boot, as moments and their lengths in seconds.
const SUCCESS: &[(Moment, u64)] = &[(Offline, 55), (SILENT, 120), (WAITING, 60), (HEALTHY, 600)];

struct Card {
    text: String,
    pi: Status,
}

impl Card {
    /// Returns a card whose initramfs has run, in a Pi 3 B.
    fn new() -> Self {
        Self {
            text: filled(&card::early(Stage::System, None)),
            pi: Status {
                board: "Raspberry Pi 3 Model B".to_owned(),
                has_ethernet: true,
                ..Status::default()
            },
        }
    }

    /// Boots the Pi, and returns the number of the stage in each write.
    fn boot(&mut self, moments: &[(Moment, u64)]) -> Vec<u8> {
        let (mut progress, mut writes) = (Progress::default(), Vec::new());
        let (mut shown, mut since) = (String::new(), Duration::ZERO);
        let checks = moments
            .iter()
            .flat_map(|(moment, seconds)| (0..seconds / 5).map(move |_| moment));
        for (moment, now) in checks.zip((0..).step_by(5).map(Duration::from_secs)) {
            let mut status = self.pi.clone();
            if !matches!(moment, Offline) {
                status.addresses.push(Address {
                    ip: [192, 168, 1, 20].into(),
                    prefix: 24,
                    is_wifi: false,
                });
            }
            let response = match moment {
                // A node works without a network.
                Offline => Response::Healthy,
                Online(response) => *response,
                Crash => {
                    progress.crashed();
                    Response::None
                }
            };
            progress.update(&mut status, response, now);
            let text = status.card_text();
            if text != shown {
                (shown, since) = (text, now);
            }
            if card::should_write(&self.text, &shown, status.is_final(), now.saturating_sub(since)) {
                self.text = filled(&shown);
                writes.push(Stage::number_in(&shown));
            }
        }
        writes
    }

    fn says(&self, words: &str) -> bool {
        self.text.replace('\n', " ").contains(words)
    }
}

fn filled(text: &str) -> String {
    String::from_utf8(STATUS.fill(text)).unwrap()
}

#[test]
fn the_first_boot_records_each_stage_and_the_second_writes_nothing() {
    let mut card = Card::new();
    assert_eq!(card.boot(SUCCESS), [4, 5, 6, 6]);
    assert!(card.says("The portal is ready") && !card.says("Likely cause"));
    assert_eq!(card.boot(SUCCESS), [0; 0]);
    assert_eq!(
        card.boot(&[(HEALTHY, 60), (WAITING, 20), (Crash, 5), (HEALTHY, 600)]),
        [0; 0]
    );
}

#[test]
fn a_failure_is_written_once_and_so_is_its_end() {
    let crash_after_starting = [(SILENT, 5), (HEALTHY, 20), (Crash, 5)].repeat(20);
    for (failing, stage, cause) in [
        (&[(Offline, 600)][..], "Stage 4", "No network cable"),
        (&[(Crash, 600)], "Stage 5", "keeps crashing"),
        (&[(SILENT, 600)], "Stage 5", "has not responded"),
        (&[(WAITING, 600)], "Stage 6", "not been admitted"),
        (&[(HEALTHY, 60), (Offline, 600)], "Stage 6", "No network cable"),
        (&crash_after_starting, "Stage 5", "keeps crashing"),
    ] {
        for has_worked in [false, true] {
            let mut card = Card::new();
            if has_worked {
                card.boot(SUCCESS);
            }
            card.boot(failing);
            assert!(card.says(stage) && card.says(cause), "{}", card.text);
            assert!(card::failure_in(&card.text).is_some() && !card.says("node is starting"));
            // The text differs only if the portal works for long enough.
            let works_for_a_while = matches!(failing[0], (Online(Response::Healthy), _));
            assert_eq!(
                card.boot(failing).len(),
                2 * usize::from(works_for_a_while),
                "{cause}"
            );
            card.boot(SUCCESS);
            assert!(card.says("The portal is ready") && card::failure_in(&card.text).is_none());
        }
    }
}

#[test]
fn a_node_that_stops_crashing_recovers_without_a_restart() {
    let mut card = Card::new();
    card.boot(&[(Crash, 120), (HEALTHY, 120)]);
    assert!(card.says("The portal is ready"), "{}", card.text);
}

#[test]
fn a_missing_driver_is_not_blamed_on_the_cable() {
    for (board, has_ethernet, wifi, cause) in [
        ("4 Model B", false, None, "a driver or its firmware is missing"),
        (
            "Zero 2 W",
            false,
            Some(false),
            "a driver or its firmware is missing",
        ),
        ("Zero 2 W", false, None, "names no Wi-Fi network"),
        ("2 Model B", true, Some(false), "No network cable is connected"),
        ("4 Model B", true, Some(true), "could not join the Wi-Fi"),
    ] {
        let mut card = Card::new();
        (card.pi.board, card.pi.has_ethernet) = (format!("Raspberry Pi {board}"), has_ethernet);
        if let Some(works) = wifi {
            (card.pi.wifi.networks, card.pi.wifi.works) = (vec!["School".to_owned()], works);
        }
        card.boot(&[(Offline, 120)]);
        assert!(card.says(cause), "{}", card.text);
        assert!(
            !(card.says("no working network hardware") && card.says("plug in a cable")),
            "{}",
            card.text
        );
    }
}

#[test]
fn a_file_without_the_stages_is_replaced_once() {
    let mut card = Card::new();
    card.text = "Bramble on a Pi (pi-7f2a)\n\nThe portal is ready.\n".to_owned();
    assert_eq!(card.boot(SUCCESS), [4, 5, 6, 6]);
    assert_eq!(card.boot(SUCCESS), [0; 0]);
}
