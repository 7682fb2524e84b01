//! HTTP building blocks that every feature uses. This module imports no feature.
//!
//! - [`route`]: a management API route, with its permission, body limit and description
//! - [`guard`]: authenticates requests and checks the route's permission
//! - [`error`], [`request`]: error responses, and reading requests
//! - [`openapi`]: generates `/openapi.json` from the routes
//! - [`streams`]: connects a client to a process on a node
//! - [`node_port`]: the route table of the node-to-node port
//!
//! Invocations are served by the `gateway` crate, and the portal's pages by `web`.

mod common_headers;
mod error;
mod guard;
mod node_port;
mod openapi;
mod request;
mod route;
mod streams;
mod text;

use api::message;
use axum::{Router, middleware::map_response, response::Redirect};
use http::StatusCode;

pub(crate) use error::{ApiError, V1Error};
pub use gateway::SESSION_COOKIE;
pub(crate) use guard::{Allow, Authenticator, SESSION_KEY};
pub use guard::{SignedIn, add_session_key};
pub(crate) use node_port::{NodeRequest, NodeRoute, dispatch};
pub(crate) use openapi::Tag;
pub(crate) use request::{base_url, read_json, read_openfaas_json};
pub(crate) use route::{Route, bind, delete, get, patch, post, provides, put};
pub(crate) use streams::StreamClient;
pub(crate) use text::PlainText;

/// Adds the routes that belong to no feature, including `/openapi.json`, which describes all routes.
pub(crate) fn with_common_routes(mut routes: Vec<Route>) -> Vec<Route> {
    let portal = || async { Redirect::temporary("/ui/") };
    routes.extend([
        get("/healthz", Allow::Public, || async { "OK" }).doc(Tag::About, "Check that a controller responds"),
        get("/", Allow::Public, portal),
        get("/ui", Allow::Public, portal),
    ]);
    routes.push(openapi::route(&routes));
    routes
}

/// Builds a router that serves `portal` and `routes`, and checks each route's permission.
pub(crate) fn router(routes: Vec<Route>, auth: &impl Authenticator, portal: Router) -> Router {
    let api = routes
        .into_iter()
        .fold(Router::new(), |router, route| route.add_to(router, auth));
    api.merge(portal).fallback(|| async {
        (
            StatusCode::NOT_FOUND,
            PlainText::line(message!("http.nothing-here", "there is nothing at this address")),
        )
    })
}

/// Adds the headers that every response needs. Apply this after all other layers.
pub(crate) fn with_common_headers(router: Router) -> Router {
    router.layer(map_response(common_headers::add))
}
