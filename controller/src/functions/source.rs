//! Sends nodes the source code of the functions that they run, over the node-to-node port.

pub(crate) mod http;

use ::http::StatusCode;
use api::{
    NodeId,
    source::{SourceAnswer, SourceRequest},
    versioned::encode,
};
use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use cluster::functions::source::granted;

use crate::{Controller, functions::secrets::read_request};

/// Returns the source code of the function, if the node `from` has to run it.
pub(crate) async fn answer(controller: &Controller, from: NodeId, body: Body) -> Response {
    let Some(question) = read_request::<SourceRequest>(body).await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let state = controller.state();
    match granted(&state, from, &question.function) {
        Some(found) => encode(&SourceAnswer {
            version: found.version,
            source: found.source.as_ref().clone(),
        })
        .into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
