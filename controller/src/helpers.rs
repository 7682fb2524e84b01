//! The leader's part of `bramble.call` and `bramble.publish`. The calling node has already identified the function, and
//! `cluster::helpers` makes the decisions.

use api::{FunctionName, ToMessage, message};
use axum::response::{IntoResponse, Response};
use cluster::helpers::{
    DEPTH, callee, next_depth,
    publish::{self, MAX_BYTES, Refused},
};
use http::{HeaderValue, StatusCode, header::RETRY_AFTER};

use crate::{
    http::{ApiError, NodeRequest, NodeRoute},
    kv::{KV_RESPONSE_HEADER, check_caller, query_param},
    leader::Bramble,
    queue::Queue,
};

/// The path prefix of `bramble.call` and `bramble.publish` requests on the node-to-node port. It is followed by `call`
/// or `publish` and the calling function's name: `/v1/helpers/publish/env.openfaas-fn?topic=garden`.
pub const HELPERS_PREFIX: &str = "/v1/helpers/";

/// Returns the feature's routes on the node-to-node port.
pub(crate) fn node_routes(bramble: &Bramble, queue: &Queue) -> Vec<NodeRoute> {
    let handles = (bramble.clone(), queue.clone());
    vec![NodeRoute::prefix(HELPERS_PREFIX, &handles, serve)]
}

async fn serve((bramble, queue): (Bramble, Queue), request: NodeRequest) -> Response {
    let mut response = respond(&bramble, &queue, request).await.into_response();
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        response.headers_mut().insert(RETRY_AFTER, 1.into());
    }
    response
        .headers_mut()
        .insert(KV_RESPONSE_HEADER, HeaderValue::from_static("1"));
    response
}

async fn respond(bramble: &Bramble, queue: &Queue, request: NodeRequest) -> Result<Response, ApiError> {
    if !bramble.is_leader_with_quorum() {
        return Ok(StatusCode::MISDIRECTED_REQUEST.into_response());
    }
    let (helper, caller) = request.rest.split_once('/').unwrap_or_default();
    let Ok(caller) = caller.parse::<FunctionName>() else {
        return Ok(StatusCode::NOT_FOUND.into_response());
    };
    if let Err(error) = check_caller(&bramble.state(), request.from, &caller) {
        return Ok(error.into_response());
    }
    match helper {
        "call" => {
            let name = query_param(request.http.uri(), "name");
            let callee = callee::find(&bramble.state(), &name, caller.namespace());
            Ok(callee.map_err(ApiError::not_found)?.path().into_response())
        }
        "publish" => publish(bramble, queue, caller.namespace(), request).await,
        _ => Ok(StatusCode::NOT_FOUND.into_response()),
    }
}

async fn publish(
    bramble: &Bramble,
    queue: &Queue,
    namespace: &str,
    request: NodeRequest,
) -> Result<Response, ApiError> {
    let topic = query_param(request.http.uri(), "topic");
    publish::check(&bramble.state(), namespace, &topic)?;
    let depth = next_depth(request.http.headers().get(DEPTH).map(HeaderValue::as_bytes));
    let depth = depth.map_err(|error| ApiError::with_status(StatusCode::LOOP_DETECTED, error))?;
    let payload = request.bytes(MAX_BYTES).await.map_err(|_| {
        ApiError::bad_request(message!(
            "helpers.message-incomplete",
            "the message was not received in full; send it again"
        ))
    })?;
    queue.publish(namespace, topic, payload, depth).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

impl From<Refused> for ApiError {
    fn from(refused: Refused) -> Self {
        let status = match refused {
            Refused::Topic(_) => StatusCode::BAD_REQUEST,
            Refused::Forbidden(_) => StatusCode::FORBIDDEN,
            Refused::RateLimited { .. } => StatusCode::TOO_MANY_REQUESTS,
        };
        Self::with_status(status, refused.message())
    }
}
