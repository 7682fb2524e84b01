//! Recognises the work that pupils left behind when a lesson ended and its functions were kept.
//!
//! Ending a lesson removes each pupil's user and unlinks their namespace from the lesson, so nothing records that the
//! namespace was a pupil's. A merge deletes the source namespace, so a namespace is accepted only if it shows every
//! sign of having belonged to a pupil.

use api::v1;

use crate::{
    access::namespaces::Namespace,
    roles::Role,
    state::{State, activity::Kind, command::Actor},
};

/// Lists the left-over work, by namespace.
pub fn all(state: &State) -> Vec<v1::Leftover> {
    let found = state
        .namespaces
        .iter()
        .filter(|(name, _)| is_leftover(state, name));
    let view = found.map(|(name, namespace)| v1::Leftover {
        namespace: name.clone(),
        functions: state
            .functions_in(name)
            .map(|(name, _)| name.name().to_owned())
            .collect(),
        created: namespace.created.to_rfc3339(),
    });
    view.collect()
}

/// Whether the namespace `name` holds the work of a pupil whose lesson has ended.
pub fn is_leftover(state: &State, name: &str) -> bool {
    state.namespaces.get(name).is_some_and(|namespace| {
        has_pupil_settings(namespace)
            && name != api::ids::DEFAULT_NAMESPACE
            && !is_in_use(state, name)
            && was_written_by_its_pupil(state, name)
            && !was_created_by_an_admin(state, name, namespace)
    })
}

/// Whether `namespace` has the settings that a lesson creates: all four quota limits, and no labels or annotations.
pub(crate) fn has_pupil_settings(namespace: &Namespace) -> bool {
    let quota = &namespace.quota;
    namespace.pupil.is_none()
        && namespace.labels.is_empty()
        && namespace.annotations.is_empty()
        && quota.functions.is_some()
        && quota.replicas.is_some()
        && quota.memory.is_some()
        && quota.cpu.is_some()
}

/// Whether any user has the same name as the namespace, or has been given rights in the namespace.
fn is_in_use(state: &State, name: &str) -> bool {
    let mut granted = state.users.values().filter_map(|user| user.namespaces.as_ref());
    state.users.contains_key(name) || granted.any(|namespaces| namespaces.contains(name))
}

/// Whether the code in the namespace was written by its pupil, whose user name equals the namespace's name. Each
/// version of source code records its author, so this works even after the events have left the activity list. Any
/// other author must be a teacher or a deleted user.
fn was_written_by_its_pupil(state: &State, name: &str) -> bool {
    let versions = state
        .functions_in(name)
        .flat_map(|(_, function)| function.sources());
    let versions: Vec<_> = versions.collect();
    // For functions that run an image, only the events record the author.
    let events = state.activity().filter(|event| {
        let function = event.function.as_ref();
        function.is_some_and(|function| function.namespace() == name && state.function(function).is_some())
    });
    let actors = versions
        .iter()
        .map(|version| &version.by)
        .chain(events.map(|event| &event.actor));
    let authors = actors.filter_map(|actor| match actor {
        Actor::User(user) => Some(user.as_str()),
        Actor::Bramble => None,
    });
    let authors: Vec<&str> = authors.collect();
    let is_outsider = |author: &&str| {
        state
            .users
            .get(*author)
            .is_some_and(|user| user.role != Role::Admin)
    };
    authors.contains(&name) && !authors.iter().any(is_outsider)
}

fn was_created_by_an_admin(state: &State, name: &str, namespace: &Namespace) -> bool {
    state.activity().any(|event| {
        event.kind == Kind::NamespaceCreated && event.time == namespace.created && event.names.contains(name)
    })
}
