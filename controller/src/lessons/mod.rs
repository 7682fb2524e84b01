//! Lessons: a class joins with a code, and each pupil gets a namespace (docs/teaching/lessons.md).
//!
//! - [`http`], [`pupils`]: the teacher's routes; [`join`], [`drafts`]: the pupils' routes
//! - [`devices`]: approving a new device; [`names`]: reading and comparing pupils' names
//! - [`codes`], [`seats`], [`copies`], [`export`]: pure logic for lesson codes, pupils' namespaces, copying a function and exporting work
//!
//! `cluster` enforces what pupils may change and use.

mod codes;
mod copies;
mod devices;
mod drafts;
mod export;
mod http;
mod join;
mod names;
mod pupils;
mod seats;

use crate::{
    access::{CodeRateLimiter, auth::Auth},
    http::{Route, bind, provides},
    leader::{Bramble, Vault},
    packages::Packages,
};
use devices::Waiting;
use seats::Joins;

/// The handles for running lessons.
#[derive(Clone, Debug)]
pub(crate) struct Lessons {
    bramble: Bramble,
    auth: Auth,
    limiter: CodeRateLimiter,
    joins: Joins,
    waiting: Waiting,
    vault: Vault,
    packages: Packages,
}

provides!(Lessons {
    bramble: Bramble,
    auth: Auth,
    waiting: Waiting,
    vault: Vault,
    packages: Packages,
});

impl Lessons {
    pub(crate) fn new(
        bramble: &Bramble,
        auth: &Auth,
        limiter: &CodeRateLimiter,
        vault: &Vault,
        packages: &Packages,
    ) -> Self {
        Self {
            bramble: bramble.clone(),
            auth: auth.clone(),
            limiter: limiter.clone(),
            joins: Joins::default(),
            waiting: Waiting::default(),
            vault: vault.clone(),
            packages: packages.clone(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(
            self,
            [
                http::routes(),
                join::routes(),
                pupils::routes(),
                devices::routes(),
                drafts::routes(),
            ],
        )
    }
}
