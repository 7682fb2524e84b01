//! Lessons: a class joins with a code, and each pupil gets a namespace (docs/teaching/lessons.md).
//!
//! - [`http`]: the teacher's routes; [`join`], [`drafts`]: the pupils' routes
//! - [`codes`], [`seats`], [`copies`], [`export`]: pure logic for lesson codes, pupils' namespaces, copying a function and exporting work
//!
//! `cluster` enforces what pupils may change and use.

mod codes;
mod copies;
mod drafts;
mod export;
mod http;
mod join;
mod seats;

use crate::{
    access::{CodeRateLimiter, auth::Auth},
    http::{Route, bind, provides},
    leader::Bramble,
    packages::Packages,
};
use seats::Joins;

/// The handles for running lessons.
#[derive(Clone, Debug)]
pub(crate) struct Lessons {
    bramble: Bramble,
    auth: Auth,
    limiter: CodeRateLimiter,
    joins: Joins,
    packages: Packages,
}

provides!(Lessons {
    bramble: Bramble,
    auth: Auth,
    limiter: CodeRateLimiter,
    joins: Joins,
    packages: Packages,
});

impl Lessons {
    pub(crate) fn new(
        bramble: &Bramble,
        auth: &Auth,
        limiter: &CodeRateLimiter,
        packages: &Packages,
    ) -> Self {
        Self {
            bramble: bramble.clone(),
            auth: auth.clone(),
            limiter: limiter.clone(),
            joins: Joins::default(),
            packages: packages.clone(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(self, [http::routes(), join::routes(), drafts::routes()])
    }
}
