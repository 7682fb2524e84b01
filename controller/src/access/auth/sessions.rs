//! Manages the portal's sessions. Each is an opaque random token, and the state stores only its hash.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::SessionId;
use base64::Engine as _;
use cluster::{AccessAction, Action, Moment, Outcome, Refusal, access::sessions};
use http::HeaderMap;
use parking_lot::Mutex;
use raft::ProposeError;

use super::{AuthError, client, host, key};
use crate::{http::SESSION_COOKIE, leader::Bramble};

/// The maximum number of temporary sessions that this controller opens during a loss of quorum. The limit is high
/// enough for a school class.
const MAX_PROVISIONAL: usize = 64;

/// Returns 32 random bytes in URL-safe base64.
pub(super) fn random() -> String {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the kernel has random numbers");
    base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes)
}

/// The token of a new session. It is sent to the browser as a cookie, and stored nowhere else.
#[derive(Clone, PartialEq, Eq)]
pub struct SessionToken(String);

impl SessionToken {
    fn new(headers: &HeaderMap) -> Self {
        Self(key::bind(host::bind(&random(), headers), headers))
    }

    /// Returns the `Set-Cookie` header that signs a browser in.
    pub fn cookie(&self) -> String {
        format!("{SESSION_COOKIE}={}; Path=/; HttpOnly; SameSite=Strict", self.0)
    }
}

impl std::fmt::Debug for SessionToken {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SessionToken(…)")
    }
}

/// All sessions of the bramble.
#[derive(Clone, Debug)]
pub(super) struct Sessions {
    pub(super) bramble: Bramble,
    /// Temporary sessions opened during a loss of quorum, each with the time at which quorum was lost and the user's
    /// name. Only this controller knows them. They end when quorum is restored, because this controller may have missed
    /// a user's removal or a password change.
    pub(super) provisional: Arc<Mutex<BTreeMap<SessionId, (Moment, String)>>>,
}

impl Sessions {
    /// Opens a session by proposing the action that `build_action` returns for the new session's id and client name.
    /// May first close long-idle sessions to make room.
    pub(super) async fn open(
        &self,
        headers: &HeaderMap,
        build_action: impl FnOnce(SessionId, Option<String>) -> Action,
    ) -> Result<Result<SessionToken, Refusal>, ProposeError> {
        let state = self.bramble.state();
        let unused = self
            .bramble
            .memory()
            .sessions
            .make_room(&state, self.bramble.clock.now());
        drop(state);
        if !unused.is_empty() {
            self.close(unused).await?;
        }
        let token = SessionToken::new(headers);
        let id = SessionId::from_token(&token.0);
        let outcome = self
            .propose(build_action(id, Some(client::name(headers))))
            .await?;
        self.bramble
            .memory()
            .sessions
            .opened(id, self.bramble.clock.now());
        Ok(outcome.into_result().map(|_| token))
    }

    /// Opens a temporary session that lasts until quorum is restored. Returns `None` if quorum has not been lost.
    pub(super) fn open_provisional(&self, user: String, headers: &HeaderMap) -> Option<SessionToken> {
        let started = self.bramble.standstill.current()?.since;
        let token = SessionToken::new(headers);
        let mut provisional = self.provisional.lock();
        provisional.retain(|_, (since, _)| *since == started);
        if provisional.len() >= MAX_PROVISIONAL {
            provisional.pop_first();
        }
        provisional.insert(SessionId::from_token(&token.0), (started, user));
        Some(token)
    }

    /// Returns the user of the session with this token. Only the leader can be sure that a session does not exist, but
    /// during a loss of quorum this controller relies on its local state.
    pub(super) fn user(&self, token: &str) -> Result<String, AuthError> {
        // Take a snapshot of the state before locking `memory()`. Otherwise a task waiting to write the state could
        // block this one while it holds the `memory()` lock.
        let state = self.bramble.state();
        if host::is_exposed(token, state.apps().extra_names()) {
            return Err(AuthError::Invalid);
        }
        let id = SessionId::from_token(token);
        let is_leader = self.bramble.is_leader();
        let user = if is_leader {
            let mut memory = self.bramble.memory();
            let user = memory.sessions.user(&state, id, self.bramble.clock.now());
            user.map(str::to_owned)
        } else {
            sessions::signed_in(&state, id).map(str::to_owned)
        };
        if let Some(user) = user {
            return Ok(user);
        }
        match self.bramble.standstill.current() {
            Some(noticed) => {
                let provisional = self.provisional.lock();
                let found = provisional
                    .get(&id)
                    .filter(|(started, _)| *started == noticed.since);
                found.map(|(_, user)| user.clone()).ok_or(AuthError::Invalid)
            }
            None if is_leader => Err(AuthError::Invalid),
            None => Err(AuthError::NoLeader),
        }
    }

    /// Ends the session with this token. Returns whether the session was open, and its user's devices are now locked.
    pub(super) async fn end(&self, token: &str) -> Result<bool, ProposeError> {
        let id = SessionId::from_token(token);
        self.provisional.lock().remove(&id);
        let Some(session) = self.bramble.state().sessions().get(&id).cloned() else {
            return Ok(false);
        };
        let is_locked = self.bramble.lock_devices(&session.user).await?;
        self.close([id].into()).await?;
        Ok(is_locked)
    }

    async fn close(&self, ids: BTreeSet<SessionId>) -> Result<(), ProposeError> {
        self.propose(Action::Access(AccessAction::CloseSessions { ids }))
            .await
            .map(|_| ())
    }

    async fn propose(&self, action: Action) -> Result<Outcome, ProposeError> {
        tokio::select! {
            biased;
            // If quorum is lost, fail immediately instead of keeping the user waiting for a commit that cannot happen.
            () = self.bramble.standstill.wait_until_active() => Err(ProposeError::NoLeader),
            outcome = self.bramble.propose(action) => outcome,
        }
    }
}
