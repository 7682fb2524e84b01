//! The route table of the node-to-node port.
//!
//! The transport has already authenticated the calling node by its certificate. Routes match on the path alone, so a handler
//! receives every method, and applies its own body limit.

use std::fmt;

use api::{
    NodeId,
    encoding::versioned::{Versioned, decode},
};
use axum::{
    body::{Body, Bytes, to_bytes},
    response::{IntoResponse, Response},
};
use futures_util::{FutureExt as _, future::BoxFuture};
use http::{Request, StatusCode};

/// The size limit for small request bodies, such as a function's name or a short report.
const MAX_SMALL_BODY_BYTES: usize = 4096;

/// A request from another node.
#[derive(Debug)]
pub(crate) struct NodeRequest {
    /// The calling node.
    pub(crate) from: NodeId,
    /// The rest of the path after the route's prefix. It is empty for an exact route.
    pub(crate) rest: String,
    pub(crate) http: Request<Body>,
}

impl NodeRequest {
    /// Reads the body. Fails with 413 if it is larger than `limit` bytes or is interrupted.
    pub(crate) async fn bytes(self, limit: usize) -> Result<Bytes, StatusCode> {
        let body = to_bytes(self.http.into_body(), limit).await;
        body.map_err(|_| StatusCode::PAYLOAD_TOO_LARGE)
    }

    /// Decodes a small versioned body. Fails with 400 if it is too large or invalid.
    pub(crate) async fn decode<T: Versioned>(self) -> Result<T, StatusCode> {
        let body = self.bytes(MAX_SMALL_BODY_BYTES).await.ok();
        body.and_then(|body| decode(&body).ok())
            .ok_or(StatusCode::BAD_REQUEST)
    }
}

/// A route of the node-to-node port.
pub(crate) struct NodeRoute {
    path: &'static str,
    is_prefix: bool,
    handler: Box<dyn Fn(NodeRequest) -> BoxFuture<'static, Response> + Send + Sync>,
}

impl NodeRoute {
    /// Creates a route for exactly this path. The handler receives a clone of `state`.
    pub(crate) fn exact<S, F>(path: &'static str, state: &S, handler: fn(S, NodeRequest) -> F) -> Self
    where
        S: Clone + Send + Sync + 'static,
        F: Future<Output: IntoResponse> + Send + 'static,
    {
        let state = state.clone();
        let handler = move |request| {
            handler(state.clone(), request)
                .map(IntoResponse::into_response)
                .boxed()
        };
        Self {
            path,
            is_prefix: false,
            handler: Box::new(handler),
        }
    }

    /// Creates a route for all paths that start with `prefix`.
    pub(crate) fn prefix<S, F>(prefix: &'static str, state: &S, handler: fn(S, NodeRequest) -> F) -> Self
    where
        S: Clone + Send + Sync + 'static,
        F: Future<Output: IntoResponse> + Send + 'static,
    {
        Self {
            is_prefix: true,
            ..Self::exact(prefix, state, handler)
        }
    }

    /// Returns the rest of `path` if this route matches it.
    fn matches<'a>(&self, path: &'a str) -> Option<&'a str> {
        path.strip_prefix(self.path)
            .filter(|rest| self.is_prefix || rest.is_empty())
    }
}

impl fmt::Debug for NodeRoute {
    /// Prints the path, followed by `*` if it is a prefix.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.path, if self.is_prefix { "*" } else { "" })
    }
}

/// Passes a request from the node `from` to the matching route. Responds with 404 if there is none.
pub(crate) fn dispatch(
    routes: &[NodeRoute],
    from: NodeId,
    http: Request<Body>,
) -> BoxFuture<'static, Response> {
    let path = http.uri().path();
    match routes
        .iter()
        .find_map(|route| Some((route, route.matches(path)?.to_owned())))
    {
        Some((route, rest)) => (route.handler)(NodeRequest { from, rest, http }),
        None => Box::pin(async { StatusCode::NOT_FOUND.into_response() }),
    }
}
