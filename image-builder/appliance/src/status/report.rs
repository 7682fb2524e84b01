//! Selects what `bramble-report.txt` may quote from the journal. Does no I/O.
//!
//! The report is meant to be published, whereas logs name users, namespaces and programs, and the node's has the
//! first-visit code. Nothing is therefore quoted unless a rule here knows that it is safe.

use std::{fmt::Write as _, io};

use serde::Deserialize;

/// The number of different lines that are kept from the end of a log.
const MAX_LINES: usize = 80;
const MAX_LINE_CHARS: usize = 160;

/// An entry from `journalctl --output json`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Entry {
    #[serde(rename = "MESSAGE")]
    message: String,
    /// The device that a kernel message is about.
    #[serde(rename = "_KERNEL_DEVICE")]
    device: Option<String>,
    /// The unit that a message from systemd is about.
    #[serde(rename = "UNIT")]
    unit: String,
}

/// A log that the report quotes.
#[derive(Clone, Copy, Debug)]
pub enum Log {
    /// systemd's messages about units that failed.
    Units,
    /// The node's warnings and errors.
    Node,
    /// The kernel's messages about hardware.
    Kernel,
}

impl Log {
    /// All logs, in the order of the report.
    pub const ALL: [Self; 3] = [Self::Units, Self::Node, Self::Kernel];

    /// Returns the arguments with which `journalctl` selects this log.
    pub fn filter(self) -> &'static [&'static str] {
        match self {
            Self::Units => &["--priority=notice", "_PID=1"],
            Self::Node => &["_SYSTEMD_UNIT=bramble.service"],
            Self::Kernel => &["_TRANSPORT=kernel"],
        }
    }

    /// Returns the report's section for this log, given the journal's lines. A repeated line appears once, with a count.
    pub fn section(self, journal: impl Iterator<Item = String>) -> String {
        let (title, quote): (_, fn(&Entry) -> Option<String>) = match self {
            Self::Units => ("Failed units", unit_line),
            Self::Node => ("Where the node's errors occurred", node_line),
            Self::Kernel => ("The kernel's messages about hardware", kernel_line),
        };
        let mut lines: Vec<(String, u32)> = Vec::new();
        for quoted in journal.filter_map(|line| quote(&serde_json::from_str(&line).ok()?)) {
            let line: String = quoted.chars().take(MAX_LINE_CHARS).collect();
            match lines.iter_mut().find(|(known, _)| *known == line) {
                Some((_, count)) => *count += 1,
                None => lines.push((line, 1)),
            }
        }
        let mut text = format!("\n{title}:\n");
        for (line, count) in &lines[lines.len().saturating_sub(MAX_LINES)..] {
            _ = match count {
                1 => writeln!(text, "  {line}"),
                _ => writeln!(text, "  {line} ({count} times)"),
            };
        }
        super::sanitise(&text)
    }
}

/// Quotes messages about the card's own units. Other mounts and scopes can be named after apps and functions.
fn unit_line(entry: &Entry) -> Option<String> {
    let is_ours = [".service", ".target", ".device"]
        .iter()
        .any(|kind| entry.unit.ends_with(kind))
        || ["var.mount", "boot-firmware.mount"].contains(&entry.unit.as_str());
    is_ours.then(|| entry.message.clone())
}

/// Quotes messages about devices and storage, up to any mention of a process.
fn kernel_line(entry: &Entry) -> Option<String> {
    const STORAGE: [&str; 7] = [
        "mmc",
        "nvme",
        "I/O error",
        "Buffer I/O",
        "SQUASHFS",
        "EXT4-fs",
        "FAT-fs",
    ];
    const BOOT: [&str; 2] = ["OF: ", "cma: "];
    let text = &entry.message;
    let is_known = STORAGE.iter().chain(&BOOT).any(|start| text.starts_with(start));
    let end = ["comm ", "process ", "pid "]
        .iter()
        .filter_map(|word| text.find(word))
        .min();
    (entry.device.is_some() || is_known).then(|| text[..end.unwrap_or(text.len())].to_owned())
}

