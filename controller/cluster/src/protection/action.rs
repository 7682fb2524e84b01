//! The actions that keep access rules through a function's removal or a password change, and withdraw unclaimed grants.

use std::{collections::BTreeSet, fmt};

use api::{FunctionName, Revision};
use serde::{Deserialize, Serialize};

use crate::{
    access::users::User,
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change that affects the retained access rules.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProtectionAction {
    /// Remove a function, and retain all its rules for the next function with the same name.
    RemoveRestrictedFunction {
        /// The function.
        name: FunctionName,
        /// The removed functions whose rules are forgotten to make room.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        forget: Vec<FunctionName>,
    },
    /// Record that a function has kept rules that its deployment left out.
    NoteKeptRules {
        /// The function.
        name: FunctionName,
        /// The rules' keys.
        kept: BTreeSet<String>,
    },
    /// Withdraw the grants to users and namespaces that do not exist.
    RevokeUnclaimedGrants {},
    /// Remove a function, and retain who could call it. The previous release can read this.
    RemoveProtectedFunction {
        /// The function.
        name: FunctionName,
    },
    /// Forget the rules of removed functions. Only the previous release proposes this.
    ForgetRules {
        /// The revision of the last removal to forget.
        up_to: Revision,
    },
    /// Save a user with a new password. This revokes their tokens, but retains the grants to the tokens' names.
    ChangePassword {
        /// The name they sign in with.
        name: String,
        /// The user's new details.
        user: User,
    },
}

impl FeatureAction for ProtectionAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::RemoveRestrictedFunction { name, forget } => {
                change.remove_restricted_function(name, &forget)
            }
            Self::NoteKeptRules { name, kept } => {
                change.note_kept_rules(&name, &kept);
                Ok(())
            }
            Self::RevokeUnclaimedGrants {} => {
                let unclaimed = change.state.unclaimed_grants();
                change.revoke_grants(&unclaimed);
                Ok(())
            }
            Self::RemoveProtectedFunction { name } => change.remove_retaining_rules(name, false),
            Self::ForgetRules { up_to } => {
                change
                    .state
                    .retained
                    .functions
                    .retain(|_, rules| rules.removed > up_to);
                Ok(())
            }
            Self::ChangePassword { name, user } => change.change_password(name, user),
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        match self {
            Self::RemoveRestrictedFunction { name, .. }
            | Self::NoteKeptRules { name, .. }
            | Self::RemoveProtectedFunction { name } => Requirement::functions_in([name.namespace()]),
            Self::RevokeUnclaimedGrants {} | Self::ForgetRules { .. } => {
                Requirement::global(Permission::ChangeNodes)
            }
            Self::ChangePassword { .. } => Requirement::global(Permission::ChangeUsers),
        }
    }
}

impl fmt::Display for ProtectionAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoteKeptRules { name, .. } => write!(f, "record that {name} has kept its rules"),
            Self::RevokeUnclaimedGrants {} => f.write_str("withdraw the grants to unknown callers"),
            Self::RemoveRestrictedFunction { name, .. } | Self::RemoveProtectedFunction { name } => {
                write!(f, "remove function {name}, and retain its rules")
            }
            Self::ForgetRules { .. } => f.write_str("forget the rules of removed functions"),
            Self::ChangePassword { name, .. } => write!(f, "change the password of {name}"),
        }
    }
}
