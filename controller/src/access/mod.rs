//! Authentication, users, sessions, tokens and namespaces.
//!
//! The permission that a route needs is declared on the route. Roles and namespace restrictions are defined in `cluster::access`.

pub(crate) mod auth;
mod card_password;
mod code_rate_limiter;
mod codes;
pub(crate) mod first_visit;
mod namespaces;
mod permits;
mod sessions;
mod tokens;
mod users;

use crate::{
    http::{NodeRoute, Route, bind, provides},
    leader::Bramble,
};
use auth::Auth;

pub use card_password::CARD_PASSWORD_PATH;
pub(crate) use code_rate_limiter::CodeRateLimiter;
pub use code_rate_limiter::Visitor;
pub(crate) use codes::{code_from, is_same_code, random_code};
pub(crate) use permits::{Permit, Permits};

/// The handles for authentication and user management.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    bramble: Bramble,
    pub(crate) auth: Auth,
    /// Slows down guessing of first-visit codes and lesson codes.
    pub(crate) limiter: CodeRateLimiter,
}

provides!(Access {
    bramble: Bramble,
    auth: Auth,
    limiter: CodeRateLimiter,
});

impl Access {
    pub(crate) fn new(bramble: &Bramble) -> Self {
        Self {
            bramble: bramble.clone(),
            auth: Auth::new(bramble),
            limiter: CodeRateLimiter::default(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(
            self,
            [
                first_visit::routes(),
                sessions::routes(),
                tokens::routes(),
                users::routes(),
                namespaces::openfaas::routes(),
                namespaces::routes(),
            ],
        )
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        let handles = (self.bramble.clone(), self.auth.clone());
        vec![NodeRoute::exact(
            CARD_PASSWORD_PATH,
            &handles,
            card_password::receive,
        )]
    }
}
