//! Decides which user's build runs next.
//!
//! Only one build runs at a time, because Pis have little memory and storage, and a second build would just slow down
//! the first. Users take turns, so one user's backlog delays another user by at most one build.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use api::message;
use http::StatusCode;
use parking_lot::Mutex;
use tokio::{
    sync::{Mutex as Line, OwnedMutexGuard},
    time::timeout,
};

use crate::{
    access::{Permit, Permits},
    http::ApiError,
};

/// How long a request waits for earlier builds. This exceeds the time limit of one build.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3 * 3600);

/// The maximum number of running and waiting builds, per user and in total.
const MAX_PER_USER: usize = 16;
const MAX_TOTAL: usize = 64;

/// The builds that are running or waiting. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct BuildTurns {
    slots: Permits,
    /// One queue per user. Only the first build in each user's queue waits in the shared queue.
    users: Arc<Mutex<BTreeMap<String, Weak<Line<()>>>>>,
    shared: Arc<Line<()>>,
}

/// Permission to run a build, released on drop.
#[derive(Debug)]
pub(super) struct Turn {
    _shared: OwnedMutexGuard<()>,
    _user: OwnedMutexGuard<()>,
    _slot: Permit,
}

impl Default for BuildTurns {
    fn default() -> Self {
        Self {
            slots: Permits::new(MAX_TOTAL),
            users: Arc::default(),
            shared: Arc::default(),
        }
    }
}

impl BuildTurns {
    /// Waits until `user` may start a build.
    pub(super) async fn next(&self, user: &str) -> Result<Turn, ApiError> {
        let refuse = |message| ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, message);
        let slot = self.slots.try_acquire(user, 1, MAX_PER_USER).ok_or_else(|| {
            refuse(message!("builds.too-many-waiting", "too many builds are waiting ({per_user} per user, {total} in total): try again when some have finished", per_user = MAX_PER_USER, total = MAX_TOTAL))
        })?;
        let turn = async {
            let user_guard = self.user_queue(user).lock_owned().await;
            Turn {
                _shared: Arc::clone(&self.shared).lock_owned().await,
                _user: user_guard,
                _slot: slot,
            }
        };
        let timed_out = |_| {
            refuse(message!(
                "builds.busy",
                "other builds are still running: try again later"
            ))
        };
        timeout(WAIT_TIMEOUT, turn).await.map_err(timed_out)
    }

    fn user_queue(&self, user: &str) -> Arc<Line<()>> {
        let mut users = self.users.lock();
        users.retain(|_, queue| queue.strong_count() > 0);
        let queue = users.get(user).and_then(Weak::upgrade).unwrap_or_default();
        users.insert(user.to_owned(), Arc::downgrade(&queue));
        queue
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn queued_build_times_out_unless_the_running_build_finishes() {
        let turns = BuildTurns::default();
        let first = turns.next("ada").await.unwrap();
        turns.next("ben").await.unwrap_err();
        let mut second = std::pin::pin!(turns.next("ada"));
        timeout(WAIT_TIMEOUT / 2, &mut second).await.unwrap_err();
        drop(first);
        assert!(second.await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn user_with_a_full_build_queue_does_not_block_other_users() {
        let turns = BuildTurns::default();
        let running = turns.next("ada").await.unwrap();
        let mut waiting: Vec<_> = (1..MAX_PER_USER).map(|_| Box::pin(turns.next("ada"))).collect();
        assert!(waiting.iter_mut().all(|turn| turn.now_or_never().is_none()));
        let (status, message) = turns.next("ada").await.unwrap_err().into_parts();
        assert_eq!(status, StatusCode::TOO_MANY_REQUESTS);
        assert!(message.contains("16 per user"), "{message}");

        let mut ben = Box::pin(turns.next("ben"));
        assert!(ben.as_mut().now_or_never().is_none());
        drop(running);
        assert!(waiting.iter_mut().all(|turn| turn.now_or_never().is_none()));
        assert!(ben.await.is_ok());
    }
}
