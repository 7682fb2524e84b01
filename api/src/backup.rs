//! Backups: what everybody can read of their files, and how a node with a USB stick gets one.
//!
//! Not here: what they hold (`cluster::backup`), how they are sealed (`controller::backup`).

use serde::{Deserialize, Serialize};

use crate::{
    MessageId,
    versioned::{Versioned, decode},
};

/// Path on the node-to-node port at which a controller gives the present backup to a node with a USB stick (GET), and takes a
/// [`StickReport`] (POST).
pub const BACKUP_PATH: &str = "/v1/backup";

/// Ending of the names of backups' files.
pub const ENDING: &str = ".bramble";

/// What every backup begins with. The rest of the line is the checksum of the next one, which is a [`Header`].
pub const MAGIC: &str = "bramble backup ";

/// Most bytes of these two lines together.
pub const MAX_HEAD_BYTES: usize = 4096;

/// The beginning of a backup's file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Name of the bramble and the day: the file's name, without its ending.
    pub name: String,
    /// Differs where the bramble has changed.
    pub content: String,
    /// The salt with which the passphrase is made a key, in hexadecimal.
    pub salt: String,
    /// A number of this file alone, in hexadecimal: none is sealed with the key of another.
    pub id: String,
    /// Proves that a passphrase is the right one, in hexadecimal.
    pub proof: String,
}

impl Versioned for Header {
    const NAME: &'static str = "backup";
    const VERSION: u32 = 1;
}

impl Header {
    /// The header of the file that begins with these bytes; `None` if it has none, or one of a later version.
    pub fn find(begin: &[u8]) -> Option<Self> {
        let mut lines = begin.split_inclusive(|byte| *byte == b'\n');
        lines.next().filter(|first| first.starts_with(MAGIC.as_bytes()))?;
        decode(lines.next().filter(|header| header.ends_with(b"\n"))?).ok()
    }

    /// Whether it is worth saving on a stick that stays plugged in, and has `last`: once a day, and only if something has changed.
    pub fn is_news_after(&self, last: Option<&Self>) -> bool {
        last.is_none_or(|last| last.name != self.name && last.content != self.content)
    }
}

/// What came of a backup to a USB stick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StickReport {
    /// Name of the newest backup on the stick.
    pub name: String,
    /// Whether it was saved just now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub saved: bool,
    /// Why none could be saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The message id of `problem`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_i18n: Option<MessageId>,
}

impl Versioned for StickReport {
    const NAME: &'static str = "report on a USB stick";
    const VERSION: u32 = 1;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::versioned::encode;

    fn header(day: &str, content: &str) -> Header {
        Header {
            name: format!("class-4b-{day}"),
            content: content.to_owned(),
            salt: "00".to_owned(),
            id: "01".to_owned(),
            proof: "02".to_owned(),
        }
    }

    #[test]
    fn a_header_is_found_in_the_first_bytes_of_a_file() {
        let header = header("2026-11-21", "a");
        let head = [b"bramble backup 00000000\n".to_vec(), encode(&header)].concat();
        let file = [&head[..], b"\n\0\xff\n"].concat();
        assert_eq!(Header::find(&file), Some(header));
        assert_eq!(Header::find(&head), None, "it may go on");
        for other in [&b""[..], b"bramble backup", b"PK\x03\x04\n{}\n"] {
            assert_eq!(Header::find(other), None);
        }
    }

    #[test]
    fn a_backup_is_saved_once_a_day_and_only_if_something_has_changed() {
        let last = header("2026-11-20", "a");
        assert!(header("2026-11-21", "b").is_news_after(None));
        assert!(header("2026-11-21", "b").is_news_after(Some(&last)));
        assert!(!header("2026-11-20", "b").is_news_after(Some(&last)));
        assert!(!header("2026-11-21", "a").is_news_after(Some(&last)));
    }
}
