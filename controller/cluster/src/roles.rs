//! Roles, and the permissions that each role has. Each feature module declares which permission its actions require.

use std::{collections::BTreeSet, fmt};

use api::FunctionSpec;
use serde::{Deserialize, Serialize};

/// A user's role in this bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// May do everything.
    Admin,
    /// Deploys, scales and removes functions.
    Deployer,
    /// Invokes functions.
    Invoker,
    /// Read-only access.
    Viewer,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Admin => "admin",
            Self::Deployer => "deployer",
            Self::Invoker => "invoker",
            Self::Viewer => "viewer",
        })
    }
}

/// A permission. Every route that is not public requires one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// See functions, their replicas and their events.
    ViewFunctions,
    /// Deploy, update, scale and remove functions.
    ChangeFunctions,
    /// See nodes and their condition.
    ViewNodes,
    /// Admit, cordon and remove nodes.
    ChangeNodes,
    /// See version and provider information.
    ViewInfo,
    /// Add and remove users, change passwords and roles.
    ChangeUsers,
    /// Create, change and remove namespaces, with their limits.
    ChangeNamespaces,
    /// Start, pause and end lessons.
    Teach,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ViewFunctions => "view_functions",
            Self::ChangeFunctions => "change_functions",
            Self::ViewNodes => "view_nodes",
            Self::ChangeNodes => "change_nodes",
            Self::ViewInfo => "view_info",
            Self::ChangeUsers => "change_users",
            Self::ChangeNamespaces => "change_namespaces",
            Self::Teach => "teach",
        })
    }
}

impl Permission {
    /// All permissions.
    pub const ALL: [Self; 8] = [
        Self::ViewFunctions,
        Self::ChangeFunctions,
        Self::ViewNodes,
        Self::ChangeNodes,
        Self::ViewInfo,
        Self::ChangeUsers,
        Self::ChangeNamespaces,
        Self::Teach,
    ];

    /// Returns the roles that have this permission.
    pub const fn roles(self) -> &'static [Role] {
        match self {
            Self::ViewInfo => &[Role::Admin, Role::Deployer, Role::Invoker, Role::Viewer],
            Self::ViewFunctions | Self::ViewNodes => &[Role::Admin, Role::Deployer, Role::Viewer],
            Self::ChangeFunctions => &[Role::Admin, Role::Deployer],
            Self::ChangeNodes | Self::ChangeUsers | Self::ChangeNamespaces | Self::Teach => &[Role::Admin],
        }
    }
}

impl Role {
    /// Whether this role has `permission`.
    pub fn may(self, permission: Permission) -> bool {
        permission.roles().contains(&self)
    }
}

/// The rights that a user needs for an action.
#[derive(Debug)]
pub(crate) struct Requirement<'a> {
    pub(crate) permission: Permission,
    /// The namespaces that the action changes, or `None` if it affects the whole bramble.
    pub(crate) namespaces: Option<BTreeSet<&'a str>>,
    /// The function that the action deploys. Pupils cannot deploy every kind of function.
    pub(crate) deploys: Option<&'a FunctionSpec>,
}

impl<'a> Requirement<'a> {
    /// Requires `permission` for the whole bramble.
    pub(crate) fn global(permission: Permission) -> Self {
        Self {
            permission,
            namespaces: None,
            deploys: None,
        }
    }

    /// Requires the right to change functions in each of `namespaces`.
    pub(crate) fn functions_in(namespaces: impl IntoIterator<Item = &'a str>) -> Self {
        Self {
            namespaces: Some(namespaces.into_iter().collect()),
            ..Self::global(Permission::ChangeFunctions)
        }
    }

    pub(crate) fn deploying(self, spec: &'a FunctionSpec) -> Self {
        Self {
            deploys: Some(spec),
            ..self
        }
    }
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_admin_may_do_everything() {
        assert!(
            Permission::ALL
                .into_iter()
                .all(|permission| Role::Admin.may(permission))
        );
    }

    #[test]
    fn only_an_admin_changes_nodes_and_users() {
        for role in [Role::Deployer, Role::Invoker, Role::Viewer] {
            assert!(!role.may(Permission::ChangeNodes) && !role.may(Permission::ChangeUsers));
        }
    }

    #[test]
    fn a_viewer_can_view_and_a_deployer_can_deploy() {
        assert!(
            Role::Viewer.may(Permission::ViewFunctions) && !Role::Viewer.may(Permission::ChangeFunctions)
        );
        assert!(Role::Deployer.may(Permission::ChangeFunctions));
    }

    #[test]
    fn an_invoker_sees_neither_functions_nor_nodes() {
        assert!(!Role::Invoker.may(Permission::ViewFunctions) && !Role::Invoker.may(Permission::ViewNodes));
    }
}
