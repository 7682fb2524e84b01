//! Decides which version of a function a job's items run: that of the calling replica if a function starts its own job,
//! and otherwise the one that ordinary calls get.

use api::jobs::protocol::{Starter, Ticket, Worker};

use crate::{
    functions::{Function, fallback::Stage},
    state::State,
};

/// Returns the function's version in the replica that started the job, if it belongs to the same function.
fn callers_version(state: &State, ticket: &Ticket) -> Option<u64> {
    Some(state.replica(ticket.replica?)?.version)
}

/// Returns the replicas that may run a job's items. If none of its version serves, the caller runs them itself, because it
/// stays until its call ends.
pub(super) fn candidates(state: &State, ticket: &Ticket) -> Vec<Worker> {
    let version = callers_version(state, ticket);
    let all = || state.replicas_of(&ticket.function);
    let mut chosen = Vec::from_iter(all().filter(|(_, replica)| {
        state.is_serving(replica) && version.is_none_or(|version| version == replica.version)
    }));
    if chosen.is_empty() {
        chosen.extend(all().filter(|(id, _)| Some(*id) == ticket.replica));
    }
    let workers = chosen.into_iter().map(|(replica, placed)| Worker {
        node: placed.node,
        replica,
    });
    workers.collect()
}

/// Whether new replicas of the function could run the job's items.
pub(super) fn can_grow(state: &State, ticket: &Ticket) -> bool {
    let target = state.function(&ticket.function).map(Function::target_version);
    callers_version(state, ticket).is_none_or(|version| Some(version) == target)
}

/// Whether it is not known yet which code the job should run, because the latest has not been tried.
pub fn awaits_trial(state: &State, ticket: &Ticket) -> bool {
    let is_untried =
        |function: &Function| function.source.is_some() && function.stage() == Some(Stage::Starting);
    let is_own = matches!(&ticket.starter, Starter::Function(caller) if *caller == ticket.function);
    !is_own && state.function(&ticket.function).is_some_and(is_untried)
}

/// Returns the value of [`Ticket::source`].
pub fn source_for_items(state: &State, ticket: &Ticket) -> Option<u64> {
    let function = state.function(&ticket.function)?;
    let version = callers_version(state, ticket).unwrap_or(function.target_version());
    let is_rejected = version == function.version && function.active_fallback().is_some();
    let fallback = function.fallback_code().filter(|_| is_rejected);
    Some(fallback.or(function.source_of(version))?.version)
}
