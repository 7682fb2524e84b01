//! `/api/v1/sessions`: the open sessions of the portal. Users see and end their own, admins everybody's.

use api::{SessionId, v1};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use cluster::{AccessAction, access::permissions::Permission};
use http::{HeaderMap, StatusCode};

use crate::http::{ApiError, V1Error};
use crate::{Controller, access::auth::SignedIn};

/// Whether `user` sees and ends what belongs to `owner`.
pub(crate) fn may_see(state: &cluster::State, user: &str, owner: &str) -> bool {
    let found = state.users().get(user);
    user == owner || found.is_some_and(|user| user.role.may(Permission::ChangeUsers))
}

/// GET `/api/v1/sessions`: sessions, the newest first.
pub(crate) async fn list(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
) -> Json<Vec<v1::OpenSession>> {
    let this = controller.auth.session_in(&headers);
    let state = controller.state();
    let memory = controller.sync_server.memory();
    let now = controller.clock.now();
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
        is_this: this == Some(*id),
    });
    Json(sessions.collect())
}

/// DELETE `/api/v1/sessions/{id}`: ends a session.
pub(crate) async fn end(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(id): Path<SessionId>,
) -> Result<StatusCode, V1Error> {
    let state = controller.state();
    let session = state.sessions().get(&id);
    if !session.is_some_and(|session| may_see(&state, &user, &session.user)) {
        return Err(ApiError::not_found("this session has ended already").into());
    }
    drop(state);
    let ids = [id].into();
    controller
        .change(&user, AccessAction::CloseSessions { ids })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
