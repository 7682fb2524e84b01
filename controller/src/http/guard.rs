//! Checks permissions before every route that is not public.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse, Response},
};
use cluster::access::permissions::Denied;
use tokio::sync::watch;

use super::{error::ApiError, route::Access};
use crate::{access::auth::Auth, functions::builds::http::SIGNATURE};

/// Who may use one route.
#[derive(Clone, Debug)]
pub(super) struct RouteGuard {
    pub(super) auth: Auth,
    pub(super) state: watch::Receiver<Arc<cluster::State>>,
    pub(super) access: Access,
}

/// Passes on requests of users who may use the route, with [`SignedIn`](crate::access::auth::SignedIn) in their extensions, and signed
/// ones where these count.
pub(super) async fn guard(State(gate): State<RouteGuard>, mut request: Request, next: Next) -> Response {
    if matches!(gate.access, Access::OrSigned(_)) && request.headers().contains_key(SIGNATURE) {
        return next.run(request).await;
    }
    let signed_in = match gate.auth.identify(request.method(), request.headers()).await {
        Ok(signed_in) => signed_in,
        Err(error) => return ApiError::from_auth(error, request.headers()).into_response(),
    };
    match allows(&gate, &signed_in.user) {
        Ok(()) => {
            request.extensions_mut().insert(signed_in);
            next.run(request).await
        }
        Err(Denied::Role { .. }) if matches!(gate.access, Access::OrEmpty(_)) => {
            Json::<[(); 0]>([]).into_response()
        }
        Err(denied) => ApiError::from(denied).into_response(),
    }
}

/// Whether the role of `user` may use the route. In which namespaces is checked with each change.
fn allows(gate: &RouteGuard, user: &str) -> Result<(), Denied> {
    let state = gate.state.borrow();
    let role = state.users().get(user).map(|user| user.role);
    let role = role.ok_or_else(|| Denied::Removed(user.to_owned()))?;
    match gate.access.permission() {
        Some(permission) if !role.may(permission) => Err(Denied::Role {
            role,
            needed: permission.roles(),
        }),
        _ => Ok(()),
    }
}
