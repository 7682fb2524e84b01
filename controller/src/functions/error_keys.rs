//! Issues and checks error keys. An error key lets the owner of a private function see that function's errors
//! (`gateway::accept::private_errors`).
//!
//! A key is made by encrypting an empty value with the namespace as context. It is checked by decrypting it, so nothing
//! has to be stored.

use api::FunctionName;
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use cluster::{
    access::{permissions::Permission::ViewFunctions, visibility::manages_namespace},
    sealed::Sealed,
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;

use super::Functions;
use crate::{
    http::{NodeRequest, Route, SignedIn, Tag, V1Error, get},
    leader::{Bramble, Vault},
};

/// The key that reveals the errors of a namespace's private functions.
#[derive(Debug, Serialize, JsonSchema)]
struct ErrorKey {
    /// The value for the `X-Bramble-Error-Key` header of a call. It is null unless you may change the namespace's functions.
    key: Option<String>,
}

pub(super) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/api/v1/namespaces/{name}/error-key", ViewFunctions, issue).doc(
            Tag::Namespaces,
            "Get the key with which calls to a namespace's private functions return their errors",
        ),
    ]
}

/// Returns the encryption context for a namespace's error key. The context includes the pupil's class, so that the key
/// does not work for a later pupil with the same name in another class.
fn purpose(state: &cluster::State, namespace: &str) -> String {
    let class = state.pupil(namespace).map_or("", |pupil| &pupil.lesson);
    format!("the errors of {namespace} in class {class}")
}

async fn issue(
    State(bramble): State<Bramble>,
    State(vault): State<Vault>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<Json<ErrorKey>, V1Error> {
    let state = bramble.state();
    let seal = || vault.seal_for(&state, &purpose(&state, &name), &[]);
    let key = manages_namespace(&state, &user, &name).then(seal).transpose()?;
    Ok(Json(ErrorKey {
        key: key.map(|key| key.0),
    }))
}

/// Handles a gateway's request to check whether a key is valid for a function.
pub(super) async fn check((bramble, vault): (Bramble, Vault), request: NodeRequest) -> StatusCode {
    let state = bramble.state();
    let opened = request.rest.split_once('/').and_then(|(function, key)| {
        let function: FunctionName = function.parse().ok()?;
        let purpose = purpose(&state, function.namespace());
        vault.open_for(&state, &purpose, &Sealed(key.to_owned())).ok()
    });
    opened.map_or(StatusCode::FORBIDDEN, |_| StatusCode::OK)
}
