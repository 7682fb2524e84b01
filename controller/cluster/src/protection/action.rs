//! The actions that keep access rules through a function's removal or a password change.

use std::fmt;

use api::{FunctionName, Revision};
use serde::{Deserialize, Serialize};

use crate::{
    access::users::User,
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal, versions::Release},
};

/// A change that affects the retained access rules.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProtectionAction {
    /// Remove a function, and retain its rules for a new function with the same name.
    RemoveProtectedFunction {
        /// The function.
        name: FunctionName,
    },
    /// Forget the rules of removed functions.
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
            Self::RemoveProtectedFunction { name } => change.remove_protected_function(name),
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
            Self::RemoveProtectedFunction { name } => Requirement::functions_in([name.namespace()]),
            Self::ForgetRules { .. } => Requirement::global(Permission::ChangeNodes),
            Self::ChangePassword { .. } => Requirement::global(Permission::ChangeUsers),
        }
    }

    fn release(&self) -> Release {
        Release::V0_9
    }
}

impl fmt::Display for ProtectionAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RemoveProtectedFunction { name } => {
                write!(f, "remove function {name}, and retain its rules")
            }
            Self::ForgetRules { .. } => f.write_str("forget the rules of removed functions"),
            Self::ChangePassword { name, .. } => write!(f, "change the password of {name}"),
        }
    }
}
