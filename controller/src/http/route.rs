//! One route of the management API: its method, its path, who may use it, and its handler.

use std::fmt;

use axum::{
    Router,
    extract::DefaultBodyLimit,
    handler::Handler,
    middleware::from_fn_with_state,
    routing::{self, MethodRouter},
};
use cluster::access::permissions::Permission;
use http::Method;

use super::{
    guard::{RouteGuard, guard},
    openapi::{Describe, Described},
};
use crate::Controller;

/// Longest body of a management request, in bytes, where its route has no limit of its own. A deployment with all its environment stays
/// far below; the longest source code takes three quarters of it, if a client escapes all letters that are not English.
const MAX_BODY_BYTES: usize = 1 << 20;

/// Who may use a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Everybody, also without signing in.
    Public,
    /// Every user.
    SignedIn,
    /// Users whose role has the permission.
    Needs(Permission),
    /// The same; the answer to all other users is an empty list.
    OrEmpty(Permission),
    /// The same, and whoever signs the request: its handler checks the signature.
    OrSigned(Permission),
}

impl Access {
    /// The permission that users need.
    pub(crate) fn permission(self) -> Option<Permission> {
        match self {
            Self::Public | Self::SignedIn => None,
            Self::Needs(permission) | Self::OrEmpty(permission) | Self::OrSigned(permission) => {
                Some(permission)
            }
        }
    }
}

impl From<Permission> for Access {
    fn from(permission: Permission) -> Self {
        Self::Needs(permission)
    }
}

/// One method of one path.
pub(crate) struct Route {
    /// The method; a route for GET answers HEAD as well.
    pub(crate) method: Method,
    /// The path, with parameters in braces.
    pub(crate) path: &'static str,
    /// Who may use it.
    pub(crate) access: Access,
    /// Longest body, in bytes.
    max_body: usize,
    /// Describes it by the types of its handler.
    pub(super) describe: Describe,
    /// On the heap: a hundred of them would fill the stack of a node's thread.
    handler: Box<MethodRouter<Controller>>,
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ({:?})", self.method, self.path, self.access)
    }
}

/// Defines the constructor of routes with one method.
macro_rules! constructor {
    ($name:ident, $method:ident) => {
        #[doc = concat!("A route for ", stringify!($method), ".")]
        pub(super) fn $name<H: Handler<T, Controller> + Described<T>, T: 'static>(
            path: &'static str,
            access: impl Into<Access>,
            handler: H,
        ) -> Route {
            Route {
                method: Method::$method,
                path,
                access: access.into(),
                max_body: MAX_BODY_BYTES,
                describe: H::describe,
                handler: Box::new(routing::$name(handler)),
            }
        }
    };
}

constructor!(get, GET);
constructor!(post, POST);
constructor!(put, PUT);
constructor!(delete, DELETE);

impl Route {
    /// Method and path.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// Takes longer or shorter bodies than most.
    pub(super) fn max_body(mut self, bytes: usize) -> Self {
        self.max_body = bytes;
        self
    }
}

/// The router of all `routes`, each behind its guard.
pub(super) fn router(routes: Vec<Route>, controller: &Controller) -> Router<Controller> {
    routes.into_iter().fold(Router::new(), |router, route| {
        let limited = route.handler.layer(DefaultBodyLimit::max(route.max_body));
        let guarded = match route.access {
            Access::Public => limited,
            access => {
                let gate = RouteGuard {
                    auth: controller.auth.clone(),
                    state: controller.raft.watch(),
                    access,
                };
                limited.route_layer(from_fn_with_state(gate, guard))
            }
        };
        router.route(route.path, guarded)
    })
}

#[cfg(test)]
mod tests;
