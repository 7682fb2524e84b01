//! Decides who may see inside a namespace or a function: its code, settings, errors, logs, events and data.
//!
//! Everything is open to the roles that can view functions, with two exceptions: pupils' work in a private class, and
//! tasks, which hold a model answer. Only users who may change those can see inside them. Their names stay visible
//! within a class, so that pupils can call each other's functions.
//!
//! These rules add to the role that a route requires, and do not check it again.

use api::{
    FunctionName,
    tasks::{self, CHECKS_FILE},
};

use crate::{functions::Function, roles::Permission, state::State};

/// Whether `namespace` belongs to a pupil in a private class.
pub fn is_private_namespace(state: &State, namespace: &str) -> bool {
    state.lesson_of(namespace).is_some_and(|lesson| lesson.is_private)
}

/// Whether only users who may change the function `name` can see inside it.
pub fn is_private_function(state: &State, name: &FunctionName) -> bool {
    is_private_namespace(state, name.namespace()) || state.function(name).is_some_and(holds_answer)
}

/// Whether `function` is a task, or still stores the model answer or checks of one in any version.
fn holds_answer(function: &Function) -> bool {
    // Only pupils' functions are compressed, and their copies of a task never have these files.
    let earlier = function.earlier_sources.uncompressed().iter();
    let mut sources = earlier.chain(&function.source).map(|version| &*version.source);
    tasks::is_task(&function.spec)
        || sources.any(|source| source.files.contains_key(CHECKS_FILE) || tasks::answer(source).is_some())
}

/// Whether `user` may change functions in `namespace`, or could if their class were not paused.
pub fn looks_after(state: &State, user: &str, namespace: &str) -> bool {
    state.users().get(user).is_some_and(|who| {
        who.role.may(Permission::ChangeFunctions)
            && who.namespaces.as_ref().is_none_or(|own| own.contains(namespace))
    })
}

/// Whether `user` may see inside `namespace`.
pub fn may_view_namespace(state: &State, user: &str, namespace: &str) -> bool {
    looks_after(state, user, namespace) || !is_private_namespace(state, namespace)
}

/// Whether `user` may see inside the function `name`, which need not exist any more.
pub fn may_view_function(state: &State, user: &str, name: &FunctionName) -> bool {
    looks_after(state, user, name.namespace()) || !is_private_function(state, name)
}

/// Whether lists show `user` the name of `namespace` and the names of its functions. In a private class, that name is
/// a child's, so it is shown only to classmates and to users who may see inside.
pub fn may_list_namespace(state: &State, user: &str, namespace: &str) -> bool {
    let class = |name: &str| state.pupil(name).map(|pupil| &pupil.lesson);
    may_view_namespace(state, user, namespace) || class(user) == class(namespace)
}
