//! Portal sessions and their expiry.
//!
//! Sessions are replicated, so users stay signed in when the leader changes. The time of last use is only in the
//! leader's memory, to avoid writes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use api::{Revision, SessionId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    AccessAction,
    state::State,
    time::{Moment, has_passed},
};

/// The idle time after which a session expires: one school day.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(8 * 3600);

/// A new leader restarts the [`IDLE_TIMEOUT`] only for sessions younger than this. Without this limit, sessions would
/// never expire on a bramble that is switched off after each lesson.
const OLD_SESSION_AGE: Duration = Duration::from_secs(7 * 24 * 3600);

/// How long a new leader waits for a session older than [`OLD_SESSION_AGE`] to be used. An open page reconnects within
/// seconds.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(300);

/// The maximum number of sessions, enough for several classes with two devices per pupil. At the limit,
/// [`SessionActivity`] chooses a session to evict.
pub const MAX_SESSIONS: usize = 256;

/// A portal session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The user.
    pub user: String,
    /// The revision at which the session was opened. A revision is used because controllers have no shared clock.
    pub opened: Revision,
    /// The client that opened the session, such as "Firefox on Android".
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client: String,
    /// When the session was opened, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
}

impl State {
    /// The open portal sessions.
    pub fn sessions(&self) -> &BTreeMap<SessionId, Arc<Session>> {
        &self.sessions
    }
}

/// When each session was last used.
#[derive(Clone, Debug)]
pub struct SessionActivity {
    /// When tracking started. Sessions that have not been used since then count as last used at this time.
    since: Moment,
    at: BTreeMap<SessionId, Moment>,
    /// The sessions that had expired at the last call of [`Self::close_expired`].
    expired: BTreeSet<SessionId>,
}

/// Returns the user of the session `id` without checking for expiry, which only the leader can do.
pub fn signed_in(state: &State, id: SessionId) -> Option<&str> {
    let session = state.sessions().get(&id)?;
    let is_known = state.users().contains_key(&session.user);
    is_known.then_some(&session.user)
}

impl SessionActivity {
    /// Starts tracking session activity for a leader that was elected at `now`.
    pub(crate) fn new(now: Moment) -> Self {
        Self {
            since: now,
            at: BTreeMap::new(),
            expired: BTreeSet::new(),
        }
    }

    /// Records that the session was opened at `now`.
    pub fn opened(&mut self, id: SessionId, now: Moment) {
        self.at.insert(id, now);
    }

