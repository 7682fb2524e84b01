//! The routes for viewing versions, and for starting and stopping updates.

use std::time::Duration;

use api::{
    Message, message,
    updates::{STICK_UPDATE_PATH, UpdateId},
    v1,
};
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::State,
};
use cluster::{
    UpdateAction,
    access::permissions::{
        Permission::{ChangeNodes, ViewNodes},
        allows,
    },
    access::visibility::Audience,
    updates::{self, UpdateChange},
};
use futures_util::TryStreamExt as _;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::BodyDataStream;
use hyper::body::Incoming;
use outbound::open;
use tokio::time::timeout;
use transport::Client;

use super::{
    Updates,
    start::{start_update, start_update_from},
};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, post, put, read_json},
    leader::Bramble,
};

/// The maximum number of redirects.
const MAX_REDIRECTS: usize = 5;

/// How long a server may take to start its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The response to a request that started an update.
type Started = Result<(StatusCode, Json<v1::StartedUpdate>), V1Error>;

pub(super) fn routes() -> Vec<Route<Updates>> {
    vec![
        get("/api/v1/updates", ViewNodes, show).doc(
            Tag::Nodes,
            "Get each node's version and the progress of the latest update",
        ),
        post("/api/v1/updates", ChangeNodes, start)
            .doc(Tag::Nodes, "Upload an update file and install it on all nodes")
            .describe(|op| {
                op.file_body("application/octet-stream")
                    .status(StatusCode::ACCEPTED)
            }),
        delete("/api/v1/updates", ChangeNodes, stop)
            .doc(Tag::Nodes, "Stop an update, so that no more nodes install it"),
        put("/api/v1/updates/address", ChangeNodes, set_address)
            .doc(Tag::Nodes, "Set the URL to download updates from")
            .describe(|op| op.json_body::<v1::UpdateAddress>()),
        post("/api/v1/updates/fetch", ChangeNodes, fetch)
            .doc(Tag::Nodes, "Download an update file and install it on all nodes")
            .describe(|op| {
                op.json_body::<v1::UpdateAddress>()
                    .optional_body()
                    .status(StatusCode::ACCEPTED)
            }),
        post("/api/v1/updates/stick", ChangeNodes, from_stick)
            .doc(
                Tag::Nodes,
                "Install the newest update from a USB stick on all nodes",
            )
            .describe(|op| op.status(StatusCode::ACCEPTED)),
    ]
}

fn started(id: UpdateId) -> (StatusCode, Json<v1::StartedUpdate>) {
    let started = v1::StartedUpdate {
        version: id.version.to_string(),
        system: id.system.map(|architecture| architecture.name().to_owned()),
    };
    (StatusCode::ACCEPTED, Json(started))
}

fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

