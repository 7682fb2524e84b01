//! Reports the current leader to clients, and passes calls from other controllers to Raft.

use api::{ToMessage, updates::Version, v1};
use axum::{
    Json,
    body::{Body, Bytes},
    extract::State,
    response::{IntoResponse, Response},
};
use http::StatusCode;
use raft::ProposeError;

use super::{Bramble, Leader};
use crate::http::{Allow, ApiError, NodeRequest, Route, Tag, V1Error, get};

/// The path prefix of Raft calls on the node-to-node port. The name of the call follows it, and optionally a slash and
/// the oldest version that may respond.
pub const RAFT_PREFIX: &str = "/v1/raft/";

pub(super) fn routes() -> Vec<Route<Leader>> {
    vec![get("/api/v1/leader", Allow::Public, leader).doc(
        Tag::Nodes,
        "Get the leader's name, if the bramble can accept changes",
    )]
}

/// Returns the leader's name, or 503 if there is no leader with a majority.
async fn leader(State(bramble): State<Bramble>) -> Result<Json<v1::Leader>, V1Error> {
    let state = bramble.state();
    match state.node(bramble.id) {
        Some(node) if bramble.is_leader_with_quorum() && !bramble.is_read_only() => Ok(Json(v1::Leader {
            name: node.facts.name.clone(),
        })),
        _ => {
            let no_leader = || ApiError::from(ProposeError::NoLeader);
            let reason = bramble
                .standstill
                .current()
                .map(|detected| detected.standstill.message());
            Err(reason.map_or_else(no_leader, ApiError::unavailable).into())
        }
    }
}

/// Handles a Raft call. If the leader sent it, also records the time of this contact.
pub(super) async fn raft_call(bramble: Bramble, request: NodeRequest) -> Result<Response, StatusCode> {
    let call = match request.rest.split_once('/') {
        None => request.rest.clone(),
        Some((call, oldest))
            if oldest
                .parse::<Version>()
                .is_ok_and(|oldest| oldest <= Version::current()) =>
        {
            call.to_owned()
        }
        Some(_) => return Err(StatusCode::BAD_REQUEST),
    };
    let from = request.from;
    let body = request.bytes(raft::network::MAX_CALL_BYTES).await?;
    Ok(match bramble.raft.handle(from, &call, body).await {
        Ok(response) => {
            if bramble.raft.leadership().borrow().leader == Some(from) {
                bramble
                    .standstill
                    .record_leader_message(from, bramble.clock.now());
            }
            Response::new(Body::from(response))
        }
        Err(error) => (StatusCode::BAD_REQUEST, Bytes::from(error.to_string())).into_response(),
    })
}
