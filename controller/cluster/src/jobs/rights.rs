//! Decides who may run, see and cancel a job, and whose limits the job counts towards.

use api::{
    ToMessage,
    ids::DEFAULT_NAMESPACE,
    jobs::{
        JobFailure,
        protocol::{Starter, Ticket},
    },
    message,
};

use crate::{
    access::permissions::{Denied, Permission, allows, check_class},
    functions::Function,
    state::State,
};

/// Returns the namespace that `starter` is confined to, if any.
fn home<'a>(state: &'a State, starter: &'a Starter) -> Option<&'a str> {
    match starter {
        Starter::Function(name) => Some(name.namespace()).filter(|name| *name != DEFAULT_NAMESPACE),
        Starter::User(user) => {
            let own = state.users().get(user)?.namespaces.as_ref()?;
            Some(own.first().unwrap_or(user))
        }
    }
}

/// Returns the account whose limits a job counts towards. Jobs started by a pupil and by that pupil's functions use the
/// same account.
pub(super) fn account(state: &State, starter: &Starter) -> String {
    match (home(state, starter), starter) {
        (Some(namespace), _) => namespace.to_owned(),
        (None, Starter::Function(_)) => DEFAULT_NAMESPACE.to_owned(),
        (None, Starter::User(user)) => format!("@{user}"),
    }
}

/// Returns the maximum number of workers for the account of `starter`: the replicas that the quota of `function`
/// allows, plus the extra workers that the admin allows. A `starter` who is restricted to one namespace cannot use
/// another namespace's quota.
pub(super) fn max_for_account(state: &State, starter: &Starter, function: &Function) -> u32 {
    let own = match home(state, starter) {
        Some(namespace) if namespace != function.spec.name.namespace() => function.wanted,
        _ => state.max_replicas(&function.spec, function.wanted),
    };
    own.max(1).saturating_add(state.job_limits().borrowed_workers)
}

/// Returns the reason why a job cannot start or continue.
pub(super) fn blocking_failure(state: &State, ticket: &Ticket) -> Option<JobFailure> {
    let Some(function) = state.function(&ticket.function) else {
        let message = message!(
            "jobs.no-function",
            "function {name} was not found; check its name and namespace",
            name = ticket.function
        );
        return Some(JobFailure::new(404, message));
    };
    let denied = match &ticket.starter {
        Starter::User(user) if !state.users().contains_key(user) => {
            Some(Denied::Removed(user.clone()).message())
        }
        Starter::User(user) => check_class(state, user).err().map(|denied| denied.message()),
        Starter::Function(name) => state.full_suspension(name).map(|suspension| suspension.message()),
    };
    let blocked = || Some(JobFailure::new(503, state.start_blocker(function)?));
    denied
        .map(|message| JobFailure::new(403, message))
        .or_else(blocked)
}

/// Whether `user` may see and cancel a job.
pub(super) fn may_manage(state: &State, user: &str, ticket: &Ticket) -> bool {
    let is_own = match &ticket.starter {
        Starter::User(starter) => starter == user,
        Starter::Function(name) => {
            allows(state, user, Permission::ChangeFunctions, Some(name.namespace())).is_ok()
        }
    };
    is_own || allows(state, user, Permission::Teach, None).is_ok()
}