async fn show(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<v1::Updates> {
    let (state, members) = (bramble.state(), bramble.raft.members());
    let memory = bramble.memory();
    let mut updates = updates::view(&state, &memory.reports, &members, bramble.clock.now());
    // Hide the update URL from users who may not change nodes, because it may contain a token.
    if allows(&state, &user, ChangeNodes, None).is_err() {
        updates.address = None;
    }
    if !Audience::Staff.includes(&state, &user) {
        // This sentence can name any function.
        let names_function = |sentence: &Message| {
            sentence
                .id()
                .is_some_and(|id| id.id == "updates.waiting-for-function")
        };
        updates.sentences.retain(|sentence| !names_function(sentence));
    }
    Json(updates)
}

async fn start(
    State(bramble): State<Bramble>,
    State(bulk): State<Client>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Body,
) -> Started {
    let file = body.into_data_stream().map_err(Into::into);
    let id = start_update(&bramble, &bulk, &user, content_length(&headers), file).await?;
    Ok(started(id))
}

async fn stop(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    let latest = bramble.state().updates().latest.clone();
    let update = latest.filter(|update| update.stopped.is_none());
    let update = update.ok_or_else(|| {
        ApiError::conflict(message!("updates.nothing-to-stop", "there is no update to stop"))
    })?;
    let reason = message!("updates.stopped-by-user", "{user} stopped it", user);
    let change = UpdateChange::stop(update.number, reason);
    bramble
        .change(&user, UpdateAction::ChangeUpdate { change })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn set_address(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::UpdateAddress { address } = read_json(&body)?;
    address.as_deref().map(parse_url).transpose()?;
    let change = UpdateChange::SetAddress { address };
    bramble
        .change(&user, UpdateAction::ChangeUpdate { change })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn fetch(
    State(bramble): State<Bramble>,
    State(bulk): State<Client>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Started {
    let v1::UpdateAddress { address } = if body.is_empty() {
        v1::UpdateAddress::default()
    } else {
        read_json(&body)?
    };
    let address = address.or_else(|| bramble.state().updates().address.clone());
    let address = address.ok_or_else(|| {
        ApiError::bad_request(message!(
            "updates.no-address",
            "no update URL is set; set one, or choose an update file"
        ))
    })?;
    let response = download(address).await?;
    let length = content_length(response.headers());
    let file = BodyDataStream::new(response.into_body()).map_err(Into::into);
    let id = start_update(&bramble, &bulk, &user, length, file).await?;
    Ok(started(id))
}

async fn from_stick(
    State(bramble): State<Bramble>,
    State(bulk): State<Client>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Started {
    let found = updates::on_stick(&bramble.state(), &bramble.memory().reports);
    let (id, node) = found.ok_or_else(|| {
        ApiError::conflict(
            message!("updates.none-on-stick", "no newer update was found on a USB stick; plug in a stick with a file such as bramble-1.2.0.update, \
             and wait a few seconds"),
        )
    })?;
    let request = Request::post(format!("{STICK_UPDATE_PATH}?{id}")).body(transport::Body::empty());
    let request = request.expect("an update's id is a valid query");
    let id = start_update_from(&bramble, &bulk, &user, node, request).await?;
    Ok(started(id))
}

fn parse_url(address: &str) -> Result<Uri, ApiError> {
    let uri = address.parse::<Uri>().ok();
    let is_http = |uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some();
    uri.filter(is_http).ok_or_else(|| {
        ApiError::bad_request(message!(
            "updates.invalid-address",
            "invalid URL `{address}`: use a full URL such as https://example.org/bramble.update",
            address
        ))
    })
}

/// Requests `address`, following redirects.
async fn download(mut address: String) -> Result<Response<Incoming>, ApiError> {
    for _ in 0..MAX_REDIRECTS {
        let uri = parse_url(&address)?;
        let failed = |reason: Message| {
            let reason = message!(
                "updates.fetch-failed",
                "failed to download {address}: {reason}",
                address,
                reason
            );
            ApiError::with_status(StatusCode::BAD_GATEWAY, reason)
        };
        let response = timeout(
            RESPONSE_TIMEOUT,
            open(&Method::GET, &uri, HeaderMap::new(), Bytes::new()),
        )
        .await;
        let response =
            response.map_err(|_| failed(message!("updates.fetch-timeout", "no response within a minute")))?;
        let response = response.map_err(failed)?;
        if response.status().is_success() {
            return Ok(response);
        }
        let next = response.headers().get(header::LOCATION);
        let next = next.and_then(|next| next.to_str().ok());
        let next = next.filter(|_| response.status().is_redirection());
        let next = next.ok_or_else(|| {
            failed(message!(
                "updates.fetch-status",
                "the server returned {status}",
                status = response.status()
            ))
        })?;
        address = match (next.starts_with('/'), uri.scheme_str(), uri.authority()) {
            (true, Some(scheme), Some(authority)) => format!("{scheme}://{authority}{next}"),
            _ => next.to_owned(),
        };
    }
    Err(ApiError::with_status(
        StatusCode::BAD_GATEWAY,
        message!(
            "updates.too-many-redirects",
            "too many redirects; the last was to {address}",
            address
        ),
    ))
}
