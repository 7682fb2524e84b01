//! What is answered during a standstill: who reads gets what this controller knows, and how old that is; who wants to change something
//! is told why that cannot be.

use api::v1::STALE;
use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse, Response},
};
use http::{HeaderName, Method};

use crate::http::{ApiError, V1Error};
use crate::leader::sync_server::SyncServer;

/// What changes nothing in the state, or works without a leader, though its method does not say so.
const WORKS: [&str; 6] = [
    "/api/v1/backup",
    "/api/v1/plugs",
    "/api/v1/recover",
    "/templates/bramble.git/git-upload-pack",
    "/ui/sign-in",
    "/ui/sign-out",
];

/// Whether a request needs a leader.
fn needs_leader(method: &Method, path: &str) -> bool {
    !method.is_safe() && !WORKS.contains(&path)
}

/// Passes requests on; during a standstill, only those that work then.
pub(crate) async fn tell(State(server): State<SyncServer>, request: Request, next: Next) -> Response {
    let Some(noticed) = server.standstill.noticed() else {
        return next.run(request).await;
    };
    let path = request.uri().path();
    let mut response = match needs_leader(request.method(), path) {
        true => {
            let error = ApiError::unavailable(noticed.standstill.to_string());
            match path.starts_with("/api/v1/") {
                true => V1Error::from(error).into_response(),
                false => error.into_response(),
            }
        }
        false => next.run(request).await,
    };
    let age = noticed.age(server.clock.now()).as_secs();
    response
        .headers_mut()
        .insert(HeaderName::from_static(STALE), age.into());
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_leader_people_read_sign_in_and_recover_and_change_nothing_else() {
        for (method, path, needs) in [
            (Method::GET, "/api/v1/nodes", false),
            (Method::HEAD, "/ui/", false),
            (Method::POST, "/ui/sign-in", false),
            (Method::POST, "/api/v1/recover", false),
            (Method::POST, "/system/functions", true),
            (Method::PUT, "/api/v1/lights", true),
            (Method::DELETE, "/api/v1/backup/settings", true),
            (Method::POST, "/async-function/env", true),
        ] {
            assert_eq!(needs_leader(&method, path), needs, "{method} {path}");
        }
    }
}
