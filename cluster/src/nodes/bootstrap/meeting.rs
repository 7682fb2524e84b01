//! Decides what happens when two brambles meet. They never merge silently.
//!
//! A bramble that a user has modified always stays. An unmodified one may dissolve, and its nodes join the other. Both
//! sides reach the same conclusion, because they rank brambles alike: modified before unmodified, established before
//! young, and then by id. If both dissolve because a rank changed at that moment, their nodes found a new bramble, and
//! nothing is lost.
//!
//! The caller must verify the other bramble's join key first, and the command must be refused if a user has modified
//! the bramble in the meantime.

use std::time::Duration;

use api::nodes::join::{BrambleId, KeyTag, Role, Standing};

use super::BootstrapTimings;

/// How often a leader searches for other brambles just after it starts, and later for as long as its own is unmodified.
const SEARCH_INTERVALS: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(20));

/// The properties of a bramble that matter when two meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeenBramble {
    /// The bramble's id.
    pub bramble: BrambleId,
    /// The tag of the bramble's join key, if it has one.
    pub key: Option<KeyTag>,
    /// Whether a user has ever modified it.
    pub modified_by_user: bool,
    /// Whether it was founded moments ago; `None` if the node runs a version before 0.7, which ranks brambles by id.
    pub young: Option<bool>,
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
                young,
            }),
            Standing::Candidate { .. } => None,
        }
    }
}

/// Returns the bramble that stays if only one of the two can.
pub fn better(one: SeenBramble, other: SeenBramble) -> SeenBramble {
    let by_age = one.young.is_some() && other.young.is_some();
    let rank = |seen: &SeenBramble| {
        (
            !seen.modified_by_user,
            seen.young.filter(|_| by_age),
            seen.bramble,
        )
    };
    if rank(&one) <= rank(&other) { one } else { other }
}

/// Whether this announcement shows a bramble that is worth moving to: it is modified, or this node is its leader.
///
/// A node that missed the end of its bramble, for example in a power cut, still announces it. That bramble will never
/// admit anyone.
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

/// Returns how often the leader of `ours` repeats its mDNS query and announcement, when it has been running for
/// `uptime`. Returns `None` if the usual back-off is enough.
///
/// Nothing signals that a switch has opened a port, and the back-off alone would leave two brambles apart for long
/// enough that a user could modify both.
pub fn search_interval(ours: SeenBramble, uptime: Duration, timings: &BootstrapTimings) -> Option<Duration> {
    match (ours.modified_by_user, ours.young) {
        (_, Some(true)) => Some(SEARCH_INTERVALS.0),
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
    /// The other one will dissolve into ours.
    TheyDissolve,
    /// Ours should dissolve into the other one.
    Dissolve,
    /// Users have modified both, so the portal asks what to do.
    Ask,
}

/// Decides what our bramble does about `theirs`.
///
/// Brambles with the same key belong together, and so do keyless ones. A keyless bramble dissolves into one with a
/// key, as its nodes would have waited there for admission had they seen it in time; one with a key never dissolves
/// into one without.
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
    let timeout = match ours.young {
        Some(true) if !runs_controller => timings.young_orphan_timeout,
        _ => timings.orphan_timeout,
    };
    silence >= timeout
        && !ours.modified_by_user
        && ours.bramble != theirs.bramble
        && ours.key.is_some()
        && ours.key == theirs.key
}
