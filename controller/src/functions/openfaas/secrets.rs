//! The OpenFaaS API for secrets (docs/reference/openfaas.md). Values can be written, but never read back.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionName, Message, ToMessage,
    functions::{
        openfaas::Secret,
        secrets::{MAX_SECRET_BYTES, SecretError, SecretInUse, SecretListing, check_name, normalise_value},
    },
    ids::DEFAULT_NAMESPACE,
    message,
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Query, State},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use cluster::{
    Action, FunctionAction,
    access::permissions::{
        self,
        Permission::{ChangeFunctions, ViewFunctions},
    },
    access::visibility::{may_view_function, may_view_namespace},
    functions::secrets::SecretName,
    queue::topics,
    state::command::Expect,
};
use http::StatusCode;
use zeroize::{Zeroize, Zeroizing};

use super::{NamespaceQuery, namespace, viewed_namespace};
use crate::{
    functions::{Functions, images::credentials},
    http::{ApiError, PlainText, Route, SignedIn, Tag, delete, get, post, put, read_openfaas_json},
    leader::{Bramble, Vault},
};

/// The maximum body size. It fits a secret's name and two copies of the largest value, because clients send the value
/// both as text and in base64.
const MAX_BODY_BYTES: usize = 4 * MAX_SECRET_BYTES;

pub(crate) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/system/secrets", ViewFunctions, list)
            .max_body(MAX_BODY_BYTES)
            .doc(Tag::Functions, "List secret names"),
        post("/system/secrets", ChangeFunctions, create)
            .max_body(MAX_BODY_BYTES)
            .doc(Tag::Functions, "Create a secret")
            .describe(|op| op.json_body::<Secret>().status(StatusCode::ACCEPTED)),
        put("/system/secrets", ChangeFunctions, update)
            .max_body(MAX_BODY_BYTES)
            .doc(Tag::Functions, "Update a secret")
            .describe(|op| op.json_body::<Secret>().status(StatusCode::ACCEPTED)),
        delete("/system/secrets", ChangeFunctions, remove)
            .max_body(MAX_BODY_BYTES)
            .doc(
                Tag::Functions,
                "Remove a secret. The response lists the functions that use it",
            )
            .describe(|op| op.json_body::<Secret>().status(StatusCode::ACCEPTED)),
        get("/api/v1/secrets", ViewFunctions, in_use).doc(
            Tag::Functions,
            "List the secrets in all namespaces, with the functions that use them",
        ),
    ]
}

/// Lists the names of a namespace's secrets. Values are never returned.
async fn list(
    State(bramble): State<Bramble>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): Query<NamespaceQuery>,
) -> Result<Json<Vec<SecretListing>>, ApiError> {
    let namespace = viewed_namespace(&bramble, &signed_in.user, &query.namespace)?;
    let state = bramble.state();
    let names = state
        .secrets()
        .keys()
        .filter(|name| name.namespace() == namespace);
    let listing = |name: &SecretName| SecretListing {
        name: name.name().to_owned(),
        namespace: name.namespace().to_owned(),
    };
    Ok(Json(names.map(listing).collect()))
}

async fn in_use(
    State(bramble): State<Bramble>,
    Extension(signed_in): Extension<SignedIn>,
) -> Json<Vec<SecretInUse>> {
    let state = bramble.state();
    let mut users = users(&state);
    for name in state.secrets().keys() {
        users.entry(name.clone()).or_default();
    }
    users.retain(|name, _| may_view_namespace(&state, &signed_in.user, name.namespace()));
    for functions in users.values_mut() {
        functions.retain(|function| may_view_function(&state, &signed_in.user, function));
    }
    let listed = users.into_iter().map(|(name, functions)| SecretInUse {
        name: name.name().to_owned(),
        namespace: name.namespace().to_owned(),
        missing: state.secret(&name).is_none(),
        used_by: functions.iter().map(ToString::to_string).collect(),
        may_change: permissions::check(
            &state,
            &signed_in.user,
            &Action::Function(FunctionAction::RemoveSecret { name }),
        )
        .is_ok(),
    });
    Json(listed.collect())
}

/// Creates a secret. Responds with 409 if it exists.
async fn create(
    State(bramble): State<Bramble>,
    State(vault): State<Vault>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): Query<NamespaceQuery>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    save(&bramble, &vault, &signed_in, &query, &body, Expect::Absent).await
}

async fn update(
    State(bramble): State<Bramble>,
    State(vault): State<Vault>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): Query<NamespaceQuery>,
    body: Bytes,
) -> Result<StatusCode, ApiError> {
    save(&bramble, &vault, &signed_in, &query, &body, Expect::Present).await
}

