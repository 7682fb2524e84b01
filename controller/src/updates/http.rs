//! `/api/v1/updates`: versions of all nodes, and new ones for them.

use std::time::Duration;

use api::{
    updates::{STICK_UPDATE_PATH, Version},
    v1,
};
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::State,
};
use cluster::{
    UpdateAction,
    access::permissions::{Permission, allows},
    updates::{self, UpdateChange},
};
use futures_util::TryStreamExt as _;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::BodyDataStream;
use hyper::body::Incoming;
use tokio::time::timeout;

use crate::{
    Controller,
    access::auth::SignedIn,
    http::{ApiError, V1Error, read},
    outbound::{FetchError, open},
};

/// How often an address may lead to another one.
const MAX_REDIRECTS: usize = 5;

/// How long an address may take to begin with its answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// The answer to a request that began an update.
type Started = Result<(StatusCode, Json<v1::StartedUpdate>), V1Error>;

fn started(version: Version) -> (StatusCode, Json<v1::StartedUpdate>) {
    let version = version.to_string();
    (StatusCode::ACCEPTED, Json(v1::StartedUpdate { version }))
}

fn length(headers: &HeaderMap) -> Option<u64> {
    headers.get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// GET `/api/v1/updates`: which version runs where, and how the latest update goes.
pub(crate) async fn show(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Json<v1::Updates> {
    let (state, members) = (controller.state(), controller.raft.members());
    let memory = controller.sync_server.memory();
    let mut updates = updates::view(&state, &memory.reports, &members, controller.clock.now());
    // There may be a token in it.
    if allows(&state, &user, Permission::ChangeNodes, None).is_err() {
        updates.address = None;
    }
    Json(updates)
}

/// POST `/api/v1/updates`: takes an update file, and brings its version to all nodes.
pub(crate) async fn start(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Body,
) -> Started {
    let file = body.into_data_stream().map_err(Into::into);
    let version = controller.begin_update(&user, length(&headers), file).await?;
    Ok(started(version))
}

/// DELETE `/api/v1/updates`: no further node gets the version.
pub(crate) async fn stop(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Result<StatusCode, V1Error> {
    let latest = controller.state().updates().latest.clone();
    let update = latest.filter(|update| update.stopped.is_none());
    let update = update.ok_or_else(|| ApiError::conflict("there is no update to stop"))?;
    let change = UpdateChange::Stop {
        number: update.number,
        reason: format!("{user} stopped it"),
    };
    controller
        .change(&user, UpdateAction::ChangeUpdate { change })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// PUT `/api/v1/updates/address`: sets the address that is asked for newer versions.
pub(crate) async fn set_address(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::UpdateAddress { address } = read(&body)?;
    address.as_deref().map(url).transpose()?;
    let change = UpdateChange::SetAddress { address };
    controller
        .change(&user, UpdateAction::ChangeUpdate { change })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// POST `/api/v1/updates/fetch`: fetches an update file from an address, and brings its version to all nodes.
pub(crate) async fn fetch(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Started {
    let v1::UpdateAddress { address } = match body.is_empty() {
        true => v1::UpdateAddress::default(),
        false => read(&body)?,
    };
    let address = address.or_else(|| controller.state().updates().address.clone());
    let address = address.ok_or_else(|| {
        ApiError::bad_request("there is no address for updates: set one, or choose an update file")
    })?;
    let answer = download(address).await?;
    let length = length(answer.headers());
    let file = BodyDataStream::new(answer.into_body()).map_err(Into::into);
    let version = controller.begin_update(&user, length, file).await?;
    Ok(started(version))
}

/// POST `/api/v1/updates/stick`: brings the newest version on a USB stick to all nodes.
pub(crate) async fn from_stick(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
) -> Started {
    let found = updates::on_stick(&controller.state(), &controller.sync_server.memory().reports);
    let (_, node) = found.ok_or_else(|| {
        ApiError::conflict(
            "there is no newer update on a USB stick: plug one in that has a file such as bramble-0.6.0.update, and wait some seconds",
        )
    })?;
    let request = Request::post(STICK_UPDATE_PATH).body(transport::Body::empty());
    let request = request.expect("a constant path");
    let version = controller.begin_update_from(&user, node, request).await?;
    Ok(started(version))
}

fn url(address: &str) -> Result<Uri, ApiError> {
    let uri = address.parse::<Uri>().ok();
    let is_http = |uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some();
    uri.filter(is_http).ok_or_else(|| {
        ApiError::bad_request(format!(
            "`{address}` is no whole address, such as https://example.org/bramble.update"
        ))
    })
}

/// The answer of `address`, or of where it leads.
async fn download(mut address: String) -> Result<Response<Incoming>, ApiError> {
    for _ in 0..MAX_REDIRECTS {
        let uri = url(&address)?;
        let failed = |reason: String| {
            let words = format!("{address} cannot be fetched: {reason}");
            ApiError::with_status(StatusCode::BAD_GATEWAY, words)
        };
        let answer = timeout(PATIENCE, open(&Method::GET, &uri, HeaderMap::new(), Bytes::new())).await;
        let answer = answer.map_err(|_| failed("no answer within a minute".to_owned()))?;
        let answer = answer.map_err(|error| match error {
            FetchError::Unreachable(reason) => failed(reason),
            FetchError::TooLong => failed("its answer is too long".to_owned()),
        })?;
        if answer.status().is_success() {
            return Ok(answer);
        }
        let next = answer.headers().get(header::LOCATION);
        let next = next.and_then(|next| next.to_str().ok());
        let next = next.filter(|_| answer.status().is_redirection());
        let next = next.ok_or_else(|| failed(format!("it answered {}", answer.status())))?;
        address = match (next.starts_with('/'), uri.scheme_str(), uri.authority()) {
            (true, Some(scheme), Some(authority)) => format!("{scheme}://{authority}{next}"),
            _ => next.to_owned(),
        };
    }
    Err(ApiError::with_status(
        StatusCode::BAD_GATEWAY,
        format!("there are too many redirects, the last one to {address}"),
    ))
}
