//! Which releases can share a bramble (docs/internals/decisions/0023-versions-side-by-side.md).

use crate::{NodeFacts, updates::Version};

/// The oldest version that can share a bramble with this one: the first of the previous release.
pub const OLDEST_PEER: Version = Version([0, 10, 0]);

impl Version {
    /// Whether this version belongs to a release after [`OLDEST_PEER`]'s.
    pub fn is_current(self) -> bool {
        self.0[..2] > OLDEST_PEER.0[..2]
    }

    /// Whether this version is too old to share a bramble with this program.
    pub fn is_too_old(self) -> bool {
        self < OLDEST_PEER
    }
}

impl NodeFacts {
    /// Whether the node runs this release or a later one.
    pub fn is_current(&self) -> bool {
        Version::parse_or_zero(&self.version).is_current()
    }

    /// Whether the node is too old to share a bramble with this program.
    pub fn is_too_old(&self) -> bool {
        Version::parse_or_zero(&self.version).is_too_old()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_previous_release_is_neither_current_nor_too_old() {
        let Version([major, minor, _]) = OLDEST_PEER;
        for (version, expected) in [
            (Version::parse_or_zero("none"), (false, true)),
            (Version([major, minor - 1, 99]), (false, true)),
            (OLDEST_PEER, (false, false)),
            (Version([major, minor, 12]), (false, false)),
            (Version::current(), (true, false)),
            (Version([major + 1, 0, 0]), (true, false)),
        ] {
            assert_eq!(
                (version.is_current(), version.is_too_old()),
                expected,
                "{version}"
            );
        }
    }

    #[test]
    fn oldest_peer_is_the_previous_release() {
        let Version([major, minor, _]) = Version::current();
        assert_eq!(OLDEST_PEER, Version([major, minor - 1, 0]), "see decision 23");
    }
}
