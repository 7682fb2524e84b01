//! Stops a running job when the access that it relied on has ended.

use api::{
    SessionId, Timestamp,
    jobs::{
        JobFailure,
        protocol::{Basis, Starter, Ticket},
    },
    protection::{Denial, Identity},
};

use super::Jobs;
use crate::state::State;

impl State {
    /// Returns a value that changes with the password of `user`, and reveals nothing about it.
    pub fn password_stamp(&self, user: &str) -> Option<SessionId> {
        Some(SessionId::from_token(&self.users().get(user)?.password_hash))
    }
}

impl Jobs {
    /// Returns the reason to stop the job `id`, if whoever started it could no longer do so.
    pub fn revocation(&self, state: &State, id: &str, now: Timestamp) -> Option<JobFailure> {
        let ticket = &self.entries.iter().find(|job| job.ticket.id == id)?.ticket;
        let denial = check(state, ticket, now).err()?;
        Some(JobFailure::new(denial.status(), denial.explain(&ticket.function)))
    }
}

fn check(state: &State, ticket: &Ticket, now: Timestamp) -> Result<(), Denial> {
    let policy = state.policy(&ticket.function);
    if let Some(policy) = &policy {
        policy.check_admitted(ticket.admitted.as_deref())?;
    }
    // The previous release does not record what a job relies on.
    let Some(basis) = &ticket.basis else { return Ok(()) };
    let identity = identify(state, &ticket.starter, basis, now)?;
    if let Some(policy) = &policy {
        policy.check(&ticket.function, Some(&identity), basis.address)?;
    }
    Ok(())
}

fn identify(state: &State, starter: &Starter, basis: &Basis, now: Timestamp) -> Result<Identity, Denial> {
    match (starter, basis.token) {
        (Starter::Function(name), _) => Ok(Identity::function(name)),
        (Starter::User(_), Some(id)) => {
            let token = state.known_token(id).ok_or(Denial::InvalidCredentials)?;
            token.identify(|| now).cloned()
        }
        (Starter::User(user), None) => {
            let identity = state
                .identity(user)
                .filter(|_| state.password_stamp(user) == basis.password);
            Ok(Identity {
                is_portal: basis.is_portal,
                ..identity.ok_or(Denial::InvalidCredentials)?
            })
        }
    }
}
