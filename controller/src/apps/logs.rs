//! The route that streams an app's output from its node.

use api::{
    apps::sync::{LOGS_PATH, LogsRequest},
    encoding::versioned::encode,
    message,
};
use axum::{
    Extension,
    body::Body,
    extract::{Path, Query, State},
    response::{IntoResponse, Response},
};
use cluster::access::permissions::Permission::ChangeNodes;
use futures_util::StreamExt as _;
use http::{HeaderMap, Request, StatusCode, header};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Apps, find};
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, get};

/// The maximum number of open streams, in total and for one user.
pub(super) const MAX_STREAMS: usize = 32;
const STREAMS_PER_USER: usize = 16;

const NDJSON: &str = "application/x-ndjson";

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        get("/api/v1/apps/{name}/logs", ChangeNodes, logs)
            .doc(Tag::Apps, "Read an app's logs as newline-delimited JSON")
            .describe(|op| op.returns_text(NDJSON)),
    ]
}

/// Selects lines of an app's output.
#[derive(Debug, Deserialize, JsonSchema)]
struct Selection {
    /// Returns only this service's output.
    service: Option<String>,
    /// The number of recent lines of each service. The default is 200.
    tail: Option<u32>,
    /// Keeps the response open and streams new lines.
    #[serde(default)]
    follow: bool,
}

async fn logs(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    Query(selection): Query<Selection>,
    headers: HeaderMap,
) -> Result<Response, V1Error> {
    let service = selection.service.filter(|service| !service.is_empty());
    let node = {
        let state = apps.bramble.state();
        let app = find(&state, &name)?;
        if let Some(service) = service
            .as_ref()
            .filter(|service| !app.outline.services.contains_key(*service))
        {
            return Err(ApiError::not_found(message!(
                "apps.no-such-service",
                "app {name} has no service named {service}",
                name,
                service
            ))
            .into());
        }
        app.home.node
    };
    let permit = apps
        .log_streams
        .try_acquire(&user, 1, STREAMS_PER_USER)
        .ok_or_else(|| {
            let message = message!(
                "logs.too-many-open",
                "too many logs are open ({per_user} per user, {total} in total): close some and try again",
                per_user = STREAMS_PER_USER,
                total = MAX_STREAMS
            );
            ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, message)
        })?;
    let request = LogsRequest {
        app: name,
        service,
        tail: selection.tail.unwrap_or(200),
        follow: selection.follow,
    };
    let lines = apps
        .call_node(node, Request::post(LOGS_PATH), encode(&request).into())
        .await?;
    let ended = async move {
        let _permit = permit;
        tokio::select! {
            () = apps.bramble.closing.cancelled() => {}
            () = apps.auth.until_signed_out(&headers) => {}
        }
    };
    let lines = Body::from_stream(lines.into_data_stream().take_until(ended));
    Ok(([(header::CONTENT_TYPE, NDJSON)], lines).into_response())
}
