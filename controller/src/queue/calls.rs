//! The routes for listing, inspecting, retrying and deleting queued calls.

use std::collections::BTreeSet;

use api::{FunctionName, ToMessage, message, v1};
use axum::{
    Extension, Json,
    extract::{Path, Query, State},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use cluster::{
    QueueAction,
    access::permissions::{
        Permission::{ChangeFunctions, ViewFunctions},
        allows,
    },
    queue::{CallBatch, QueuedCall},
};
use http::{HeaderName, StatusCode, header};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Queue, requests::StoredRequest};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, post},
    leader::{Bramble, delete_calls},
};

/// The maximum number of calls in one response.
const SHOWN: usize = 1000;

/// The headers whose values every user may see. Any other header can carry a credential.
const HARMLESS: [&str; 5] = [
    "content-type",
    "content-length",
    "x-call-id",
    "x-start-time",
    "x-connector",
];

/// The query of GET `/api/v1/calls`.
#[derive(Debug, Deserialize, JsonSchema)]
struct Filter {
    /// Only include calls to this function: `NAME` or `NAME.NAMESPACE`.
    function: Option<String>,
    /// Only include calls to functions in this namespace.
    namespace: Option<String>,
    /// Only include calls in this state.
    state: Option<v1::CallState>,
}

/// The query of DELETE `/api/v1/calls`. A misspelt filter is refused, because ignoring it would delete too much.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Selection {
    /// Only include calls to this function: `NAME` or `NAME.NAMESPACE`.
    function: Option<String>,
    /// Only include calls to functions in this namespace.
    namespace: Option<String>,
    /// Only include calls in this state.
    state: Option<v1::CallState>,
    /// Must be `true` if there is no filter.
    #[serde(default)]
    all: bool,
}

pub(super) fn routes() -> Vec<Route<Queue>> {
    vec![
        get("/api/v1/calls", ViewFunctions, list).doc(Tag::Invocations, "List queued calls, oldest first"),
        delete("/api/v1/calls", ChangeFunctions, remove_many)
            .doc(Tag::Invocations, "Delete the queued calls that match a filter"),
        get("/api/v1/calls/{number}", ViewFunctions, show)
            .doc(Tag::Invocations, "Get a queued call and its request"),
        delete("/api/v1/calls/{number}", ChangeFunctions, remove)
            .doc(Tag::Invocations, "Delete a queued call"),
        post("/api/v1/calls/{number}/retry", ChangeFunctions, retry)
            .doc(Tag::Invocations, "Retry a dead letter"),
    ]
}

impl Filter {
    fn function(&self) -> Result<Option<FunctionName>, ApiError> {
        let parse = |name: &String| match &self.namespace {
            Some(namespace) if !name.contains('.') => FunctionName::new(name, namespace),
            _ => name.parse(),
        };
        let function = self.function.as_ref().map(parse).transpose();
        function.map_err(|error| ApiError::bad_request(error.message()))
    }

    /// Returns the matching calls, the oldest first.
    fn calls<'a>(
        &'a self,
        queue: &'a Queue,
        state: &'a cluster::State,
    ) -> Result<impl Iterator<Item = (&'a QueuedCall, v1::QueuedCall)>, ApiError> {
        let function = self.function()?;
        let calls = state.queue().calls().filter(move |(_, call, _)| {
            let is_in = |namespace: &String| call.function.namespace() == namespace;
            function.as_ref().is_none_or(|name| call.function == *name)
                && self.namespace.as_ref().is_none_or(is_in)
        });
        let views = calls.map(|(number, call, batch)| (call, view(queue, number, call, batch)));
        Ok(views.filter(|(_, view)| self.state.is_none_or(|state| view.state == state)))
    }
}

async fn list(
    State(bramble): State<Bramble>,
    State(queue): State<Queue>,
    Query(filter): Query<Filter>,
) -> Result<Json<Vec<v1::QueuedCall>>, V1Error> {
    let state = bramble.state();
    let calls = filter.calls(&queue, &state)?.take(SHOWN);
    Ok(Json(calls.map(|(_, view)| view).collect()))
}

fn view(queue: &Queue, number: u64, call: &QueuedCall, batch: &CallBatch) -> v1::QueuedCall {
    let (runs, attempts) = queue.dispatcher().progress(number);
    let (reason, reason_i18n) = call.failure().unwrap_or_default().into_parts();
    v1::QueuedCall {
        number,
        id: call.id.clone(),
        function: call.function.to_string(),
        queued_at: batch.at.to_rfc3339(),
        state: match (&call.failed, runs) {
            (Some(_), _) => v1::CallState::Failed,
            (None, true) => v1::CallState::Running,
            (None, false) => v1::CallState::Waiting,
        },
        attempts,
        reason,
        reason_i18n,
    }
}

