//! Serves a function's source code on the node-to-node port to the nodes that run it.

pub(crate) mod http;

use ::http::StatusCode;
use api::{
    source::{SourceAnswer, SourceRequest},
    versioned::encode,
};
use axum::response::{IntoResponse, Response};
use cluster::{functions::source::granted, state::versions::Release};

use crate::{http::NodeRequest, leader::Bramble};

/// Returns the source code of the function, if the node `from` has to run it.
pub(super) async fn serve(bramble: Bramble, request: NodeRequest) -> Response {
    let from = request.from;
    let Ok(question) = request.decode::<SourceRequest>().await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let state = bramble.state();
    // A node that has rolled back would run the code without its data files.
    let node = state.nodes().get(&from);
    let is_old = node.is_some_and(|node| Release::of(&node.facts.version) < Release::V0_8);
    match granted(&state, from, &question.function).filter(|found| !is_old || found.data.is_empty()) {
        Some(found) => encode(&SourceAnswer {
            version: found.version,
            source: found.source.as_ref().clone(),
            packages: state
                .packages()
                .lock_of(&found.source)
                .map(|(_, lock)| lock.targets.clone()),
            data: found.data_files(),
        })
        .into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
