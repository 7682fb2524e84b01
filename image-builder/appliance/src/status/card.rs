//! The contents of `bramble-status.txt` and `bramble-report.txt`, and the rule for when they are written. Does no I/O.
//!
//! Both files have a fixed size, so that rewriting them allocates nothing on the boot partition, which has no journal.
//! The initramfs (`image-builder/src/boot/init.sh`) follows the same rule with the texts from [`early`].

use std::time::Duration;

use super::{Failure, Stage};

/// A file on the boot partition.
#[derive(Clone, Copy, Debug)]
pub struct CardFile {
    /// The file's name.
    pub name: &'static str,
    size: usize,
}

/// The file that says how far the Pi got.
pub const STATUS: CardFile = CardFile {
    name: "bramble-status.txt",
    size: 8 << 10,
};

/// The file with the details of the last failure.
pub const REPORT: CardFile = CardFile {
    name: "bramble-report.txt",
    size: 32 << 10,
};

/// The report on a card that has had no failure.
pub const NO_REPORT: &str = "No failure has been recorded on this card.\n";

/// How long a status must last before it replaces one of the same or a later stage. This skips transient states, such
/// as a change of leader.
const WRITE_DELAY: Duration = Duration::from_secs(30);

/// The line below which the status file has text that the screen does not show.
const RULE: &str = "\n----\n";

const SEE_REPORT: &str = "\
bramble-report.txt has the details. Attach it if you report this problem. It
holds no passwords or keys, and nothing about your users, apps or functions.
";

const ABOUT: &str = "\
This file changes only when the status does, so it may be from an earlier start.
The Pi's own LED shows how far the current start has got:

  2 to 5 long flashes      The stage with that number.
  4 or 7 short flashes     The firmware cannot load its files. Flash the card again.
  Other short flashes      The firmware has found a fault in the board or bootloader.
  Nothing                  There is no power, or the Pi cannot read the card.
";

impl CardFile {
    /// Returns the file's contents: `text`, padded with spaces or shortened to the file's size.
    pub fn fill(self, text: &str) -> Vec<u8> {
        const CUT: &str = "\n[…]";
        let mut text = text.to_owned();
        if text.len() >= self.size {
            text.truncate(text.floor_char_boundary(self.size - CUT.len() - 1));
            text += CUT;
        }
        let mut bytes = text.into_bytes();
        bytes.resize(self.size - 1, b' ');
        bytes.push(b'\n');
        bytes
    }
}

/// Adds the card's own notes to a status `text`. A status that is not final gets advice for a Pi that stopped there.
pub(super) fn with_notes(text: &str, stage: Stage, failure: Option<Failure>, is_final: bool) -> String {
    match (failure, is_final) {
        (Some(_), _) => format!("{text}{RULE}{SEE_REPORT}\n{ABOUT}"),
        (None, true) => format!("{text}{RULE}{ABOUT}"),
        (None, false) => format!("{text}{RULE}{}\n{ABOUT}", stage.advice().text().trim_start()),
    }
}

/// Returns the status file's text for the stages before the network.
pub fn early(stage: Stage, failure: Option<Failure>) -> String {
    let advice = failure.map(|failure| failure.advice().text());
    let text = format!("Bramble\n{}\n{}", stage.line(), advice.unwrap_or_default());
    with_notes(&text, stage, failure, false)
}

/// Returns the part of the status file's `text` that belongs on the screen.
pub fn for_screen(text: &str) -> &str {
    text.split(RULE).next().unwrap_or(text)
}

/// If the status file's `text` describes a failure, returns its stage and likely cause, which name nothing private.
pub fn failure_in(text: &str) -> Option<String> {
    let stage = text.lines().find(|line| line.starts_with("Stage "))?;
    let cause = text
        .split("\n\n")
        .find(|paragraph| paragraph.starts_with("Likely cause: "))?;
    text.contains(SEE_REPORT).then(|| format!("{stage}\n{cause}\n"))
}

/// Returns whether to replace the `recorded` status with `text`, which has been the same for `age`.
///
/// Progress is recorded only beyond the recorded stage. A boot that follows a success, or that repeats a failure,
/// therefore writes nothing until its outcome differs.
pub fn should_write(recorded: &str, text: &str, is_final: bool, age: Duration) -> bool {
    let stage = Stage::number_in(text);
    // A node that keeps crashing may respond for a moment each time.
    let may_relapse = stage == Stage::Running.number() && failure_in(recorded).is_some();
    stage > Stage::number_in(recorded) && !may_relapse
        || is_final && age >= WRITE_DELAY && STATUS.fill(text) != recorded.as_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_keep_their_size_and_stay_valid_text() {
        for length in [0, 1, 4093, 4094, 4095, 4096, 9000] {
            for start in ["", "a"] {
                let text = format!("{start}{}", "ü".repeat(length));
                let filled = String::from_utf8(STATUS.fill(&text)).unwrap();
                assert_eq!(filled.len(), STATUS.size);
                assert!(filled.starts_with(&text) != filled.contains("[…]"), "{length}");
            }
        }
    }

    #[test]
    fn only_a_failure_asks_for_a_report() {
        let failed = early(Stage::System, Some(Failure::DamagedData));
        let summary = failure_in(&failed).unwrap();
        assert!(summary.starts_with("Stage 3 of 6") && summary.contains("data partition is damaged"));
        assert!(for_screen(&failed).contains("Next step") && !for_screen(&failed).contains("flashes"));

        let flashed = early(Stage::Flashed, None);
        assert_eq!(failure_in(&flashed), None);
        assert!(flashed.contains("never started") && flashed.contains("Bootloader"));
    }
}
