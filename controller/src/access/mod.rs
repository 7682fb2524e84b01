//! Authentication, users, sessions, tokens and namespaces.
//!
//! The permission that a route needs is declared on the route. Roles and namespace restrictions are defined in `cluster::access`.

pub(crate) mod auth;
mod card_password;
mod code_rate_limiter;
mod codes;
mod expiry;
pub(crate) mod first_visit;
mod namespaces;
mod permits;
mod sessions;
mod tokens;
mod users;

use tokio_util::sync::CancellationToken;

use crate::{
    http::{NodeRoute, Route, bind, provides},
    leader::{Bramble, run_while_leading},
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

    /// Closes expired sessions while this controller is the leader, until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        let task = run_while_leading(&self.bramble, stop, expiry::SessionExpiry(&self.bramble));
        stop.run_until_cancelled(task).await;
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
