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

use crate::{state::State, time::Moment};

/// How long a session lasts without being used: a school day.
pub const IDLE: Duration = Duration::from_secs(8 * 3600);

/// Maximum number of sessions: some classes with two devices each. `sessions::Uses` chooses which one makes room.
pub const MAX_SESSIONS: usize = 256;

/// A session of the portal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The user.
    pub user: String,
    /// When it was opened, as a revision: there is no clock that all controllers share.
    pub opened: Revision,
    /// The program that opened it: "Firefox on Android".
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client: String,
    /// When it was opened, to be shown; `None` for a session from before this was noted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
}

impl State {
    /// The open sessions of the portal.
    pub fn sessions(&self) -> &BTreeMap<SessionId, Arc<Session>> {
        &self.sessions
    }
}

/// When each session was last used.
#[derive(Clone, Debug)]
pub struct Uses {
    /// The start of this record, which is treated as the last use of all older sessions.
    since: Moment,
    at: BTreeMap<SessionId, Moment>,
}

/// The user of the session `id`, however long ago it was used: a controller that does not lead knows no more.
pub fn signed_in(state: &State, id: SessionId) -> Option<&str> {
    let session = state.sessions().get(&id)?;
    let is_known = state.users().contains_key(&session.user);
    is_known.then_some(&session.user)
}

impl Uses {
    /// The record of a leader that begins at `now`.
    pub(crate) fn new(now: Moment) -> Self {
        Self {
            since: now,
            at: BTreeMap::new(),
        }
    }

    /// Notes that the session was opened at `now`.
    pub fn opened(&mut self, id: SessionId, now: Moment) {
        self.at.insert(id, now);
    }

    /// The user of the session `id`, which is used at `now`; `None` if it does not exist or has expired.
    pub fn user<'a>(&mut self, state: &'a State, id: SessionId, now: Moment) -> Option<&'a str> {
        let user = signed_in(state, id).filter(|_| !self.is_idle(id, now))?;
        self.at.insert(id, now);
        Some(user)
    }

    /// The sessions to close before another one is opened: the expired ones, or else, at the limit, the one that has been unused
    /// longest of the user who has most. Otherwise one browser that joins a lesson again and again would sign out everybody else.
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
        let longest = state.sessions().iter().min_by_key(|(id, session)| {
            let count = counts.get(session.user.as_str()).copied();
            (Reverse(count), self.last_used(**id))
        });
        longest.into_iter().map(|(id, _)| *id).collect()
    }

    fn last_used(&self, id: SessionId) -> Moment {
        *self.at.get(&id).unwrap_or(&self.since)
    }

    /// Whether the session `id` has expired at `now`.
    pub fn is_idle(&self, id: SessionId, now: Moment) -> bool {
        now.since(self.last_used(id)) >= IDLE
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        AccessAction,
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
    fn a_session_belongs_to_its_user_until_it_is_closed() {
        let world = world();
        let mut uses = Uses::new(hour(0));
        assert_eq!(uses.user(&world.state, id("token"), hour(0)), Some("admin"));
        assert_eq!(uses.user(&world.state, id("made-up"), hour(0)), None);
        let world = world.does(AccessAction::CloseSessions {
            ids: [id("token")].into(),
        });
        assert_eq!(uses.user(&world.state, id("token"), hour(0)), None);
    }

    #[test]
    fn who_uses_it_stays_signed_in_and_who_is_away_for_long_does_not() {
        let world = open(world(), "away");
        let mut uses = Uses::new(hour(0));
        for now in 0..24 {
            assert_eq!(uses.user(&world.state, id("token"), hour(now)), Some("admin"));
        }
        assert_eq!(uses.user(&world.state, id("away"), hour(24)), None);
        assert_eq!(uses.make_room(&world.state, hour(24)), [id("away")].into());
    }

    #[test]
    fn a_new_leader_knows_who_is_signed_in_and_reckons_from_when_it_began() {
        let world = world();
        let mut uses = Uses::new(hour(100));
        assert_eq!(uses.make_room(&world.state, hour(107)), BTreeSet::new());
        assert_eq!(uses.user(&world.state, id("token"), hour(107)), Some("admin"));
        let mut uses = Uses::new(hour(100));
        assert_eq!(uses.user(&world.state, id("token"), hour(108)), None);
    }

    #[test]
    fn a_session_that_began_long_after_the_leader_is_not_idle() {
        let world = world();
        let mut uses = Uses::new(hour(0));
        uses.opened(id("token"), hour(50));
        assert_eq!(uses.user(&world.state, id("token"), hour(50)), Some("admin"));
    }

    #[test]
    fn sessions_do_not_grow_without_bound() {
        let mut world = world();
        let mut uses = Uses::new(hour(0));
        for number in 1..MAX_SESSIONS {
            world = open(world, &number.to_string());
            uses.opened(id(&number.to_string()), hour(1));
            assert_eq!(
                uses.make_room(&world.state, hour(1)).is_empty(),
                number + 1 < MAX_SESSIONS
            );
        }
        // The very first is in use.
        assert_eq!(uses.user(&world.state, id("token"), hour(3)), Some("admin"));
        assert_eq!(uses.user(&world.state, id("1"), hour(2)), Some("admin"));
        let ended = uses.make_room(&world.state, hour(3));
        assert_eq!(ended.len(), 1, "the longest unused one makes room");
        assert!(!ended.contains(&id("token")) && !ended.contains(&id("1")));
    }

    #[test]
    fn who_opens_sessions_without_end_signs_nobody_else_out() {
        let mut world = world().user("zoe", Role::Viewer, None);
        let mut uses = Uses::new(hour(0));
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
        assert!(!ended.contains(&id("token")), "the admin's is the oldest");
    }
}
