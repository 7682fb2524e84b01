//! The routes for listing, inspecting, retrying and deleting queued calls. [`super::bulk`] changes many at once.

use api::{FunctionName, Message, ToMessage, access::tokens::holds_token, message, v1};
use axum::{
    Extension, Json,
    extract::{Path, Query, State},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use cluster::{
    QueueAction,
    access::{
        permissions::{
            Permission::{ChangeFunctions, ViewFunctions},
            allows,
        },
        visibility::may_view_function,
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
const MAX_PAGE_SIZE: usize = 1000;

/// The headers whose values every user may see. Any other header can carry a credential.
const PUBLIC_HEADERS: [&str; 5] = [
    "content-type",
    "content-length",
    "x-call-id",
    "x-start-time",
    "x-connector",
];

/// The query parameters that filter GET `/api/v1/calls`.
#[derive(Debug, Deserialize, JsonSchema)]
pub(super) struct Filter {
    /// Only include calls to this function: `NAME` or `NAME.NAMESPACE`.
    pub(super) function: Option<String>,
    /// Only include calls to functions in this namespace.
    pub(super) namespace: Option<String>,
    /// Only include calls in this state.
    pub(super) state: Option<v1::CallState>,
}

/// The pagination parameters of GET `/api/v1/calls`.
#[derive(Debug, Deserialize, JsonSchema)]
struct Page {
    /// The number of matching calls to skip.
    #[serde(default)]
    offset: usize,
    /// The maximum number of calls to return. The default and the upper limit are both 1000.
    limit: Option<usize>,
}

/// A call in the queue.
pub(super) struct CallEntry<'a> {
    pub(super) number: u64,
    pub(super) call: &'a QueuedCall,
    pub(super) state: v1::CallState,
    batch: &'a CallBatch,
}

pub(super) fn routes() -> Vec<Route<Queue>> {
    vec![
        get("/api/v1/calls", ViewFunctions, list).doc(Tag::Invocations, "List queued calls, oldest first"),
        get("/api/v1/calls/count", ViewFunctions, count).doc(Tag::Invocations, "Count queued calls by state"),
        get("/api/v1/calls/{number}", ViewFunctions, show)
            .doc(Tag::Invocations, "Get a queued call and its request"),
        delete("/api/v1/calls/{number}", ChangeFunctions, remove)
            .doc(Tag::Invocations, "Delete a queued call"),
        post("/api/v1/calls/{number}/retry", ChangeFunctions, retry)
            .doc(Tag::Invocations, "Retry a dead letter"),
    ]
}

impl Filter {
    pub(super) fn function(&self) -> Result<Option<FunctionName>, ApiError> {
        let parse = |name: &String| match &self.namespace {
            Some(namespace) if !name.contains('.') => FunctionName::new(name, namespace),
            _ => name.parse(),
        };
        let function = self.function.as_ref().map(parse).transpose();
        function.map_err(|error| ApiError::bad_request(error.message()))
    }

    /// Returns the matching calls that `user` may see, the oldest first.
    pub(super) fn calls<'a>(
        &'a self,
        queue: &'a Queue,
        state: &'a cluster::State,
        user: &'a str,
    ) -> Result<impl Iterator<Item = CallEntry<'a>>, ApiError> {
        let function = self.function()?;
        let calls = state.queue().calls().filter(move |(_, call, _)| {
            let is_in = |namespace: &String| call.function.namespace() == namespace;
            function.as_ref().is_none_or(|name| call.function == *name)
                && self.namespace.as_ref().is_none_or(is_in)
                && may_view_function(state, user, &call.function)
        });
        let found = calls.map(|(number, call, batch)| CallEntry::new(queue, number, call, batch));
        Ok(found.filter(|found| self.state.is_none_or(|state| found.state == state)))
    }
}

impl<'a> CallEntry<'a> {
    fn new(queue: &Queue, number: u64, call: &'a QueuedCall, batch: &'a CallBatch) -> Self {
        let state = queue.dispatcher().state_of(number, call);
        Self {
            number,
            call,
            state,
            batch,
        }
    }

    fn may_change(&self, state: &cluster::State, user: &str) -> bool {
        allows(state, user, ChangeFunctions, Some(self.call.function.namespace())).is_ok()
    }

