//! Lets admins run commands and access files inside an app. Requests are relayed to the app's node.

mod exec;
mod files;

use std::time::Duration;

use api::{Message, NodeId, Reason, ToMessage as _, message};
use axum::body::{Body, to_bytes};
use cluster::{BackupAction, apps::App};
use http::{HeaderMap, Request, Response, StatusCode};
use tokio::time::sleep;
use transport::{Peer, ResponseBody, frames};

use super::{Apps, MAX_ERROR_BYTES};
use crate::{
    access::Permit,
    http::{ApiError, Route},
};

/// The maximum number of commands and file operations in progress, in total and for one user.
pub(super) const MAX_SESSIONS: usize = 64;
const SESSIONS_PER_USER: usize = 32;

/// The maximum number of characters of a path or program name in an event.
const MAX_EVENT_CHARS: usize = 120;

pub(super) fn routes() -> Vec<Route<Apps>> {
    exec::routes().into_iter().chain(files::routes()).collect()
}

/// Returns the requested service. If none is given, the app must have exactly one service, which is returned.
fn choose_service(name: &str, app: &App, service: Option<String>) -> Result<String, ApiError> {
    let names = Vec::from_iter(app.outline.services.keys().map(String::as_str));
    match (service.filter(|service| !service.is_empty()), &names[..]) {
        (Some(service), _) if names.contains(&service.as_str()) => Ok(service),
        (Some(service), _) => Err(ApiError::not_found(message!(
            "apps.no-such-service",
            "app {name} has no service named {service}",
            name,
            service
        ))),
        (None, [only]) => Ok((*only).to_owned()),
        (None, _) => Err(ApiError::bad_request(message!(
            "apps.choose-service",
            "app {name} has several services; choose one of {names}",
            name,
            names = names.join(", ")
        ))),
    }
}

/// Removes control characters from `text`, and truncates it for use in an event.
fn abbreviate(text: &str) -> String {
    let mut characters = text.chars().filter(|c| !c.is_control());
    let start: String = characters.by_ref().take(MAX_EVENT_CHARS).collect();
    start + characters.next().map_or("", |_| "…")
}

impl Apps {
    /// Acquires a permit for one command or file operation by `user`.
    fn admit(&self, user: &str) -> Result<Permit, ApiError> {
        self.sessions.try_acquire(user, 1, SESSIONS_PER_USER).ok_or_else(|| {
            let message = message!(
                "apps.too-many-sessions",
                "too many commands and copies are in progress ({per_user} per user, {total} in total); try again when one has finished",
                per_user = SESSIONS_PER_USER,
                total = MAX_SESSIONS
            );
            ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, message)
        })
    }

    /// Completes when a request must end, because its user has lost access or the controller is stopping.
    async fn until_cut_off(self, headers: HeaderMap, _permit: Permit) {
        tokio::select! {
            () = self.bramble.closing.cancelled() => {}
            () = self.auth.until_signed_out(&headers) => {}
        }
    }

    /// Completes when the app starts moving to another node or disk.
    async fn until_moving(&self, name: &str) {
        while self
            .bramble
            .state()
            .apps()
            .get(name)
            .and_then(App::moving)
            .is_none()
        {
            sleep(Duration::from_millis(250)).await;
        }
    }

    async fn record(&self, user: &str, node: NodeId, event: Message) -> Result<(), ApiError> {
        // Despite its name, `BackupAction::note` can record any event.
        let action = BackupAction::note(event, Some(node), false);
        self.bramble.change(user, action).await.map(drop)
    }

    /// Sends a request to a node. An error response keeps the node's status code.
    async fn relay(
        &self,
        id: NodeId,
        request: http::request::Builder,
        body: Body,
    ) -> Result<Response<ResponseBody>, ApiError> {
        let name = self.bramble.state().node_name(id);
        let offline = || {
            ApiError::unavailable(message!(
                "apps.node-unreachable",
                "{name} is not responding; check its power and network",
                name
            ))
        };
        let address = self.bramble.address(id).ok_or_else(offline)?;
        let body = transport::Body::other(http_body_util::BodyExt::map_err(body, Into::into));
        let request: Request<_> = request
            .body(body)
            .map_err(|error| ApiError::bad_request(error.to_string()))?;
        let peer = Peer { id, address };
        let response = if frames::is_requested(request.headers()) {
            Box::pin(self.bulk.upgrade(peer, request)).await
        } else {
            self.bulk.request(peer, request).await
        };
        let response = response.map_err(|_| offline())?;
        let status = response.status();
        if status.is_success() || status.is_informational() {
            return Ok(response);
        }
        let error = to_bytes(Body::new(response.into_body()), 4 * MAX_ERROR_BYTES).await;
        let reason: Reason = serde_json::from_slice(&error.unwrap_or_default()).map_err(|_| offline())?;
        Err(ApiError::with_status(status, reason.message()))
    }
}
