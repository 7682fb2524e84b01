//! Decides which replicas are called so often that they would stay loaded in a container of their own.
//!
//! The working set is the most recently used replicas that fit in the cache together. A replica is popular once it has
//! had enough calls without dropping out or pausing. Two are enough on a nearly empty node, or if the same replicas keep
//! being called. It takes more while many come and go, because some have several calls by chance.
//!
//! A function that runs once a minute is therefore never popular. Sixty of them would otherwise wait for sixty containers.

use std::time::Duration;

use api::{
    Memory, ReplicaId,
    memory::tuning::{IN_USE, POPULAR_CALLS},
};
use gateway::Activity;

/// The result for one replica, which is also the start of its next rating.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rating {
    pub(crate) is_popular: bool,
    /// The number of calls before the replica last paused or dropped out of the working set.
    forgotten_calls: u64,
}

impl Rating {
    /// Starts counting again after this many calls.
    fn after(forgotten_calls: u64) -> Self {
        Self {
            is_popular: false,
            forgotten_calls,
        }
    }
}

/// A cached replica that has had a call.
pub(crate) struct Called {
    pub(crate) replica: ReplicaId,
    pub(crate) charge: Memory,
    pub(crate) is_busy: bool,
    pub(crate) used_at: Option<Duration>,
    pub(crate) activity: Activity,
    pub(crate) rating: Rating,
}

/// Returns the new rating of each replica.
pub(crate) fn rate(mut called: Vec<Called>, cache: Memory, now: Duration) -> Vec<(ReplicaId, Rating)> {
    called.sort_by_key(|replica| (replica.is_busy, replica.used_at));
    let mut newer: Memory = called.iter().map(|replica| replica.charge).sum();
    let passing = called.iter().filter(|replica| {
        replica.activity.started <= replica.rating.forgotten_calls + 1
            && replica.used_at.is_some_and(|at| now < at + IN_USE)
    });
    let passing = passing.count() as u64;
    let for_fullness = (POPULAR_CALLS * newer.min(cache).bytes()).div_ceil(cache.bytes().max(1));
    let enough = for_fullness.min(passing + 2) + passing.saturating_sub(POPULAR_CALLS);
    let ratings = called.into_iter().map(
        |Called {
             replica,
             charge,
             is_busy,
             used_at,
             activity,
             mut rating,
         }| {
            if newer > cache {
                rating = Rating::after(activity.started);
            } else if used_at.is_some_and(|at| now >= at + IN_USE) && !is_busy {
                rating = Rating::after(activity.ended().max(rating.forgotten_calls));
            }
            newer = newer.saturating_sub(charge);
            // Calls that pile up during a load count as one.
            let calls = activity.started.min(activity.ended() + 1);
            rating.is_popular |= calls >= rating.forgotten_calls + enough.max(2);
            (replica, rating)
        },
    );
    ratings.collect()
}