fn no_such_call(number: u64) -> ApiError {
    ApiError::not_found(message!(
        "queue.call-not-found",
        "queued call {number} not found; it has finished or was deleted",
        number
    ))
}

async fn show(
    State(bramble): State<Bramble>,
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(number): Path<u64>,
) -> Result<Json<v1::QueuedRequest>, V1Error> {
    let (call, file, place, may_change) = {
        let state = bramble.state();
        let (call, batch, place) = state.queue().call(number).ok_or_else(|| no_such_call(number))?;
        let may_change = allows(&state, &user, ChangeFunctions, Some(call.function.namespace())).is_ok();
        let call = view(&queue, number, call, batch);
        (call, batch.file.clone(), place, may_change)
    };
    let request = queue.queued_request(&file, place).await;
    let request = request.ok_or_else(|| {
        ApiError::not_found(message!(
            "queue.request-lost",
            "the stored request for this call has been lost"
        ))
    })?;
    Ok(Json(request_view(call, request, may_change)))
}

/// A credential can be anywhere in a request, so only users who may change the function see all of it.
fn request_view(call: v1::QueuedCall, request: StoredRequest, may_change: bool) -> v1::QueuedRequest {
    // These may hold the caller's credentials for the bramble itself.
    let is_sign_in = |name: &HeaderName| name == header::AUTHORIZATION || name == header::COOKIE;
    let headers = request.headers.iter().filter(|(name, _)| !is_sign_in(name));
    let headers = headers.map(
        |(name, value)| match may_change || HARMLESS.contains(&name.as_str()) {
            true => (
                name.to_string(),
                String::from_utf8_lossy(value.as_bytes()).into_owned(),
            ),
            false => (name.to_string(), "(hidden)".to_owned()),
        },
    );
    let (body, body_base64) = match std::str::from_utf8(&request.body) {
        _ if !may_change => (None, None),
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(STANDARD.encode(&request.body))),
    };
    v1::QueuedRequest {
        call,
        headers: headers.collect(),
        path: match may_change {
            true => request.path,
            false => format!("/function/{}", super::http::name_in(&request.path)),
        },
        body,
        body_base64,
        redacted: !may_change,
    }
}

async fn retry(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(number): Path<u64>,
) -> Result<StatusCode, V1Error> {
    let is_failed = {
        let state = bramble.state();
        let (call, ..) = state.queue().call(number).ok_or_else(|| no_such_call(number))?;
        call.failed.is_some()
    };
    if !is_failed {
        return Err(ApiError::conflict(message!(
            "queue.not-dead-letter",
            "call {number} is not a dead letter; it will run automatically",
            number
        ))
        .into());
    }
    let calls = [number].into();
    bramble.change(&user, QueueAction::RetryCalls { calls }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes a call. A running call is not interrupted.
async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(number): Path<u64>,
) -> Result<StatusCode, V1Error> {
    if bramble.state().queue().call(number).is_none() {
        return Err(no_such_call(number).into());
    }
    bramble.change(&user, delete_calls([number].into())).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes the matching calls of all functions that the user may change.
async fn remove_many(
    State(bramble): State<Bramble>,
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Query(Selection {
        function,
        namespace,
        state,
        all,
    }): Query<Selection>,
) -> Result<Json<v1::DeletedCalls>, V1Error> {
    if !all && function.is_none() && namespace.is_none() && state.is_none() {
        return Err(ApiError::bad_request(message!(
            "queue.filter-missing",
            "select the calls to delete with function, namespace or state, or add all=true"
        ))
        .into());
    }
    let filter = Filter {
        function,
        namespace,
        state,
    };
    let numbers: BTreeSet<u64> = {
        let state = bramble.state();
        let may_change = |namespace: &str| allows(&state, &user, ChangeFunctions, Some(namespace));
        let function = filter.function()?;
        let named = function.as_ref().map(FunctionName::namespace);
        named
            .or(filter.namespace.as_deref())
            .map(may_change)
            .transpose()?;
        let calls = filter.calls(&queue, &state)?;
        let own = calls.filter(|(call, _)| may_change(call.function.namespace()).is_ok());
        own.map(|(_, view)| view.number).collect()
    };
    let deleted = numbers.len();
    if deleted > 0 {
        bramble.change(&user, delete_calls(numbers)).await?;
    }
    Ok(Json(v1::DeletedCalls { deleted }))
}
