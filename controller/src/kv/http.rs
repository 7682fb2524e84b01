//! The routes that let users view and delete a function's stored values.

use api::{FunctionName, ToMessage, message, v1};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use cluster::{
    KvAction, Refusal,
    access::permissions::Permission::{ChangeFunctions, ViewFunctions},
    kv::Keys,
};
use http::StatusCode;

use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, delete, get},
    leader::Bramble,
};

pub(super) fn routes() -> Vec<Route<Bramble>> {
    vec![
        get("/api/v1/functions/{namespace}/{name}/kv", ViewFunctions, list)
            .doc(Tag::Functions, "List a function's stored keys"),
        delete("/api/v1/functions/{namespace}/{name}/kv", ChangeFunctions, clear)
            .doc(Tag::Functions, "Delete all of a function's stored values"),
        get(
            "/api/v1/functions/{namespace}/{name}/kv/{*key}",
            ViewFunctions,
            show,
        )
        .doc(Tag::Functions, "Get a stored value"),
        delete(
            "/api/v1/functions/{namespace}/{name}/kv/{*key}",
            ChangeFunctions,
            remove,
        )
        .doc(Tag::Functions, "Delete a stored value"),
    ]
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

async fn show(
    State(bramble): State<Bramble>,
    Path((namespace, name, key)): Path<(String, String, String)>,
) -> Result<Json<v1::KeptValue>, V1Error> {
    let function = function(&bramble, &namespace, &name)?;
    let state = bramble.state();
    let value = state.keys(&function).and_then(|keys| keys.values().get(&key));
    let bytes = value.ok_or_else(|| no_such_key(&function, &key))?.bytes();
    let text = std::str::from_utf8(bytes).ok();
    Ok(Json(v1::KeptValue {
        key,
        text: text.map(str::to_owned),
        base64: text.is_none().then(|| STANDARD.encode(bytes)),
    }))
}

fn no_such_key(function: &FunctionName, key: &str) -> ApiError {
    ApiError::not_found(message!(
        "kv.key-not-found",
        "{function} has no value for the key `{key}`",
        function,
        key
    ))
}

async fn remove(
    State(bramble): State<Bramble>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name, key)): Path<(String, String, String)>,
) -> Result<StatusCode, V1Error> {
    let name = function(&bramble, &namespace, &name)?;
    let state = bramble.state();
    let is_there = state
        .keys(&name)
        .is_some_and(|keys| keys.values().contains_key(&key));
    drop(state);
    if !is_there {
        return Err(no_such_key(&name, &key).into());
    }
    // Every controller supports this action, or no values could have been stored.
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
