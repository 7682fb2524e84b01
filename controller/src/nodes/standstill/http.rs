//! Handles requests during a standstill. Reads return this controller's data and its age, and changes are refused with an
//! explanation.

use std::sync::Arc;

use api::{ToMessage, v1::STALE};
use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse, Response},
};
use http::{HeaderName, Method};

use crate::{
    http::{ApiError, Route, V1Error},
    leader::Bramble,
};

/// The portal's forms that work without a leader.
const PORTAL_PATHS: [&str; 2] = ["/ui/sign-in", "/ui/sign-out"];

/// The paths that accept every method during a standstill.
#[derive(Clone, Debug)]
pub(crate) struct LeaderlessPaths(Arc<[&'static str]>);

impl LeaderlessPaths {
    pub(crate) fn from_routes(routes: &[Route]) -> Self {
        let marked = routes.iter().filter(|route| route.endpoint.works_without_leader);
        Self(
            marked
                .map(|route| route.endpoint.path)
                .chain(PORTAL_PATHS)
                .collect(),
        )
    }

    /// Returns whether a request has to be refused during a standstill.
    pub(crate) fn needs_leader(&self, method: &Method, path: &str) -> bool {
        !method.is_safe() && !self.0.contains(&path)
    }
}

/// Middleware that refuses changes during a standstill, and marks all responses as stale.
pub(crate) async fn refuse_changes(
    State((bramble, paths)): State<(Bramble, LeaderlessPaths)>,
    request: Request,
    next: Next,
) -> Response {
    let Some(detected) = bramble.standstill.current() else {
        return next.run(request).await;
    };
    let path = request.uri().path();
    let mut response = if paths.needs_leader(request.method(), path) {
        let error = ApiError::unavailable(detected.standstill.message());
        if path.starts_with("/api/v1/") {
            V1Error::from(error).into_response()
        } else {
            error.into_response()
        }
    } else {
        next.run(request).await
    };
    let age = detected.age(bramble.clock.now()).as_secs();
    response
        .headers_mut()
        .insert(HeaderName::from_static(STALE), age.into());
    response
}
