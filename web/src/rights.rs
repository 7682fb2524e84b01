//! What the person who is signed in may do on a page. The page says it to its style sheet and its modules, so that nothing is offered
//! that would be refused.

use api::ids::DEFAULT_NAMESPACE;
use cluster::{
    State,
    access::permissions::{Denied, Permission, allows},
    state::User,
};

/// Uploading, building and removing images: a change of functions that concerns the whole bramble.
const CHANGE_IMAGES: &str = "change_images";

/// The rights of a person on one page.
#[derive(Debug, Default)]
pub(crate) struct Rights {
    /// Their permissions, with blanks between.
    pub(crate) may: String,
    /// The namespace of the functions that they make.
    pub(crate) home: String,
    /// Whether they have a password. Pupils sign in without one.
    pub(crate) has_password: bool,
}

impl Rights {
    /// Those of the user `name`, where a page is about functions in `namespace`; without one, about those that they make.
    pub(crate) fn of(state: &State, name: &str, namespace: Option<&str>) -> Self {
        let Some(user) = state.users().get(name) else {
            return Self::default();
        };
        let home = home(user);
        let namespace = namespace.unwrap_or(home);
        let has = |permission: &Permission| match permission {
            // Whoever may look looks everywhere.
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
        }
    }
}

/// A paused lesson goes on soon.
fn is_offered(state: &State, user: &str, permission: Permission, namespace: Option<&str>) -> bool {
    matches!(
        allows(state, user, permission, namespace),
        Ok(()) | Err(Denied::Paused { .. })
    )
}

/// The usual namespace, unless they change things only in others.
fn home(user: &User) -> &str {
    match &user.namespaces {
        Some(own) if !own.contains(DEFAULT_NAMESPACE) => {
            own.first().map_or(DEFAULT_NAMESPACE, String::as_str)
        }
        _ => DEFAULT_NAMESPACE,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use api::Timestamp;
    use cluster::{
        Action, Command,
        access::{namespaces::Namespace, permissions::Role},
        state::command::Expect,
    };

    use super::*;

    /// A bramble with the namespace `garden`, and a user `zoe`.
    fn state(role: Role, namespaces: Option<&[&str]>) -> State {
        let mut state = State::default();
        let garden = Action::PutNamespace {
            name: "garden".to_owned(),
            namespace: Namespace::default(),
            expect: Expect::Absent,
        };
        let own = |all: &[&str]| -> BTreeSet<String> { all.iter().map(|name| (*name).to_owned()).collect() };
        let zoe = Action::SaveUser {
            name: "zoe".to_owned(),
            user: User {
                password_hash: "hash".to_owned(),
                role,
                namespaces: namespaces.map(own),
            },
            expect: Expect::Absent,
        };
        for action in [garden, zoe] {
            let applied = state.apply(Command::by_bramble(Timestamp::default(), action));
            applied.into_result().unwrap();
        }
        state
    }

    #[test]
    fn a_deployer_changes_functions_where_they_may() {
        let state = state(Role::Deployer, Some(&["garden"]));
        let own = Rights::of(&state, "zoe", None);
        assert_eq!(own.home, "garden");
        assert_eq!(own.may, "view_functions change_functions view_nodes view_info");
        let others = Rights::of(&state, "zoe", Some("openfaas-fn"));
        assert_eq!(others.may, "view_functions view_nodes view_info");
    }

    #[test]
    fn who_is_not_limited_changes_images_as_well() {
        let everywhere = Rights::of(&state(Role::Deployer, None), "zoe", None);
        assert_eq!(everywhere.home, DEFAULT_NAMESPACE);
        assert!(everywhere.may.ends_with(CHANGE_IMAGES), "{}", everywhere.may);
        let nobody = Rights::of(&state(Role::Viewer, None), "ann", None);
        assert_eq!(nobody.may, "");
    }
}
