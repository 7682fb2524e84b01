//! The routes that let users view and change a function's stored values.

use api::{FunctionName, ToMessage, message, v1};
use axum::{
    Extension, Json, RequestPartsExt as _,
    body::Bytes,
    extract::{Path, Query, State, rejection::BytesRejection},
    response::{IntoResponse, Response},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use cluster::{
    KvAction, Refusal,
    access::permissions::{
        self,
        Permission::{ChangeFunctions, ViewFunctions},
    },
    kv::{Change, Keys, MAX_KEY, MAX_VALUE, Value, Write},
};
use http::{StatusCode, header, request::Parts};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{KeyValueStore, KvError, node::condition};
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get, put},
    leader::Bramble,
};

const ALL_KEYS: &str = "/api/v1/functions/{namespace}/{name}/kv";
const KEY_IN_PATH: &str = "/api/v1/functions/{namespace}/{name}/kv/{*key}";
/// The route that takes the key in the query string. Browsers remove `.` and `..` segments from a path even if they are
/// percent-encoded, so keys with such segments need this route.
const KEY_IN_QUERY: &str = "/api/v1/functions/{namespace}/{name}/kv-value";

const BINARY: &str = "application/octet-stream";

pub(super) fn routes() -> Vec<Route<KeyValueStore>> {
    vec![
        get(ALL_KEYS, ViewFunctions, list).doc(Tag::Functions, "List a function's stored keys"),
        delete(ALL_KEYS, ChangeFunctions, clear)
            .doc(Tag::Functions, "Delete all of a function's stored values"),
        get(
            "/api/v1/functions/{namespace}/{name}/kv-summary",
            ViewFunctions,
            summary,
        )
        .doc(
            Tag::Functions,
            "Search a function's stored values, and get its storage use",
        ),
        get(
            "/api/v1/functions/{namespace}/{name}/kv-export",
            ViewFunctions,
            export,
        )
        .doc(Tag::Functions, "Export all of a function's stored values"),
        get(KEY_IN_PATH, ViewFunctions, show)
            .doc(Tag::Functions, "Get a stored value and its ETag")
            .describe(|op| op.returns::<v1::KeptValue>()),
        put(KEY_IN_PATH, ChangeFunctions, write)
            .max_body(MAX_VALUE)
            .doc(
                Tag::Functions,
                "Store a value, subject to If-Match or If-None-Match",
            )
            .describe(|op| op.file_body(BINARY)),
        delete(KEY_IN_PATH, ChangeFunctions, remove).doc(Tag::Functions, "Delete a stored value"),
        get(KEY_IN_QUERY, ViewFunctions, show)
            .doc(
                Tag::Functions,
                "Get a stored value and its ETag, with the key in the query",
            )
            .describe(|op| op.query::<KeyQuery>().returns::<v1::KeptValue>()),
        put(KEY_IN_QUERY, ChangeFunctions, write)
            .max_body(MAX_VALUE)
            .doc(Tag::Functions, "Store a value, with the key in the query")
            .describe(|op| op.query::<KeyQuery>().file_body(BINARY)),
        delete(KEY_IN_QUERY, ChangeFunctions, remove)
            .doc(Tag::Functions, "Delete a stored value, with the key in the query")
            .describe(|op| op.query::<KeyQuery>()),
    ]
}

