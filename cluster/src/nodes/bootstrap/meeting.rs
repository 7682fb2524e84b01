//! Decides what happens when two brambles meet. They never merge silently.
//!
//! A bramble that a user has modified always stays. An unmodified one may dissolve, and its nodes join the other. Both
//! sides reach the same conclusion, and no cycle is possible because the target is either modified or has a lower id.
//!
//! The caller must verify the other bramble's join key first, and the command must be refused if a user has modified
//! the bramble in the meantime.

use std::time::Duration;

use api::join::{BrambleId, KeyTag, Standing};

use super::BootstrapTimings;

/// The properties of a bramble that matter when two meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeenBramble {
    /// Its id.
    pub bramble: BrambleId,
    /// Its join key.
    pub key: Option<KeyTag>,
    /// Whether a user has ever modified it.
    pub modified_by_user: bool,
}

impl SeenBramble {
    /// The bramble that a member announces; `None` for a candidate.
    pub fn of(standing: &Standing) -> Option<Self> {
        match *standing {
            Standing::Member {
                bramble,
                key,
                modified_by_user: work,
                ..
            } => Some(Self {
                bramble,
                key,
                modified_by_user: work,
            }),
            Standing::Candidate { .. } => None,
        }
    }
}

/// Returns the bramble that stays if only one of the two can.
pub fn better(one: SeenBramble, other: SeenBramble) -> SeenBramble {
    let rank = |it: &SeenBramble| (!it.modified_by_user, it.bramble);
    if rank(&one) <= rank(&other) { one } else { other }
}

/// The outcome of meeting another bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meeting {
    /// It has a different key, or is our own bramble.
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
/// This covers nodes that were off while their bramble dissolved. A node never leaves a bramble that it knows users
/// have modified, and `theirs` must prove that it has the same join key.
pub fn should_switch(
    ours: SeenBramble,
    silence: Duration,
    theirs: SeenBramble,
    timings: &BootstrapTimings,
) -> bool {
    silence >= timings.orphan_timeout
        && !ours.modified_by_user
        && ours.bramble != theirs.bramble
        && ours.key.is_some()
        && ours.key == theirs.key
}
