//! The routes that retry or delete many queued calls with one change to the state.

use std::collections::BTreeSet;

use api::{FunctionName, message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Query, State},
};
use cluster::{
    QueueAction,
    access::permissions::{Permission::ChangeFunctions, allows},
};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Queue, calls::Filter};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, post, read_json},
    leader::delete_calls,
};

/// The query parameters of DELETE `/api/v1/calls`. A misspelt filter is refused, because ignoring it would delete too
/// many calls.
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
        delete("/api/v1/calls", ChangeFunctions, remove_matching)
            .doc(Tag::Invocations, "Delete the queued calls that match a filter"),
        post("/api/v1/calls/delete", ChangeFunctions, remove)
            .doc(Tag::Invocations, "Delete queued calls by number or by filter")
            .describe(|op| op.json_body::<v1::CallSelection>()),
        post("/api/v1/calls/retry", ChangeFunctions, retry)
            .doc(
                Tag::Invocations,
                "Retry dead letters, and run waiting calls without further delay",
            )
            .describe(|op| op.json_body::<v1::CallSelection>()),
    ]
}

/// Returns the selected calls and their states.
///
/// # Errors
/// If the selection names a call, function or namespace that `user` may not change. A broader selection skips such
/// calls instead.
fn select(
    queue: &Queue,
    user: &str,
    selection: v1::CallSelection,
) -> Result<Vec<(u64, v1::CallState)>, ApiError> {
    if selection == v1::CallSelection::default() {
        return Err(ApiError::bad_request(message!(
            "queue.filter-missing",
            "select the calls with function, namespace or state, or set all to true"
        )));
    }
    let filter = Filter {
        function: selection.function,
        namespace: selection.namespace,
        state: selection.state,
    };
    let state = queue.bramble.state();
    let may_change = |namespace: &str| allows(&state, user, ChangeFunctions, Some(namespace));
    let function = filter.function()?;
    let named = function.as_ref().map(FunctionName::namespace);
    named
        .or(filter.namespace.as_deref())
        .map(may_change)
        .transpose()?;
    let mut selected = Vec::new();
    for found in filter.calls(queue, &state, user)? {
        let allowed = may_change(found.call.function.namespace());
        match &selection.numbers {
            Some(numbers) if numbers.contains(&found.number) => allowed?,
            None if allowed.is_ok() => {}
            _ => continue,
        }
        selected.push((found.number, found.state));
    }
    Ok(selected)
}

async fn retry(
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<Json<v1::RetriedCalls>, V1Error> {
    let selected = select(&queue, &user, read_json(&body)?)?;
    let numbers = |wanted| -> BTreeSet<u64> {
        let calls = selected.iter().filter(|(_, state)| *state == wanted);
        calls.map(|(number, _)| *number).collect()
    };
    let (calls, waiting) = (numbers(v1::CallState::Failed), numbers(v1::CallState::Waiting));
    let retried = calls.len() + waiting.len();
    if !calls.is_empty() {
        let action = QueueAction::RetryCalls { calls };
        queue.bramble.change(&user, action).await?;
    }
    // Retry delays exist only in the leader's memory, so cancelling them needs no change to the replicated state.
    queue.dispatcher().end_delays(&waiting);
    queue.delays_ended.notify_one();
    Ok(Json(v1::RetriedCalls { retried }))
}

async fn remove(
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<Json<v1::DeletedCalls>, V1Error> {
    delete_selected(&queue, &user, read_json(&body)?).await
}

/// Deletes calls. Running calls are not interrupted.
async fn delete_selected(
    queue: &Queue,
    user: &str,
    selection: v1::CallSelection,
) -> Result<Json<v1::DeletedCalls>, V1Error> {
    let selected = select(queue, user, selection)?;
    let deleted = selected.len();
    if deleted > 0 {
        let numbers = selected.into_iter().map(|(number, _)| number).collect();
        queue.bramble.change(user, delete_calls(numbers)).await?;
    }
    Ok(Json(v1::DeletedCalls { deleted }))
}

async fn remove_matching(
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Query(query): Query<Selection>,
) -> Result<Json<v1::DeletedCalls>, V1Error> {
    let selection = v1::CallSelection {
        numbers: None,
        function: query.function,
        namespace: query.namespace,
        state: query.state,
        all: query.all,
    };
    delete_selected(&queue, &user, selection).await
}