    /// Marks the session `id` as used at `now`, and returns its user. Returns `None` if it does not exist or has
    /// expired.
    pub fn user<'a>(&mut self, state: &'a State, id: SessionId, now: Moment) -> Option<&'a str> {
        let user = signed_in(state, id).filter(|_| !self.is_idle(id, now))?;
        self.at.insert(id, now);
        Some(user)
    }

    /// Returns the sessions to close before a new session is opened. These are the expired sessions or, at the session
    /// limit, the least recently used session of the user with the most sessions. This stops a browser that repeatedly
    /// joins a lesson from signing everyone else out.
    pub fn make_room(&mut self, state: &State, now: Moment) -> BTreeSet<SessionId> {
        self.at.retain(|id, _| state.sessions().contains_key(id));
        let sessions = || state.sessions().keys().copied();
        let idle: BTreeSet<_> = sessions().filter(|id| self.is_idle(*id, now)).collect();
        if !idle.is_empty() || state.sessions().len() < MAX_SESSIONS {
            return idle;
        }
        let mut counts = BTreeMap::<&str, usize>::new();
        for session in state.sessions().values() {
            *counts.entry(&session.user).or_default() += 1;
        }
        let evicted = state.sessions().iter().min_by_key(|(id, session)| {
            let count = counts.get(session.user.as_str()).copied();
            (Reverse(count), self.last_used(**id))
        });
        evicted.into_iter().map(|(id, _)| *id).collect()
    }

    /// Returns the action that closes expired sessions, so that the next leader does not accept them again.
    ///
    /// A session is closed only if two consecutive calls find it expired, because the last-use times are briefly out of
    /// date after an election or a sign-in.
    pub fn close_expired(&mut self, state: &State, now: Moment, wall: Timestamp) -> Option<AccessAction> {
        let sessions = state.sessions().iter().filter(|(id, session)| {
            let is_old = session
                .at
                .is_some_and(|opened| has_passed(opened, OLD_SESSION_AGE, wall));
            let is_unused = !self.at.contains_key(id) && now.since(self.since) >= RECONNECT_TIMEOUT;
            (is_old && is_unused) || self.is_idle(**id, now)
        });
        let expired: BTreeSet<_> = sessions.map(|(id, _)| *id).collect();
        let ids = &expired & &self.expired;
        self.expired = expired;
        (!ids.is_empty()).then_some(AccessAction::CloseSessions { ids })
    }

    fn last_used(&self, id: SessionId) -> Moment {
        *self.at.get(&id).unwrap_or(&self.since)
    }

    /// Whether the session `id` has expired at `now`.
    pub fn is_idle(&self, id: SessionId, now: Moment) -> bool {
        now.since(self.last_used(id)) >= IDLE_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        access::permissions::Role,
        testing::{World, bramble},
    };

    fn id(token: &str) -> SessionId {
        SessionId::from_token(token)
    }

    fn hour(hours: u64) -> Moment {
        Moment::new(Duration::from_secs(hours * 3600))
    }

    fn open(world: World, token: &str) -> World {
        world.does(AccessAction::OpenSession {
            id: id(token),
            user: "admin".to_owned(),
            client: None,
        })
    }

    fn world() -> World {
        let world = bramble().does(AccessAction::PutUser {
            name: "admin".to_owned(),
            password_hash: "hash".to_owned(),
            role: Role::Admin,
        });
        open(world, "token")
    }

    #[test]
    fn only_open_sessions_identify_a_user() {
        let world = world();
        let mut uses = SessionActivity::new(hour(0));
        assert_eq!(uses.user(&world.state, id("token"), hour(0)), Some("admin"));
        assert_eq!(uses.user(&world.state, id("made-up"), hour(0)), None);
        let world = world.does(AccessAction::CloseSessions {
            ids: [id("token")].into(),
        });
        assert_eq!(uses.user(&world.state, id("token"), hour(0)), None);
    }

    #[test]
    fn active_sessions_stay_valid_and_idle_ones_expire() {
        let world = open(world(), "away");
        let mut uses = SessionActivity::new(hour(0));
        for now in 0..24 {
            assert_eq!(uses.user(&world.state, id("token"), hour(now)), Some("admin"));
        }
        assert_eq!(uses.user(&world.state, id("away"), hour(24)), None);
        assert_eq!(uses.make_room(&world.state, hour(24)), [id("away")].into());
    }

    #[test]
    fn session_idle_time_restarts_when_a_new_leader_is_elected() {
        let world = world();
        let mut uses = SessionActivity::new(hour(100));
        assert_eq!(uses.make_room(&world.state, hour(107)), BTreeSet::new());
        assert_eq!(uses.user(&world.state, id("token"), hour(107)), Some("admin"));
        let mut uses = SessionActivity::new(hour(100));
        assert_eq!(uses.user(&world.state, id("token"), hour(108)), None);
    }

    #[test]
    fn idle_time_of_a_new_session_starts_at_sign_in() {
        let world = world();
        let mut uses = SessionActivity::new(hour(0));
        uses.opened(id("token"), hour(50));
        assert_eq!(uses.user(&world.state, id("token"), hour(50)), Some("admin"));
    }

    #[test]
    fn least_recently_used_session_is_evicted_at_the_limit() {
        let mut world = world();
        let mut uses = SessionActivity::new(hour(0));
        for number in 1..MAX_SESSIONS {
            world = open(world, &number.to_string());
            uses.opened(id(&number.to_string()), hour(1));
            assert_eq!(
                uses.make_room(&world.state, hour(1)).is_empty(),
                number + 1 < MAX_SESSIONS
            );
        }
        // The oldest session is still in use.
        assert_eq!(uses.user(&world.state, id("token"), hour(3)), Some("admin"));
        assert_eq!(uses.user(&world.state, id("1"), hour(2)), Some("admin"));
        let ended = uses.make_room(&world.state, hour(3));
        assert_eq!(ended.len(), 1, "the least recently used session is evicted");
        assert!(!ended.contains(&id("token")) && !ended.contains(&id("1")));
    }

    #[test]
    fn a_user_who_opens_many_sessions_does_not_sign_others_out() {
        let mut world = world().user("zoe", Role::Viewer, None);
        let mut uses = SessionActivity::new(hour(0));
        for number in 1..MAX_SESSIONS {
            world = world.does(AccessAction::OpenSession {
                id: id(&number.to_string()),
                user: "zoe".to_owned(),
                client: None,
            });
            uses.opened(id(&number.to_string()), hour(1));
        }
        let ended = uses.make_room(&world.state, hour(2));
        assert_eq!(ended.len(), 1);
        assert!(
            !ended.contains(&id("token")),
            "the admin's session is kept, although it is the oldest"
        );
    }
}