/// Quotes the place of a panic, a warning or a fatal error, and the system's error number.
fn node_line(entry: &Entry) -> Option<String> {
    let text = &entry.message;
    let is_path = |c: char| c.is_ascii_alphanumeric() || "_-./:".contains(c);
    let place = if let Some(error) = text.strip_prefix("bramble: ") {
        // The outermost context is the node's own sentence, whereas its causes may quote stored data.
        let context = error.split(": ").next()?;
        format!("exited: {}", context.split(['`', '"']).next()?)
    } else if text.starts_with("thread '") {
        let file = text.rsplit_once(" panicked at ")?.1.trim_end_matches(':');
        (file.contains("src/") && file.chars().all(is_path)).then(|| format!("panicked at {file}"))?
    } else {
        let mut words = text.split_whitespace();
        api::Timestamp::from_rfc3339(words.next()?)?;
        let level = words.next().filter(|level| ["WARN", "ERROR"].contains(level))?;
        let module = words.next()?.split(|c| !is_path(c)).next()?;
        format!("{level} in {}", module.trim_end_matches(':'))
    };
    let number = text
        .split_once("(os error ")
        .and_then(|(_, rest)| rest.split(')').next()?.parse().ok());
    Some(match number {
        Some(number) => format!("{place}: {}", io::Error::from_raw_os_error(number)),
        None => place,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn section(log: Log, entries: &[(&str, &str, &str)]) -> Vec<String> {
        let journal = entries
            .iter()
            .map(|(field, value, message)| json!({ *field: value, "MESSAGE": message }).to_string());
        let text = log.section(journal);
        text.lines().skip(2).map(|line| line.trim().to_owned()).collect()
    }

    #[test]
    fn the_nodes_log_gives_places_and_no_names() {
        let lines = [
            "2027-01-05T10:00:00.1Z  INFO node::sign: the first-visit code is tall-lamp-42",
            "2027-01-05T10:00:01.1Z  WARN agent::replicas: quiz.4b-mia exited: Hello, Mia",
            "2027-01-05T10:00:02.1Z  WARN agent::replicas: quiz.4b-tom exited",
            "2027-01-05T10:00:03.1Z ERROR save{user=mia: x}: controller::kv: /kv/mia: full (os error 28)",
            "Mia WARN second line of a program's output",
            "thread 'mia' (7) panicked at controller/cluster/src/lessons/join.rs:41:9:",
            "no pupil named mia",
            "bramble: failed to read the node's key: invalid key MC4CAQAw",
            "bramble: unknown user `mia`",
        ];
        assert_eq!(
            section(Log::Node, &lines.map(|line| ("", "", line))),
            [
                "WARN in agent::replicas (2 times)",
                "ERROR in save: No space left on device (os error 28)",
                "panicked at controller/cluster/src/lessons/join.rs:41:9",
                "exited: failed to read the node's key",
                "exited: unknown user",
            ]
        );
    }

    #[test]
    fn the_systems_logs_name_no_programs() {
        let kernel = [
            (
                "_KERNEL_DEVICE",
                "+hwmon:hwmon1",
                "hwmon hwmon1: Undervoltage detected!",
            ),
            ("", "", "mmc0: timeout waiting for hardware interrupt."),
            ("", "", "Kernel command line: password=hunter2"),
            ("", "", "Out of memory: Killed process 812 (mia)"),
            (
                "",
                "",
                "EXT4-fs error (device sda4): inode #12: comm mia: bad entry",
            ),
        ];
        assert_eq!(
            section(Log::Kernel, &kernel),
            [
                kernel[0].2,
                kernel[1].2,
                "EXT4-fs error (device sda4): inode #12:"
            ]
        );
        let units = [
            ("UNIT", "var.mount", "Failed to mount var.mount - /var."),
            (
                "UNIT",
                "run-secrets-quiz.4b\\x2dmia.mount",
                "Failed to unmount /run/secrets/quiz.4b-mia.",
            ),
        ];
        assert_eq!(section(Log::Units, &units), [units[0].2]);
    }
}
