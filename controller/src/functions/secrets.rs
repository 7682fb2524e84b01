//! Serves secrets on the node-to-node port to the nodes whose functions need them.

use std::collections::BTreeMap;

use api::{
    encoding::versioned::encode,
    functions::secrets::{DecryptedSecret, SecretBytes, SecretsRequest, SecretsResponse},
};
use axum::response::{IntoResponse, Response};
use cluster::functions::secrets::granted;
use http::StatusCode;

use crate::{
    http::{ApiError, NodeRequest},
    leader::{Bramble, Vault},
};

/// Returns a function's secrets, but only if the calling node is assigned to run that function.
pub(super) async fn serve((bramble, vault): (Bramble, Vault), request: NodeRequest) -> Response {
    let from = request.from;
    let Ok(query) = request.decode::<SecretsRequest>().await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let state = bramble.state();
    let mut secrets = BTreeMap::new();
    for name in granted(&state, from, &query.function) {
        let version = state.secret(&name).map(|secret| secret.version);
        let value = match vault.open(&state, &name) {
            Ok(value) => value,
            Err(error) => return ApiError::from(error).into_response(),
        };
        if let (Some(version), Some(value)) = (version, value) {
            let value = SecretBytes(value.to_vec());
            secrets.insert(name.name().to_owned(), DecryptedSecret { version, value });
        }
    }
    encode(&SecretsResponse { secrets }).into_response()
}
