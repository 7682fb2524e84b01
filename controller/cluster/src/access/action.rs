//! The actions that change users, sessions, tokens and namespaces.

use std::{collections::BTreeSet, fmt};

use api::{NodeId, SessionId};
use serde::{Deserialize, Serialize};

use crate::{
    access::{namespaces::Namespace, permissions::Role, tokens::Token, users::User},
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, command::Expect, outcome::Refusal},
};

/// A change to users, sessions, tokens and namespaces.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccessAction {
    /// Set the code that permits choosing the first admin password.
    PutFirstVisitCode {
        /// The code.
        code: String,
    },
    /// Create or replace a user, and revoke their sessions and tokens. Unlike `SaveUser`, this action is supported by
    /// every version.
    PutUser {
        /// The name they sign in with.
        name: String,
        /// Hash of the password, as a PHC string.
        password_hash: String,
        /// Their role.
        role: Role,
    },
    /// Store a new portal session.
    OpenSession {
        /// Id of the session.
        id: SessionId,
        /// The session's user.
        user: String,
        /// The client that opens the session, such as "Firefox on Android".
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<String>,
    },
    /// Remove sessions whose users have signed out or been inactive for too long.
    CloseSessions {
        /// The sessions.
        ids: BTreeSet<SessionId>,
    },
    /// Create or change a user. Changing the password revokes their sessions and tokens, but changing the role does
    /// not.
    SaveUser {
        /// The name they sign in with.
        name: String,
        /// The user's new details.
        user: User,
        /// Whether the user must exist.
        expect: Expect,
    },
    /// Reset an admin's forgotten password to the one on a node's SD card. Each reset password works only once.
    TakeCardPassword {
        /// The node.
        node: NodeId,
        /// The name the admin signs in with.
        name: String,
        /// Hash of the password, as a PHC string. The same password always gives the same hash.
        password_hash: String,
    },
    /// Remove a user, with their sessions and tokens.
    RemoveUser {
        /// The name.
        name: String,
    },
    /// Store a user's new token.
    PutToken {
        /// The hash of the token.
        id: SessionId,
        /// The token's details.
        token: Token,
    },
    /// Remove tokens.
    RemoveTokens {
        /// The hashes of the tokens to remove.
        ids: BTreeSet<SessionId>,
    },
    /// Create or change a namespace. Replicas whose egress changes restart immediately.
    PutNamespace {
        /// The name.
        name: String,
        /// The new settings. The creation time and owner are not changed.
        namespace: Namespace,
        /// Whether the namespace must exist.
        expect: Expect,
    },
    /// Change an existing namespace. Replicas whose egress changes are replaced one at a time.
    ChangeNamespace {
        /// The name.
        name: String,
        /// The new settings. The creation time and owner are not changed.
        namespace: Namespace,
    },
    /// Remove a namespace, with its functions, its secrets, and the pupil it belongs to.
    RemoveNamespace {
        /// The name.
        name: String,
    },
}

impl FeatureAction for AccessAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::PutFirstVisitCode { code } => {
                change.put_first_visit_code(code);
                Ok(())
            }
            Self::PutUser {
                name,
                password_hash,
                role,
            } => {
                change.put_user(name, password_hash, role);
                Ok(())
            }
            Self::OpenSession { id, user, client } => change.open_session(id, user, client),
            Self::CloseSessions { ids } => {
                change.close_sessions(&ids);
                Ok(())
            }
            Self::SaveUser { name, user, expect } => change.save_user(name, user, expect),
            Self::TakeCardPassword {
                node,
                name,
                password_hash,
            } => {
                change.apply_card_password(node, name, password_hash);
                Ok(())
            }
            Self::RemoveUser { name } => change.remove_user(&name),
            Self::PutToken { id, token } => change.put_token(id, token),
            Self::RemoveTokens { ids } => {
                change.state.tokens.retain(|id, _| !ids.contains(id));
                Ok(())
            }
            Self::PutNamespace {
                name,
                namespace,
                expect,
            } => change.put_namespace(name, namespace, expect),
            Self::ChangeNamespace { name, namespace } => change.change_namespace(name, namespace),
            Self::RemoveNamespace { name } => change.remove_namespace(&name),
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(match self {
            Self::PutFirstVisitCode { .. } => Permission::ChangeNodes,
            Self::PutUser { .. }
            | Self::SaveUser { .. }
            | Self::TakeCardPassword { .. }
            | Self::RemoveUser { .. }
            | Self::OpenSession { .. }
            | Self::CloseSessions { .. }
            | Self::PutToken { .. }
            | Self::RemoveTokens { .. } => Permission::ChangeUsers,
            Self::PutNamespace { .. } | Self::ChangeNamespace { .. } | Self::RemoveNamespace { .. } => {
                Permission::ChangeNamespaces
            }
        })
    }

    fn takes_space(&self) -> bool {
        matches!(
            self,
            Self::PutToken { .. }
                | Self::PutNamespace { .. }
                | Self::SaveUser {
                    expect: Expect::Absent,
                    ..
                }
        )
    }
}

impl AccessAction {
    /// Whether the action affects only the user's own account. All users may change their own password and manage
    /// their own sessions and tokens.
    pub(super) fn is_own(&self, state: &State, name: &str, account: &User) -> bool {
        match self {
            Self::SaveUser {
                name: other, user, ..
            } => other == name && (user.role, &user.namespaces) == (account.role, &account.namespaces),
            Self::OpenSession { user, .. } => user == name,
            Self::CloseSessions { ids } => {
                let mut sessions = ids.iter().filter_map(|id| state.sessions().get(id));
                sessions.all(|session| session.user == name)
            }
            Self::PutToken { token, .. } => token.user == name,
            Self::RemoveTokens { ids } => {
                let mut tokens = ids.iter().filter_map(|id| state.tokens().get(id));
                tokens.all(|token| token.user == name)
            }
            _ => false,
        }
    }
}

impl fmt::Display for AccessAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PutFirstVisitCode { .. } => f.write_str("store the first-visit code"),
            Self::PutUser { name, .. } => write!(f, "put user {name}"),
            Self::OpenSession { user, .. } => write!(f, "open a session for {user}"),
            Self::CloseSessions { ids } => write!(f, "close {} sessions", ids.len()),
            Self::SaveUser { name, .. } => write!(f, "save user {name}"),
            Self::TakeCardPassword { node, .. } => write!(f, "apply the password from the SD card of {node}"),
            Self::RemoveUser { name } => write!(f, "remove user {name}"),
            Self::PutToken { token, .. } => write!(f, "put token {} for {}", token.name, token.user),
            Self::RemoveTokens { ids } => write!(f, "remove {} tokens", ids.len()),
            Self::PutNamespace { name, .. } => write!(f, "put namespace {name}"),
            Self::ChangeNamespace { name, .. } => write!(f, "change namespace {name}"),
            Self::RemoveNamespace { name } => write!(f, "remove namespace {name}"),
        }
    }
}