async fn save(
    bramble: &Bramble,
    vault: &Vault,
    signed_in: &SignedIn,
    query: &NamespaceQuery,
    body: &[u8],
    expect: Expect,
) -> Result<StatusCode, ApiError> {
    let mut secret: Secret = read_openfaas_json(body)?;
    let namespace = namespace(bramble, &signed_in.user, &secret.namespace, &query.namespace)?;
    let name = SecretName::new(namespace, &secret.name);
    if secret.name.is_empty() {
        return Err(ApiError::bad_request(message!(
            "secrets.name-missing",
            "the secret's name is missing"
        )));
    }
    check_name(&secret.name).map_err(|error| ApiError::bad_request(error.message()))?;
    // `faas-cli` sends both `value` and `rawValue`. `rawValue` takes precedence.
    let sent = if secret.raw_value.is_empty() {
        std::mem::take(&mut secret.value).into_bytes()
    } else {
        STANDARD.decode(&secret.raw_value).map_err(|_| {
            ApiError::bad_request(message!(
                "secrets.raw-value-invalid",
                "rawValue is not valid base64"
            ))
        })?
    };
    secret.value.zeroize();
    secret.raw_value.zeroize();
    let value = Zeroizing::new(normalise_value(sent).map_err(|error| {
        let status = match error {
            SecretError::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::BAD_REQUEST,
        };
        ApiError::with_status(status, error.message())
    })?);
    if credentials::lacks_passwords(&value) {
        return Err(ApiError::bad_request(message!(
            "secrets.docker-config-without-password",
            "this Docker config.json contains no password, because Docker stores passwords elsewhere on your computer (credsStore). Write the file yourself: {example}",
            example = r#"{"auths":{"ghcr.io":{"username":"…","password":"…"}}}"#
        )));
    }
    let value = vault.seal(&bramble.state(), &name, &value)?;
    let action = FunctionAction::PutSecret { name, value, expect };
    bramble.change(&signed_in.user, action).await?;
    Ok(StatusCode::ACCEPTED)
}

/// Removes a secret even if functions still use it. The response names those functions and explains how they are
/// affected.
async fn remove(
    State(bramble): State<Bramble>,
    Extension(signed_in): Extension<SignedIn>,
    Query(query): Query<NamespaceQuery>,
    body: Bytes,
) -> Result<(StatusCode, PlainText), ApiError> {
    let secret: Secret = read_openfaas_json(&body)?;
    let namespace = namespace(&bramble, &signed_in.user, &secret.namespace, &query.namespace)?;
    if secret.name.is_empty() {
        return Err(ApiError::bad_request(message!(
            "secrets.name-missing",
            "the secret's name is missing"
        )));
    }
    let name = SecretName::new(namespace, &secret.name);
    let message = removal_warning(&bramble.state(), &name);
    bramble
        .change(&signed_in.user, FunctionAction::RemoveSecret { name })
        .await?;
    Ok((StatusCode::ACCEPTED, PlainText(message)))
}

fn is_broker(secret: &SecretName) -> bool {
    *secret == SecretName::new(DEFAULT_NAMESPACE, topics::BROKER)
}

/// Returns the functions that use each secret, whether or not the secret exists.
fn users(state: &cluster::State) -> BTreeMap<SecretName, BTreeSet<&FunctionName>> {
    let mut users: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (name, function) in state.functions() {
        let named = function.spec.secrets.iter();
        let named = named.map(|secret| SecretName::new(name.namespace(), secret));
        let topic = function.spec.topics().next();
        let broker = topic.map(|_| SecretName::new(DEFAULT_NAMESPACE, topics::BROKER));
        for secret in named.chain(broker.filter(|broker| state.secret(broker).is_some())) {
            users.entry(secret).or_default().insert(name);
        }
    }
    users
}

/// Returns a warning about the functions that still use a removed secret, or an empty message if there are none.
fn removal_warning(state: &cluster::State, secret: &SecretName) -> Message {
    let functions = users(state).remove(secret).unwrap_or_default();
    let functions: Vec<&str> = functions.into_iter().map(FunctionName::name).collect();
    let names = functions.join(", ");
    if names.is_empty() {
        Message::default()
    } else if is_broker(secret) {
        message!(
            "secrets.broker-removed",
            "MQTT messages no longer call these functions: {names}.",
            names
        )
    } else {
        message!(
            "secrets.removed-in-use",
            "This secret is still used by: {names}. Running replicas keep its value, but new replicas cannot start until you create the secret again or deploy the function without it.",
            names
        )
    }
}