    /// Converts the call to its API form. The error is included only for users who may change the function, because it
    /// may quote the code or the request.
    fn view(&self, queue: &Queue, may_change: bool) -> v1::QueuedCall {
        let attempts = queue.dispatcher().attempts_of(self.number, self.call);
        let (error, response) = match attempts.error.filter(|_| may_change) {
            Some(error) => (Some(error.text), error.response),
            None => (None, None),
        };
        let delay = attempts.next.map(|next| next.since(queue.bramble.clock.now()));
        v1::QueuedCall {
            number: self.number,
            id: self.call.id.clone(),
            function: self.call.function.to_string(),
            queued_at: self.batch.at.to_rfc3339(),
            origin: self.call.origin,
            state: self.state,
            attempts: attempts.count,
            reason: self.call.failure().unwrap_or_default(),
            error,
            error_response: response.map(|text| {
                let state = queue.bramble.state();
                queue.vault.mask(&state, &self.call.function, &text)
            }),
            next_attempt_seconds: delay.map(|delay| delay.as_secs() + 1),
        }
    }
}

async fn list(
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Query(filter): Query<Filter>,
    Query(page): Query<Page>,
) -> Result<Json<Vec<v1::QueuedCall>>, V1Error> {
    let state = queue.bramble.state();
    let limit = page.limit.map_or(MAX_PAGE_SIZE, |limit| limit.min(MAX_PAGE_SIZE));
    let calls = filter.calls(&queue, &state, &user)?.skip(page.offset).take(limit);
    let views = calls.map(|found| found.view(&queue, found.may_change(&state, &user)));
    Ok(Json(views.collect()))
}

async fn count(
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Query(filter): Query<Filter>,
) -> Result<Json<v1::CallCounts>, V1Error> {
    let state = queue.bramble.state();
    let mut counts = v1::CallCounts::default();
    for found in filter.calls(&queue, &state, &user)? {
        match found.state {
            v1::CallState::Waiting => counts.waiting += 1,
            v1::CallState::Running => counts.running += 1,
            v1::CallState::Failed => counts.failed += 1,
        }
    }
    Ok(Json(counts))
}

pub(super) fn request_lost() -> Message {
    message!(
        "queue.request-lost",
        "the stored request for this call has been lost"
    )
}

/// Returns a call, its batch and its index there. A call that `user` may not see does not exist for them.
fn visible_call<'a>(
    state: &'a cluster::State,
    user: &str,
    number: u64,
) -> Result<(&'a QueuedCall, &'a CallBatch, usize), ApiError> {
    let found = state.queue().call(number);
    let found = found.filter(|(call, ..)| may_view_function(state, user, &call.function));
    found.ok_or_else(|| {
        ApiError::not_found(message!(
            "queue.call-not-found",
            "queued call {number} not found; it has finished or was deleted",
            number
        ))
    })
}

async fn show(
    State(bramble): State<Bramble>,
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(number): Path<u64>,
) -> Result<Json<v1::QueuedRequest>, V1Error> {
    let (call, file, index, may_change) = {
        let state = bramble.state();
        let (call, batch, index) = visible_call(&state, &user, number)?;
        let found = CallEntry::new(&queue, number, call, batch);
        let may_change = found.may_change(&state, &user);
        (
            found.view(&queue, may_change),
            batch.file.clone(),
            index,
            may_change,
        )
    };
    let request = queue.queued_request(&file, index).await;
    let request = request.ok_or_else(|| ApiError::not_found(request_lost()))?;
    Ok(Json(request_view(call, request, may_change)))
}

/// Converts a stored request to its API form. Only users who may change the function see the whole request, because any
/// part of it may contain a credential.
fn request_view(call: v1::QueuedCall, request: StoredRequest, may_change: bool) -> v1::QueuedRequest {
    // Always hide these headers, because they may hold the caller's credentials for the bramble itself.
    let is_credential = |name: &HeaderName| name == header::AUTHORIZATION || name == header::COOKIE;
    let headers = request
        .headers
        .iter()
        .filter(|(name, value)| !is_credential(name) && !holds_token(value.as_bytes()));
    let headers = headers.map(|(name, value)| {
        if may_change || PUBLIC_HEADERS.contains(&name.as_str()) {
            (
                name.to_string(),
                String::from_utf8_lossy(value.as_bytes()).into_owned(),
            )
        } else {
            (name.to_string(), "(hidden)".to_owned())
        }
    });
    let (body, body_base64) = match std::str::from_utf8(&request.body) {
        _ if !may_change => (None, None),
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(STANDARD.encode(&request.body))),
    };
    v1::QueuedRequest {
        call,
        headers: headers.collect(),
        path: if may_change {
            request.path
        } else {
            format!("/function/{}", super::http::name_in(&request.path))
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
        let (call, ..) = visible_call(&state, &user, number)?;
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
    visible_call(&bramble.state(), &user, number)?;
    bramble.change(&user, delete_calls([number].into())).await?;
    Ok(StatusCode::NO_CONTENT)
}
