//! Encodes and decodes announcements as TXT records of `_bramble._tcp`. Records are untrusted, so every field is
//! validated and invalid records are ignored.

use api::{
    Memory,
    nodes::join::{Announcement, Role, Standing},
};

/// Version of the record. Records of other versions are ignored.
const VERSION: &str = "1";

/// The maximum length of a string taken from a record.
const MAX_TEXT_CHARS: usize = 100;

/// Encodes an announcement as record entries.
pub(super) fn write(announcement: &Announcement) -> Vec<(&'static str, String)> {
    let mut entries = vec![("v", VERSION.to_owned()), ("id", announcement.node.to_string())];
    let key = match announcement.standing {
        Standing::Candidate { key } => {
            entries.push(("role", "candidate".to_owned()));
            key
        }
        Standing::Member {
            bramble,
            key,
            role,
            modified_by_user,
            young,
        } => {
            entries.push(("bramble", bramble.to_string()));
            let role = match role {
                Role::Leader(term) => {
                    entries.push(("term", term.to_string()));
                    "leader"
                }
                Role::Controller => "controller",
                Role::Node => "node",
            };
            entries.push(("role", role.to_owned()));
            entries.push(("work", u8::from(modified_by_user).to_string()));
            entries.extend(young.map(|young| ("young", u8::from(young).to_string())));
            key
        }
    };
    entries.extend(key.map(|key| ("key", key.to_string())));
    entries.push(("board", sanitise(&announcement.board)));
    entries.push(("ram", announcement.memory.bytes().to_string()));
    entries.push(("program", sanitise(&announcement.version)));
    entries
}

/// Decodes an announcement. `entry` looks up one key of the record.
pub(super) fn read<'a>(entry: impl Fn(&str) -> Option<&'a str>) -> Option<Announcement> {
    if entry("v")? != VERSION {
        return None;
    }
    // Reject the record if its `key` entry is malformed, instead of treating the entry as absent.
    let key = match entry("key") {
        Some(key) => Some(key.parse().ok()?),
        None => None,
    };
    let member = |role| {
        Some(Standing::Member {
            bramble: entry("bramble")?.parse().ok()?,
            key,
            role,
            modified_by_user: entry("work")? == "1",
            young: entry("young").map(|young| young == "1"),
        })
    };
    Some(Announcement {
        node: entry("id")?.parse().ok()?,
        standing: match entry("role")? {
            "candidate" => Standing::Candidate { key },
            "leader" => member(Role::Leader(entry("term")?.parse().ok()?))?,
            "controller" => member(Role::Controller)?,
            // Any other role counts as a plain node, including roles added by newer versions.
            _ => member(Role::Node)?,
        },
        board: sanitise(entry("board")?),
        memory: Memory::from_bytes(entry("ram")?.parse().ok()?),
        version: sanitise(entry("program")?),
    })
}

/// Truncates a string for display, and removes control characters.
fn sanitise(text: &str) -> String {
    text.chars()
        .filter(|c| !c.is_control())
        .take(MAX_TEXT_CHARS)
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use api::{
        NodeId,
        nodes::join::{BrambleId, KeyTag},
    };

    use super::*;

    fn announcements() -> Vec<Announcement> {
        let key = Some(KeyTag::from_bytes([7; 8]));
        let member = |role, key, modified_by_user, young| Standing::Member {
            bramble: BrambleId::from_number(3),
            key,
            role,
            modified_by_user,
            young,
        };
        [
            Standing::Candidate { key },
            Standing::Candidate { key: None },
            member(Role::Leader(17), key, true, Some(true)),
            member(Role::Controller, None, false, Some(false)),
            member(Role::Node, key, false, None),
        ]
        .into_iter()
        .map(|standing| Announcement {
            node: NodeId::from_number(1),
            standing,
            board: "Raspberry Pi 4 Model B".to_owned(),
            memory: Memory::from_mib(924),
            version: "0.1.0".to_owned(),
        })
        .collect()
    }

    fn record(announcement: &Announcement) -> BTreeMap<&'static str, String> {
        write(announcement).into_iter().collect()
    }

    fn read_back(record: &BTreeMap<&'static str, String>) -> Option<Announcement> {
        read(|key| record.get(key).map(String::as_str))
    }

    #[test]
    fn announcement_round_trips_through_a_txt_record() {
        for announcement in announcements() {
            assert_eq!(read_back(&record(&announcement)), Some(announcement));
        }
    }

    #[test]
    fn incomplete_or_malformed_records_are_rejected() {
        for announcement in announcements() {
            let whole = record(&announcement);
            for key in whole.keys().filter(|key| !["key", "young"].contains(*key)) {
                let mut record = whole.clone();
                record.remove(key);
                assert_eq!(read_back(&record), None, "without {key}");
                record.insert(key, "…".to_owned());
                let is_member = matches!(announcement.standing, Standing::Member { .. });
                let harmless = ["board", "program", "work"].contains(key) || (*key == "role" && is_member);
                assert!(harmless || read_back(&record).is_none(), "with a malformed {key}");
            }
            let mut record = whole.clone();
            record.insert("key", "zz".to_owned());
            assert_eq!(
                read_back(&record),
                None,
                "a malformed key must not be treated as absent"
            );
        }
    }

    #[test]
    fn unknown_keys_and_roles_are_tolerated() {
        for announcement in announcements() {
            let mut record = record(&announcement);
            record.insert("mood", "good".to_owned());
            assert_eq!(read_back(&record).as_ref(), Some(&announcement));
            if let Standing::Member {
                bramble,
                key,
                modified_by_user,
                young,
                ..
            } = announcement.standing
            {
                record.insert("role", "gardener".to_owned());
                let standing = Standing::Member {
                    bramble,
                    key,
                    role: Role::Node,
                    modified_by_user,
                    young,
                };
                assert_eq!(
                    read_back(&record),
                    Some(Announcement {
                        standing,
                        ..announcement
                    })
                );
            }
        }
    }

    #[test]
    fn txt_record_fits_in_one_packet() {
        for announcement in announcements() {
            let bytes: usize = write(&announcement)
                .iter()
                .map(|(key, value)| key.len() + value.len() + 2)
                .sum();
            assert!(bytes < 400, "{bytes}");
        }
    }

    #[test]
    fn untrusted_text_is_truncated_and_sanitised() {
        let mut announcement = announcements().remove(0);
        announcement.board = format!("\u{1b}[2J{}", "x".repeat(1_000));
        let board = read_back(&record(&announcement)).unwrap().board;
        assert_eq!(board.len(), MAX_TEXT_CHARS);
        assert!(board.starts_with("[2Jx"));
    }
}
