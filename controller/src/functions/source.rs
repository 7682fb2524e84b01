//! Serves a function's source code on the node-to-node port to the nodes that run it.

pub(crate) mod http;

use ::http::StatusCode;
use api::{encoding::versioned::encode, functions::source::SourceRequest};
use axum::response::{IntoResponse, Response};
use cluster::functions::source::grants::granted;

use crate::{http::NodeRequest, leader::Bramble};

/// Returns a function's source code, but only if the calling node is assigned to run that function.
pub(super) async fn serve(bramble: Bramble, request: NodeRequest) -> Response {
    let from = request.from;
    let Ok(query) = request.decode::<SourceRequest>().await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    match granted(&bramble.state(), from, &query.function, query.version) {
        Some(response) => encode(&response).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
