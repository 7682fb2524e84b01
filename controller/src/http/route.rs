//! A route of the management API: method, path, permission, handler and description.
//!
//! Each file with handlers lists its routes in a `routes` function. The feature then attaches its state to those routes
//! with [`bind`]. The tests compare all routes with `tests/golden/routes.txt`.

use std::{fmt, sync::Arc};

use api::message;
use axum::{
    Router,
    extract::{DefaultBodyLimit, Request},
    handler::Handler,
    middleware::from_fn_with_state,
    response::{IntoResponse as _, Response},
    routing,
};
use futures_util::{FutureExt as _, future::BoxFuture};
use http::{Method, StatusCode, header};

use super::{
    Allow, ApiError, Authenticator, Tag, V1Error,
    guard::guard,
    openapi::{Describe, Described},
};

/// The default limit for request bodies, in bytes. A deploy request is much smaller, even with environment variables.
/// Source code of the maximum size uses three quarters of the limit if the client escapes every non-ASCII character.
const MAX_BODY_BYTES: usize = 1 << 20;

/// Everything about a route except its handler.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    /// The method. A GET route also serves HEAD.
    pub(crate) method: Method,
    /// The path, with parameters in braces.
    pub(crate) path: &'static str,
    pub(crate) allow: Allow,
    /// The limit for request bodies, in bytes. It does not apply to handlers that stream the body.
    pub(crate) max_body: usize,
    /// Whether the route stays available after loss of quorum although its method is not read-only.
    pub(crate) works_without_leader: bool,
    /// The OpenAPI tag and summary. Only redirects to the portal have none.
    pub(crate) doc: Option<(Tag, &'static str)>,
    /// Describes the parameters, body and response from the handler's types.
    pub(super) from_types: Describe,
    /// Adds the details that the handler's types do not show.
    pub(super) details: Describe,
}

/// A route whose handler needs a state of type `S`. [`bind`] supplies that state and returns a `Route<()>`.
pub(crate) struct Route<S = ()> {
    pub(crate) endpoint: Endpoint,
    handler: ErasedHandler<S>,
}

/// A handler without its type. axum's routing is then compiled once, and not again for each of hundreds of handlers.
type ErasedHandler<S> = Arc<dyn Fn(Request, S) -> BoxFuture<'static, Response> + Send + Sync>;

impl<S> fmt::Debug for Route<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.endpoint.fmt(f)
    }
}

/// Defines a function, such as `get`, that creates routes for one HTTP method.
macro_rules! constructor {
    ($name:ident, $method:ident) => {
        #[doc = concat!("Creates a ", stringify!($method), " route.")]
        pub(crate) fn $name<H, T, S>(path: &'static str, allow: impl Into<Allow>, handler: H) -> Route<S>
        where
            H: Handler<T, S> + Described<T>,
            T: 'static,
            S: Clone + Send + Sync + 'static,
        {
            let endpoint = Endpoint {
                method: Method::$method,
                path,
                allow: allow.into(),
                max_body: MAX_BODY_BYTES,
                works_without_leader: false,
                doc: None,
                from_types: H::describe,
                details: |operation| operation,
            };
            let handler: ErasedHandler<S> =
                Arc::new(move |request, state| Box::pin(handler.clone().call(request, state)));
            Route { endpoint, handler }
        }
    };
}

constructor!(get, GET);
constructor!(post, POST);
constructor!(put, PUT);
constructor!(patch, PATCH);
constructor!(delete, DELETE);

impl<S> Route<S> {
    /// Lists the route in the OpenAPI document.
    pub(crate) fn doc(mut self, tag: Tag, summary: &'static str) -> Self {
        self.endpoint.doc = Some((tag, summary));
        self
    }

    /// Documents details that the handler's types do not show, such as the type of a body that the handler parses.
    pub(crate) fn describe(mut self, details: Describe) -> Self {
        self.endpoint.details = details;
        self
    }

    /// Overrides the default limit for request bodies.
    pub(crate) fn max_body(mut self, bytes: usize) -> Self {
        self.endpoint.max_body = bytes;
        self
    }

    /// Keeps the route's path available after loss of quorum. The path must have no parameters.
    pub(crate) fn works_without_leader(mut self) -> Self {
        self.endpoint.works_without_leader = true;
        self
    }
}

impl Route {
    /// Adds the route to `router`, with middleware that limits the body size and checks the permission.
    pub(super) fn add_to<A: Authenticator>(self, router: Router, auth: &A) -> Router {
        let method = self
            .endpoint
            .method
            .try_into()
            .expect("routes have standard methods");
        let (path, limit) = (self.endpoint.path, self.endpoint.max_body);
        let handler = routing::on(method, move |request| {
            (self.handler)(request, ()).map(move |response| explain_limit(response, path, limit))
        });
        let limited = handler.layer(DefaultBodyLimit::max(limit));
        let guarded = match self.endpoint.allow {
            Allow::Public => limited,
            allow => limited.route_layer(from_fn_with_state((auth.clone(), allow), guard::<A>)),
        };
        router.route(path, guarded)
    }

    /// Replaces the handler with one that only returns `status`.
    #[cfg(test)]
    pub(crate) fn stubbed(mut self, status: StatusCode) -> Self {
        self.handler = Arc::new(move |_, ()| Box::pin(async move { status.into_response() }));
        self
    }
}

/// Replaces axum's refusal of an oversized body with an error that states the `limit`. A handler's own refusal is
/// either JSON or has a message id, and is left alone.
fn explain_limit(response: Response, path: &str, limit: usize) -> Response {
    let (status, headers) = (response.status(), response.headers());
    if status != StatusCode::PAYLOAD_TOO_LARGE
        || headers.contains_key(message::HEADER)
        || headers
            .get(header::CONTENT_TYPE)
            .is_some_and(|kind| kind == "application/json")
    {
        return response;
    }
    let limit = if limit.is_multiple_of(1 << 20) {
        format!("{} MiB", limit >> 20)
    } else {
        format!("{} KiB", limit >> 10)
    };
    let reason = message!(
        "http.body-too-large",
        "the request is larger than the limit of {limit}; send less data",
        limit
    );
    let error = ApiError::with_status(status, reason);
    if path.starts_with("/api/v1/") {
        V1Error::from(error).into_response()
    } else {
        error.into_response()
    }
}

/// Gives a feature's state to its routes, so that the routes of all features have the same type.
pub(crate) fn bind<S: Clone + Send + Sync + 'static>(
    state: &S,
    routes: impl IntoIterator<Item = Vec<Route<S>>>,
) -> Vec<Route> {
    let bind = |Route { endpoint, handler }: Route<S>| {
        let state = state.clone();
        Route {
            endpoint,
            handler: Arc::new(move |request, ()| handler(request, state.clone())),
        }
    };
    routes.into_iter().flatten().map(bind).collect()
}

/// Lets handlers extract these fields of a feature's state with `State<Handle>`.
macro_rules! provides {
    ($state:ty { $($field:ident: $handle:ty),+ $(,)? }) => {
        $(impl axum::extract::FromRef<$state> for $handle {
            fn from_ref(state: &$state) -> Self {
                state.$field.clone()
            }
        })+
    };
}

pub(crate) use provides;
