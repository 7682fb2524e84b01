//! Timings of discovery, voting and founding.

use std::time::Duration;

/// Timings of discovery, voting and founding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootstrapTimings {
    /// How long a candidate looks for others, from the moment the link is up.
    pub discovery: Duration,
    /// How long a candidate waits after discovering a new node before it founds a bramble.
    pub settle: Duration,
    /// How long a candidate that has seen no other node waits before it founds a bramble.
    pub lone_founding_delay: Duration,
    /// How long a candidate that expects other nodes, but lacks their votes, waits before it founds a bramble anyway.
    pub solo_founding_delay: Duration,
    /// Time between two join requests to the same node.
    pub join_interval: Duration,
    /// How long a candidate may be unreachable before it is ignored.
    pub candidate_timeout: Duration,
    /// The timeout for a candidate that had our vote, and may have founded a bramble just before it became
    /// unreachable.
    pub voted_candidate_timeout: Duration,
    /// How long an unreachable node is ignored.
    pub ignore_unreachable: Duration,
    /// How long a bramble may be unreachable before it is ignored.
    pub bramble_timeout: Duration,
    /// Time before the next join request after a rejection.
    pub rejection_backoff: Duration,
    /// How long a node is ignored after it fails verification.
    pub ignore_unverified: Duration,
    /// How long a member may be out of contact with its bramble before it moves to another one with the same key. Much
    /// longer than any election or restart of a leader.
    pub orphan_timeout: Duration,
    /// Replaces `orphan_timeout` for a newly joined member that runs no controller. Such a node may have been admitted
    /// just before its bramble dissolved, and holds none of the bramble's data.
    pub young_orphan_timeout: Duration,
    /// How long a node counts as new ("young") after it founds or joins a bramble.
    pub youth: Duration,
    /// The maximum total time by which unverified candidates can delay the founding.
    pub unverified_delay_limit: Duration,
}

/// The cost of one join request to its receiver: a 10 ms handshake on a Pi 3, plus time for other work. Requests from
/// many nodes are spread out accordingly.
const PER_JOIN_REQUEST: Duration = Duration::from_millis(50);

impl BootstrapTimings {
    /// Returns the timings for networks with multicast, where the switch may boot at the same time as the nodes.
    pub const fn usual() -> Self {
        Self {
            // mDNS queries are sent at 0, 1 and 3 seconds, so every reachable node has responded within 4 seconds.
            discovery: Duration::from_secs(4),
            settle: Duration::from_secs(2),
            lone_founding_delay: Duration::from_secs(5),
            solo_founding_delay: Duration::from_secs(60),
            join_interval: Duration::from_secs(2),
            candidate_timeout: Duration::from_secs(10),
            voted_candidate_timeout: Duration::from_secs(30),
            ignore_unreachable: Duration::from_secs(60),
            bramble_timeout: Duration::from_secs(45),
            rejection_backoff: Duration::from_secs(20),
            ignore_unverified: Duration::from_secs(600),
            orphan_timeout: Duration::from_secs(180),
            young_orphan_timeout: Duration::from_secs(15),
            // With spanning tree, a switch port blocks traffic for 30 to 50 s after the link is up. The switch may also
            // still be booting.
            youth: Duration::from_secs(120),
            // This is much longer than the worst case for founding a bramble: two discovery windows with a wait between
            // them.
            unverified_delay_limit: Duration::from_secs(180),
        }
    }

    /// Returns short timings for nodes that are given each other's addresses and start together on one machine.
    pub const fn fast() -> Self {
        Self {
            discovery: Duration::from_millis(1_000),
            settle: Duration::from_millis(300),
            lone_founding_delay: Duration::from_millis(3_000),
            solo_founding_delay: Duration::from_millis(3_000),
            join_interval: Duration::from_millis(200),
            candidate_timeout: Duration::from_millis(2_000),
            voted_candidate_timeout: Duration::from_millis(5_000),
            ignore_unreachable: Duration::from_secs(10),
            bramble_timeout: Duration::from_secs(10),
            rejection_backoff: Duration::from_secs(2),
            ignore_unverified: Duration::from_secs(60),
            orphan_timeout: Duration::from_secs(6),
            young_orphan_timeout: Duration::from_secs(6),
            youth: Duration::from_secs(30),
            unverified_delay_limit: Duration::from_secs(15),
        }
    }

    /// Returns the time between join requests. `others` is the number of other nodes that may be contacting the same
    /// node.
    pub(super) fn join_interval_among(&self, others: usize) -> Duration {
        let others = u32::try_from(others).unwrap_or(u32::MAX);
        self.join_interval.max(PER_JOIN_REQUEST.saturating_mul(others))
    }

    /// Returns how long a join request is valid as a vote, allowing for lost requests.
    pub(super) fn vote_lifetime_among(&self, others: usize) -> Duration {
        self.join_interval_among(others) * 3
    }
}

impl Default for BootstrapTimings {
    fn default() -> Self {
        Self::usual()
    }
}
