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
    /// Derives the id from the certificate authority's certificate (DER).
    pub fn from_authority(certificate_der: &[u8]) -> Self {
        Self(short_digest(certificate_der))
    }

    /// Creates an id from `number`, for tests and simulations.
    pub const fn from_number(number: u128) -> Self {
        Self(number.to_be_bytes())
    }
}

written_in_hexadecimal!(BrambleId, 16);

/// A tag that lets nodes with the same join key recognise each other's announcements. It is eight bytes derived from
/// the join key after key stretching. If two keys happen to have the same tag, the join protocol's authentication still
/// distinguishes them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyTag([u8; 8]);

impl KeyTag {
    /// Creates a tag from its bytes.
    pub const fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(bytes)
    }
}

written_in_hexadecimal!(KeyTag, 8);

/// A member's role in its bramble. An unknown role from a newer version is treated as [`Self::Node`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The leader. The value is the Raft term in which it was elected.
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
        /// The tag of the node's join key. A node without a join key waits for a user to admit it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<KeyTag>,
    },
    /// The node is part of a bramble.
    Member {
        /// The bramble.
        bramble: BrambleId,
        /// The tag of the bramble's join key. Without one, a user must admit new nodes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<KeyTag>,
        /// The node's role.
        #[serde(default)]
        role: Role,
        /// Whether a user has ever changed anything in that bramble. Never reset.
        #[serde(rename = "work")]
        modified_by_user: bool,
        /// Whether this node founded or joined the bramble moments ago. `None` counts as false.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        young: Option<bool>,
    },
}

/// A node's announcement.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Announcement {
    /// The node's id.
    pub node: NodeId,
    /// Whether the node is part of a bramble.
    pub standing: Standing,
    /// The board's model name.
    pub board: String,
    /// The node's total memory.
    pub memory: Memory,
    /// The version of Bramble that the node runs.
    pub version: String,
}

impl Versioned for Announcement {
    const NAME: &'static str = "announcement";
    const VERSION: u32 = 1;
}

/// A discovered node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sighting {
    /// The node's announcement.
    pub announcement: Announcement,
    /// The addresses of its node-to-node port, the best first. IPv6 link-local addresses include their scope.
    pub addresses: Vec<SocketAddr>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_round_trip_through_text() {
        let bramble = BrambleId::from_authority(b"some certificate");
        assert_eq!(bramble.to_string().parse::<BrambleId>().unwrap(), bramble);
        let key = KeyTag::from_bytes([0, 1, 2, 3, 0xfc, 0xfd, 0xfe, 0xff]);
        assert_eq!(key.to_string(), "00010203fcfdfeff");
        assert_eq!(key.to_string().parse::<KeyTag>().unwrap(), key);
    }

    #[test]
    fn malformed_key_tags_are_rejected() {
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
