//! Shows and ends portal sessions. Users manage their own sessions, and admins manage all.

use api::{SessionId, message, v1};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use cluster::{AccessAction, access::permissions::Permission};
use http::{HeaderMap, StatusCode};

use super::{Access, auth::Auth};
use crate::{
    http::{Allow, ApiError, Route, SignedIn, Tag, V1Error, delete, get},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Access>> {
    vec![
        get("/api/v1/session", Allow::AnyUser, current)
            .doc(Tag::Users, "Get the signed-in user and their permissions"),
        get("/api/v1/sessions", Allow::AnyUser, list)
            .doc(Tag::Users, "List your sessions. Admins see all sessions"),
        delete("/api/v1/sessions/{id}", Allow::AnyUser, end).doc(Tag::Users, "End a session"),
    ]
}

/// Returns whether `user` may view and revoke the sessions and tokens of `owner`.
pub(crate) fn may_see(state: &cluster::State, user: &str, owner: &str) -> bool {
    let found = state.users().get(user);
    user == owner || found.is_some_and(|user| user.role.may(Permission::ChangeUsers))
}

/// Lists sessions, newest first.
async fn list(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
) -> Json<Vec<v1::OpenSession>> {
    let current_id = auth.session_in(&headers);
    let state = bramble.state();
    let memory = bramble.memory();
    let now = bramble.clock.now();
    let sessions = state.sessions().iter();
    let mut sessions: Vec<_> = sessions
        .filter(|(id, session)| may_see(&state, &user, &session.user) && !memory.sessions.is_idle(**id, now))
        .collect();
    sessions.sort_by_key(|(_, session)| std::cmp::Reverse(session.opened));
    let sessions = sessions.into_iter().map(|(id, session)| v1::OpenSession {
        id: *id,
        user: session.user.clone(),
        client: session.client.clone(),
        at: session.at.map(|at| at.to_rfc3339()),
        is_this: current_id == Some(*id),
    });
    Json(sessions.collect())
}

async fn end(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<SessionId>,
) -> Result<StatusCode, V1Error> {
    let state = bramble.state();
    let session = state.sessions().get(&id).cloned();
    let Some(session) = session.filter(|session| may_see(&state, &user, &session.user)) else {
        return Err(
            ApiError::not_found(message!("access.session-ended", "this session has already ended")).into(),
        );
    };
    drop(state);
    bramble
        .lock_devices(&session.user)
        .await
        .map_err(ApiError::from)?;
    let ids = [id].into();
    bramble.change(&user, AccessAction::CloseSessions { ids }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn current(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<Json<v1::Session>, V1Error> {
    let state = bramble.state();
    let removed = || {
        ApiError::with_status(
            StatusCode::UNAUTHORIZED,
            message!("access.own-user-removed", "this user was removed"),
        )
    };
    let role = state
        .users()
        .get(&user)
        .map(|user| user.role)
        .ok_or_else(removed)?;
    let permissions = Permission::ALL
        .into_iter()
        .filter(|permission| role.may(*permission));
    Ok(Json(v1::Session {
        user,
        role: role.to_string(),
        permissions: permissions.map(|permission| permission.to_string()).collect(),
    }))
}
