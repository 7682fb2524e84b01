//! Reports what a user should know after a deployment: who can call the function now, and any warnings.

use std::collections::BTreeSet;

use api::{
    FunctionName, Message, message,
    protection::{Identity, Policy},
};

use super::{blocked_note, health_check, sentences, unplaceable};
use crate::{
    leader::memory::LeaderMemory,
    placement::sleep::can_make_room,
    protection::{kept_notes, opened},
    state::State,
};

/// The maximum number of ignored settings to report.
const MAX_IGNORED: usize = 20;

/// Returns the notes on a deployment of `name` that changed the state from `before` to `state`. `kept` holds the
/// keys of the rules that it left out.
pub fn deployment_notes(
    before: &State,
    state: &State,
    memory: &LeaderMemory,
    name: &FunctionName,
    kept: &BTreeSet<String>,
) -> Vec<Message> {
    let Some(function) = state.function(name) else {
        return Vec::new();
    };
    let mut notes = access_change(before, state, name);
    if !kept.is_empty() && before.function(name).is_none() {
        notes.push(message!(
            "functions.name-has-rules",
            "{name} keeps the rules of the removed function with the same name.",
            name
        ));
    }
    notes.extend(kept_notes(&function.spec, kept));
    let refusals = unplaceable(state, memory, name, function);
    // Old or idle replicas may be about to leave.
    let may_get_room = refusals.iter().any(|(node, reason)| {
        let mut old = state
            .replicas_of(name)
            .filter(|(_, replica)| replica.version != function.version);
        reason.is_temporary()
            && (old.any(|(_, replica)| replica.node == *node) || can_make_room(state, *node, &function.spec))
    });
    let mut status = sentences(state, memory, name);
    status.retain(|sentence| match sentence.id().map(|id| &*id.id) {
        Some("status.blocked" | "status.memory-limit-raised" | "status.waiting-for-image") => true,
        Some("status.unplaceable") => !may_get_room,
        _ => false,
    });
    notes.extend(status);
    notes.extend(blocked_note(state, memory, name));
    notes.extend(function.files_warning());
    notes.extend(function.spec.ignored_settings().into_iter().take(MAX_IGNORED));
    notes.extend(health_check::advice(state, memory, function));
    notes
}

fn access_change(before: &State, state: &State, name: &FunctionName) -> Vec<Message> {
    let (old, new) = (before.last_policy(name), state.policy(name));
    let is_new = before.function(name).is_none();
    let Some(policy) = &new else {
        return Vec::from_iter(old.map(|_| opened(name)));
    };
    let mut notes = Vec::new();
    if is_new || old != new {
        notes.push(message!(
            "functions.who-can-call",
            "{name} is protected. Who can call it now: {callers}.",
            name,
            callers = callers(name, policy)
        ));
    }
    if let Some(old) = old.filter(|old| old != policy) {
        notes.push(message!(
            "functions.who-could-call",
            "Who could call it before: {callers}.",
            callers = callers(name, &old)
        ));
    }
    notes
}

fn callers(name: &FunctionName, policy: &Policy) -> Message {
    let itself = Identity::function(name).name;
    let granted = policy
        .grants
        .iter()
        .filter(|grant| **grant != itself)
        .cloned()
        .map(Message::from);
    let callers = if policy.allows_anonymous {
        message!("functions.callers-anyone", "anyone")
    } else {
        let owners = message!("functions.callers-owners", "admins, the namespace's deployers");
        Message::join(", ", [owners].into_iter().chain(granted))
    };
    let Some(networks) = &policy.networks else {
        return callers;
    };
    let networks: Vec<_> = networks.iter().map(ToString::to_string).collect();
    message!(
        "functions.callers-from",
        "{callers} (only from {networks})",
        callers,
        networks = networks.join(", ")
    )
}
