//! Decides what happens when two brambles discover each other. They never merge silently.
//!
//! A bramble that a user has modified always stays. An unmodified one may dissolve, and its nodes join the other. Both
//! sides reach the same conclusion, because they use the same ranking: modified before unmodified, established before
//! newly founded, and then by id. If a rank changes at that moment and both dissolve, their nodes create a new bramble,
//! and nothing is lost.
//!
//! The caller must verify the other bramble's join key first. The command to dissolve must be refused if a user has
//! modified the bramble in the meantime.

use std::time::Duration;

use api::nodes::join::{BrambleId, KeyTag, Role, Standing};

use super::BootstrapTimings;

/// The intervals at which a leader searches for other brambles. The first applies just after founding or startup. The
/// second applies afterwards, until a user modifies the leader's bramble.
const SEARCH_INTERVALS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(20));

/// The properties of a bramble that matter when two meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeenBramble {
    /// The bramble's id.
    pub bramble: BrambleId,
    /// The tag of the bramble's join key, if it has one.
    pub key: Option<KeyTag>,
    /// Whether a user has ever modified the bramble.
    pub modified_by_user: bool,
    /// Whether the bramble was founded moments ago.
    pub young: bool,
}

impl SeenBramble {
    /// Returns the bramble that a member announces, or `None` for a candidate.
    pub fn of(standing: &Standing) -> Option<Self> {
        match *standing {
            Standing::Member {
                bramble,
                key,
                modified_by_user,
                young,
                ..
            } => Some(Self {
                bramble,
                key,
                modified_by_user,
                young: young.unwrap_or_default(),
            }),
            Standing::Candidate { .. } => None,
        }
    }
}

/// Returns the higher-ranked bramble, which survives if one of the two must dissolve.
pub fn better(one: SeenBramble, other: SeenBramble) -> SeenBramble {
    let rank = |seen: &SeenBramble| (!seen.modified_by_user, seen.young, seen.bramble);
    if rank(&one) <= rank(&other) { one } else { other }
}

/// Whether the announced bramble is worth moving to: either a user has modified it, or the announcement comes from its
/// leader.
///
/// A node that missed its bramble's dissolution, for example in a power cut, still announces that bramble. A dissolved
/// bramble will never admit anyone.
pub fn is_destination(standing: &Standing) -> bool {
    matches!(
        standing,
        Standing::Member {
            modified_by_user: true,
            ..
        } | Standing::Member {
            role: Role::Leader(_),
            ..
        }
    )
}

/// Returns how often the leader of `ours` repeats its mDNS query and announcement after running for `uptime`. Returns
/// `None` if the usual mDNS back-off is enough.
///
/// A node is not notified when a network switch unblocks its port. With the back-off alone, two brambles could stay
/// unaware of each other for long enough that a user modifies both.
pub fn search_interval(ours: SeenBramble, uptime: Duration, timings: &BootstrapTimings) -> Option<Duration> {
    match (ours.modified_by_user, ours.young) {
        (_, true) => Some(SEARCH_INTERVALS.0),
        (true, _) => None,
        (false, _) if uptime < timings.youth => Some(SEARCH_INTERVALS.0),
        (false, _) => Some(SEARCH_INTERVALS.1),
    }
}

/// The outcome of meeting another bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meeting {
    /// The other bramble has a different key, or is our own.
    Unrelated,
    /// The other bramble will dissolve, and its nodes will join ours.
    TheyDissolve,
    /// Our bramble should dissolve, and its nodes should join the other bramble.
    Dissolve,
    /// Users have modified both brambles, so the portal asks what to do.
    Ask,
}

/// Decides what our bramble does on discovering `theirs`.
///
/// Brambles with the same join key belong together, and so do keyless brambles. A keyless bramble also dissolves into a
/// bramble with a key, because its nodes would have asked to join that bramble if they had discovered it in time. The
/// reverse never happens.
pub fn meet(ours: SeenBramble, theirs: SeenBramble) -> Meeting {
    if ours.bramble == theirs.bramble {
        return Meeting::Unrelated;
    }
    match (ours.key, theirs.key) {
        (ours_key, theirs_key) if ours_key == theirs_key => {
            match (ours.modified_by_user, theirs.modified_by_user) {
                (true, true) => Meeting::Ask,
                _ if better(ours, theirs) == ours => Meeting::TheyDissolve,
                _ => Meeting::Dissolve,
            }
        }
        (None, Some(_)) if !ours.modified_by_user => Meeting::Dissolve,
        (Some(_), None) if !theirs.modified_by_user => Meeting::TheyDissolve,
        _ => Meeting::Unrelated,
    }
}

/// Whether a node that has not heard from its bramble for `silence` should switch to `theirs`.
///
/// This covers nodes that were off, or only just admitted, when their bramble dissolved. A node never leaves a bramble
/// that it knows users have modified, and `theirs` must prove that it has the same join key.
pub fn should_switch(
    ours: SeenBramble,
    silence: Duration,
    runs_controller: bool,
    theirs: SeenBramble,
    timings: &BootstrapTimings,
) -> bool {
    let timeout = if ours.young && !runs_controller {
        timings.young_orphan_timeout
    } else {
        timings.orphan_timeout
    };
    silence >= timeout
        && !ours.modified_by_user
        && ours.bramble != theirs.bramble
        && ours.key.is_some()
        && ours.key == theirs.key
}