#[derive(Deserialize)]
struct KeyPath {
    namespace: String,
    name: String,
    key: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct KeyQuery {
    /// The key.
    key: String,
}

#[derive(Deserialize, JsonSchema)]
struct SummaryQuery {
    /// Lists only the entries whose key or value contains this text, ignoring case.
    #[serde(default)]
    search: String,
    /// The number of matches to skip.
    #[serde(default)]
    offset: usize,
    /// The maximum number of matches to list. The default is all of them.
    limit: Option<usize>,
}

/// Reads the function name and the key from a request to [`KEY_IN_PATH`] or [`KEY_IN_QUERY`].
async fn function_and_key(
    bramble: &Bramble,
    request: &mut Parts,
) -> Result<(FunctionName, String), ApiError> {
    let invalid = |_| {
        ApiError::bad_request(message!(
            "kv.invalid-key",
            "the key must be percent-encoded UTF-8"
        ))
    };
    let Path(path) = request.extract::<Path<KeyPath>>().await.map_err(invalid)?;
    let in_query = || Some(Query::<KeyQuery>::try_from_uri(&request.uri).ok()?.0.key);
    let key = path.key.or_else(in_query).unwrap_or_default();
    if key.is_empty() || key.chars().count() > MAX_KEY {
        return Err(ApiError::bad_request(message!(
            "kv.key-required",
            "specify a key of 1 to {max} characters",
            max = MAX_KEY
        )));
    }
    Ok((function(bramble, &path.namespace, &path.name)?, key))
}

/// Returns the function named in a path.
fn function(bramble: &Bramble, namespace: &str, name: &str) -> Result<FunctionName, ApiError> {
    let name = FunctionName::new(name, namespace).map_err(|error| ApiError::not_found(error.message()))?;
    match bramble.state().function(&name) {
        Some(_) => Ok(name),
        None => Err(Refusal::NoSuchFunction(name).into()),
    }
}

async fn list(
    State(bramble): State<Bramble>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<Vec<v1::KeptKey>>, V1Error> {
    let function = function(&bramble, &namespace, &name)?;
    let state = bramble.state();
    let values = state.keys(&function).into_iter().flat_map(Keys::values);
    let keys = values.map(|(key, value)| v1::KeptKey {
        key: key.clone(),
        bytes: value.bytes().len(),
    });
    Ok(Json(keys.collect()))
}

async fn summary(
    State(bramble): State<Bramble>,
    Path((namespace, name)): Path<(String, String)>,
    Query(SummaryQuery {
        search,
        offset,
        limit,
    }): Query<SummaryQuery>,
) -> Result<Json<v1::KvSummary>, V1Error> {
    let function = function(&bramble, &namespace, &name)?;
    let limit = limit.unwrap_or(usize::MAX);
    Ok(Json(cluster::kv::summary(
        &bramble.state(),
        &function,
        &search,
        offset,
        limit,
    )))
}

async fn export(
    State(bramble): State<Bramble>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<Vec<v1::KeptValue>>, V1Error> {
    let function = function(&bramble, &namespace, &name)?;
    let state = bramble.state();
    let values = state.keys(&function).into_iter().flat_map(Keys::values);
    Ok(Json(values.map(|(key, value)| encode(key, value)).collect()))
}

async fn show(State(bramble): State<Bramble>, mut request: Parts) -> Result<Response, V1Error> {
    let (function, key) = function_and_key(&bramble, &mut request).await?;
    let state = bramble.state();
    let value = state.keys(&function).and_then(|keys| keys.values().get(&key));
    let value = value.ok_or_else(|| no_such_key(&function, &key))?;
    Ok(([(header::ETAG, value.tag())], Json(encode(&key, value))).into_response())
}

fn encode(key: &str, value: &Value) -> v1::KeptValue {
    let text = value.text();
    v1::KeptValue {
        key: key.to_owned(),
        text: text.map(str::to_owned),
        base64: text.is_none().then(|| STANDARD.encode(value.bytes())),
    }
}

fn no_such_key(function: &FunctionName, key: &str) -> ApiError {
    ApiError::not_found(message!(
        "kv.key-not-found",
        "{function} has no value for the key `{key}`",
        function,
        key
    ))
}

/// Stores a value in the same way, and with the same limits, as the function itself would.
async fn write(
    State(store): State<KeyValueStore>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    mut request: Parts,
    body: Result<Bytes, BytesRejection>,
) -> Result<StatusCode, V1Error> {
    let (function, key) = function_and_key(&store.bramble, &mut request).await?;
    permissions::allows(
        &store.bramble.state(),
        &user,
        ChangeFunctions,
        Some(function.namespace()),
    )?;
    let value = body.map_err(|rejection| body_error(rejection.status()))?;
    // The write's preconditions are checked against this controller's state, so the state must be up to date.
    if !store.bramble.raft.is_latest().await {
        return Err(KvError::NotLeading.into());
    }
    let write = Write {
        function,
        key,
        condition: condition(&request.headers)?,
        change: Change::Put(value.as_ref().into()),
    };
    store.write_key(write).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn body_error(status: StatusCode) -> ApiError {
    let reason = match status {
        StatusCode::PAYLOAD_TOO_LARGE => message!(
            "kv.body-too-large",
            "the value is larger than {size} KB; split it across several keys",
            size = MAX_VALUE >> 10
        ),
        _ => message!(
            "kv.value-incomplete",
            "the value was not received in full; send it again"
        ),
    };
    ApiError::with_status(status, reason)
}

impl From<KvError> for ApiError {
    fn from(error: KvError) -> Self {
        match error {
            KvError::NotLeading => Self::unavailable(message!(
                "kv.leader-changing",
                "the leader is changing, so nothing was stored; try again in a moment"
            )),
            error => Self::with_status(error.status(), error.message()),
        }
    }
}

async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    mut request: Parts,
) -> Result<StatusCode, V1Error> {
    let (name, key) = function_and_key(&bramble, &mut request).await?;
    let state = bramble.state();
    let exists = state
        .keys(&name)
        .is_some_and(|keys| keys.values().contains_key(&key));
    drop(state);
    if !exists {
        return Err(no_such_key(&name, &key).into());
    }
    let key = Some(key);
    bramble.change(&user, KvAction::DeleteKeys { name, key }).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn clear(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<StatusCode, V1Error> {
    let name = function(&bramble, &namespace, &name)?;
    if bramble.state().keys(&name).is_some() {
        let delete = KvAction::DeleteKeys { name, key: None };
        bramble.change(&user, delete).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}
