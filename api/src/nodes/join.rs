//! The announcements by which nodes find each other before they form a bramble.
//!
//! Anyone on the network can receive them, so they contain no secrets and prove nothing. They only indicate where to
//! send a join request. Authentication is done by the join protocol (the `transport` crate).

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::{Memory, NodeId, encoding::versioned::Versioned, ids::short_digest};

/// Id of a bramble: the first 16 bytes of the SHA-256 of its authority's certificate (DER).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BrambleId([u8; 16]);

impl BrambleId {
    /// The bramble whose authority has this certificate (DER).
    pub fn from_authority(certificate_der: &[u8]) -> Self {
        Self(short_digest(certificate_der))
    }

    /// An id made of `number`, for tests and simulations.
    pub const fn from_number(number: u128) -> Self {
        Self(number.to_be_bytes())
    }
}

written_in_hexadecimal!(BrambleId, 16);

/// A tag that lets nodes with the same join key recognise each other's announcements: eight bytes derived from the
/// stretched key. If two keys have the same tag, the proof distinguishes them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyTag([u8; 8]);

impl KeyTag {
    /// The tag with these bytes.
    pub const fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(bytes)
    }
}

written_in_hexadecimal!(KeyTag, 8);

/// The role of a member in its bramble. One that only a newer version knows is neither leader nor controller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The leader, since this term.
    Leader(u64),
    /// Runs a controller.
    Controller,
    /// Neither leader nor controller.
    #[default]
    Node,
}

/// Whether a node is part of a bramble. There is no default, so an announcement with an unknown value is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Standing {
    /// The node is not part of a bramble.
    Candidate {
        /// The join key that it holds; a node without one waits for admission by a user.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<KeyTag>,
    },
    /// It is part of a bramble.
    Member {
        /// The bramble.
        bramble: BrambleId,
        /// The join key that admits nodes to it; without one, a user admits them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<KeyTag>,
        /// Its role there.
        #[serde(default)]
        role: Role,
        /// Whether a user has ever changed anything in that bramble. Never reset.
        #[serde(rename = "work")]
        modified_by_user: bool,
        /// Whether this node founded or joined the bramble moments ago. Versions before 0.7 do not report it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        young: Option<bool>,
    },
}

/// A node's announcement.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Announcement {
    /// Its id.
    pub node: NodeId,
    /// Whether it is part of a bramble.
    pub standing: Standing,
    /// The board's model name.
    pub board: String,
    /// Its memory.
    pub memory: Memory,
    /// Version of the program that it runs.
    pub version: String,
}

impl Versioned for Announcement {
    const NAME: &'static str = "announcement";
    const VERSION: u32 = 1;
}

/// A discovered node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sighting {
    /// Its announcement.
    pub announcement: Announcement,
    /// The addresses of its node-to-node port, the best first. IPv6 link-local addresses include their scope.
    pub addresses: Vec<SocketAddr>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identities_read_back_what_they_print() {
        let bramble = BrambleId::from_authority(b"some certificate");
        assert_eq!(bramble.to_string().parse::<BrambleId>().unwrap(), bramble);
        let key = KeyTag::from_bytes([0, 1, 2, 3, 0xfc, 0xfd, 0xfe, 0xff]);
        assert_eq!(key.to_string(), "00010203fcfdfeff");
        assert_eq!(key.to_string().parse::<KeyTag>().unwrap(), key);
    }

    #[test]
    fn an_identity_of_the_wrong_shape_is_refused() {
        for bad in [
            "",
            "00010203fcfdfef",
            "00010203fcfdfefg",
            "+0010203fcfdfeff",
            "äöüäöüää",
        ] {
            assert!(bad.parse::<KeyTag>().is_err(), "{bad}");
        }
    }
}
