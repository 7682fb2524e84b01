//! Serves a function's source code on the node-to-node port to the nodes that run it.

pub(crate) mod http;

use ::http::StatusCode;
use api::{
    encoding::versioned::encode,
    functions::source::{SourceRequest, SourceResponse},
};
use axum::response::{IntoResponse, Response};
use cluster::functions::source::granted;

use crate::{http::NodeRequest, leader::Bramble};

/// Returns a function's source code, but only if the calling node is assigned to run that function.
pub(super) async fn serve(bramble: Bramble, request: NodeRequest) -> Response {
    let from = request.from;
    let Ok(query) = request.decode::<SourceRequest>().await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let state = bramble.state();
    let Some(found) = granted(&state, from, &query.function) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let lock = state.packages().lock_of(&found.source);
    let mut response = SourceResponse {
        version: found.version,
        source: found.source.as_ref().clone(),
        packages: lock.map(|(_, lock)| lock.targets.clone()),
        data: found.data_files(),
        fallback: None,
        is_rejected: false,
    };
    let is_sent = |path: &str| !state.is_withheld(&query.function, path);
    response.source.files.retain(|path, _| is_sent(path));
    response.data.retain(|path, _| is_sent(path));
    encode(&response).into_response()
}
