//! The signed-in user's permissions on a page. The page passes them to its style sheet and scripts, which hide actions that would
//! be refused.

use api::ids::DEFAULT_NAMESPACE;
use cluster::{
    State,
    access::{
        permissions::{Denied, Permission, allows},
        users::User,
    },
};

/// The permission to upload, build and remove images. Only users who may change functions in all namespaces have it.
const CHANGE_IMAGES: &str = "change_images";

/// A user's permissions on one page.
#[derive(Debug, Default)]
pub(crate) struct Rights {
    /// The permissions, separated by spaces.
    pub(crate) may: String,
    /// The namespace for the user's new functions.
    pub(crate) home: String,
    /// Whether the user has a password. Pupils sign in without one.
    pub(crate) has_password: bool,
    /// When a pupil's namespace was created, in milliseconds. This distinguishes the pupil from earlier ones with the
    /// same name.
    pub(crate) joined: Option<u64>,
}

impl Rights {
    /// Returns the permissions of the user `name` in `namespace`. If `namespace` is `None`, uses the namespace for that
    /// user's new functions.
    pub(crate) fn of(state: &State, name: &str, namespace: Option<&str>) -> Self {
        let Some(user) = state.users().get(name) else {
            return Self::default();
        };
        let own = state.namespace(name);
        let own = own.filter(|namespace| namespace.pupil.is_some());
        let home = if own.is_some() { name } else { home(user) };
        let namespace = namespace.unwrap_or(home);
        let has = |permission: &Permission| match permission {
            // These three permissions depend only on the role, not on the namespace.
            Permission::ViewFunctions | Permission::ViewNodes | Permission::ViewInfo => {
                user.role.may(*permission)
            }
            _ => is_offered(state, name, *permission, Some(namespace)),
        };
        let permissions = Permission::ALL.iter().filter(|permission| has(permission));
        let mut may: Vec<_> = permissions.map(ToString::to_string).collect();
        if is_offered(state, name, Permission::ChangeFunctions, None) {
            may.push(CHANGE_IMAGES.to_owned());
        }
        Self {
            may: may.join(" "),
            home: home.to_owned(),
            has_password: !user.password_hash.is_empty(),
            joined: own.map(|namespace| namespace.created.millis()),
        }
    }

    /// Whether the user gets the pupils' pages. A pupil who has been given a password gets the full portal.
    pub(crate) fn is_pupil(&self) -> bool {
        self.joined.is_some() && !self.has_password
    }
}

/// Whether the page offers an action to this user. Actions stay visible while a lesson is paused, because pauses are
/// short.
fn is_offered(state: &State, user: &str, permission: Permission, namespace: Option<&str>) -> bool {
    matches!(
        allows(state, user, permission, namespace),
        Ok(()) | Err(Denied::Paused { .. })
    )
}

/// Returns the namespace for a user's new functions: the default namespace if they may use it, otherwise their first
/// allowed namespace.
fn home(user: &User) -> &str {
    match &user.namespaces {
        Some(allowed) if !allowed.contains(DEFAULT_NAMESPACE) => {
            allowed.first().map_or(DEFAULT_NAMESPACE, String::as_str)
        }
        _ => DEFAULT_NAMESPACE,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use api::Timestamp;
    use cluster::{
        AccessAction, Action, Command,
        access::{namespaces::Namespace, permissions::Role},
        state::command::Expect,
    };

    use super::*;

    /// Returns a state with the namespace `garden` and the user `zoe`.
    fn state(role: Role, namespaces: Option<&[&str]>) -> State {
        let mut state = State::default();
        let garden = Action::Access(AccessAction::PutNamespace {
            name: "garden".to_owned(),
            namespace: Namespace::default(),
            expect: Expect::Absent,
        });
        let to_set =
            |names: &[&str]| -> BTreeSet<String> { names.iter().map(|name| (*name).to_owned()).collect() };
        let zoe = Action::Access(AccessAction::SaveUser {
            name: "zoe".to_owned(),
            user: User {
                password_hash: "hash".to_owned(),
                role,
                namespaces: namespaces.map(to_set),
            },
            expect: Expect::Absent,
        });
        for action in [garden, zoe] {
            let applied = state.apply(Command::by_bramble(Timestamp::default(), action));
            applied.into_result().unwrap();
        }
        state
    }

    #[test]
    fn deployer_can_change_functions_only_in_own_namespaces() {
        let state = state(Role::Deployer, Some(&["garden"]));
        let own = Rights::of(&state, "zoe", None);
        assert_eq!(own.home, "garden");
        assert_eq!(own.may, "view_functions change_functions view_nodes view_info");
        let others = Rights::of(&state, "zoe", Some("openfaas-fn"));
        assert_eq!(others.may, "view_functions view_nodes view_info");
    }

    #[test]
    fn unrestricted_deployer_can_change_images() {
        let unrestricted = Rights::of(&state(Role::Deployer, None), "zoe", None);
        assert_eq!(unrestricted.home, DEFAULT_NAMESPACE);
        assert!(unrestricted.may.ends_with(CHANGE_IMAGES), "{}", unrestricted.may);
        let unknown_user = Rights::of(&state(Role::Viewer, None), "ann", None);
        assert_eq!(unknown_user.may, "");
    }
}
