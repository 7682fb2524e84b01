//! Removes outdated access from the items that are restored into a bramble in use.
//!
//! A password may have leaked since the backup was made, a device may have changed hands, and a right for a name that
//! no longer exists would go to whoever takes that name. The items are rewritten before they reach the log.

use std::{collections::BTreeSet, sync::Arc};

use api::{Message, ids::DEFAULT_NAMESPACE, message, protection::Identity};

use super::Item;
use crate::state::State;

/// A hash that matches no password. An empty one would let the user sign in with a class's code.
const NO_PASSWORD: &str = "!";

/// Rewrites those of `items` that `state` lacks, and returns a warning for each change that the owner must know about.
/// `taken` lists the backup's namespaces whose names now belong to pupils.
pub(super) fn drop_outdated_access(
    state: &State,
    items: &mut [Item],
    taken: &BTreeSet<String>,
) -> Vec<Message> {
    let added = items.iter().filter_map(Item::namespace);
    let namespaces = added
        .map(|(name, _)| name.clone())
        .chain(state.namespaces().into_keys());
    let namespaces: BTreeSet<_> = namespaces.filter(|name| !taken.contains(name)).collect();
    let added = items.iter().filter_map(|item| match item {
        Item::User { name, .. } => Some(Identity::user(name)),
        item => item.function().map(|saved| Identity::function(&saved.spec.name)),
    });
    let callers: BTreeSet<_> = added
        .chain(state.users.keys().map(|name| Identity::user(name)))
        .chain(state.functions.keys().map(Identity::function))
        .map(|caller| caller.name)
        .collect();
    // An erased pupil's name must not return with a package that their function was the first to use.
    let disown = |namespace: &mut String| {
        if !namespaces.contains(namespace) {
            DEFAULT_NAMESPACE.clone_into(namespace);
        }
    };

    let mut warnings = Vec::new();
    for item in items
        .iter_mut()
        .filter(|item| !super::already_exists(state, item))
    {
        match item {
            Item::User { name, user } => {
                if let Some(own) = &mut user.namespaces {
                    own.retain(|namespace| namespaces.contains(namespace));
                }
                if !user.is_pupil() {
                    NO_PASSWORD.clone_into(&mut user.password_hash);
                    warnings.push(message!(
                        "backup.user-needs-password",
                        "User {name} cannot sign in until you set a new password, in Settings or with `bramble user change {name} --password`.",
                        name = name.as_str()
                    ));
                }
            }
            Item::Namespace { namespace, .. } => {
                if let Some(pupil) = &mut Arc::make_mut(namespace).pupil {
                    pupil.forget_sign_in();
                }
            }
            Item::Function(saved) => {
                let own = saved.spec.name.namespace();
                let grants = saved.spec.grants();
                let gone: BTreeSet<_> = grants.filter(|caller| is_gone(caller, own, &callers)).collect();
                if !gone.is_empty() {
                    Arc::make_mut(&mut saved.spec).revoke(&gone);
                    warnings.push(message!(
                        "backup.grants-dropped",
                        "Function {name} no longer allows these callers, because they do not exist: {callers}.",
                        name = saved.spec.name,
                        callers = Vec::from_iter(gone).join(", ")
                    ));
                }
            }
            Item::Lock { lock, .. } => disown(&mut Arc::make_mut(lock).namespace),
            Item::Wheel { wheel, .. } => Arc::make_mut(wheel).downloaded_for.iter_mut().for_each(disown),
            _ => {}
        }
    }
    warnings
}

/// Whether a stranger could take the name of `caller`, who may call a function in `namespace`. Only its user can create
/// a token, and only the namespace's owners can create a function in it.
fn is_gone(caller: &str, namespace: &str, callers: &BTreeSet<String>) -> bool {
    if let Some((user, _)) = caller
        .strip_prefix("token:")
        .and_then(|token| token.split_once('/'))
    {
        return !callers.contains(&format!("user:{user}"));
    }
    let function = caller
        .strip_prefix("function:")
        .and_then(|name| name.rsplit_once('.'));
    function.is_none_or(|(_, owner)| owner != namespace) && !callers.contains(caller)
}
