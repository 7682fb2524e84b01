//! Retains access rules while their function or token is being replaced.
//!
//! `faas-cli deploy --replace` removes a function and creates it again, and a password change revokes tokens before
//! their user can create new ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use api::{FunctionName, FunctionSpec, Message, Revision, message, protection::Identity};
use serde::{Deserialize, Serialize};

use super::ProtectionAction;
use crate::{
    AccessAction, Action, FunctionAction,
    access::{
        shares::{Resource, settings_bytes, share},
        users::User,
    },
    state::{State, apply::Change, command::Expect, outcome::Refusal},
    time::Moment,
};

/// How long a function's rules outlive its removal.
const RETENTION: Duration = Duration::from_mins(10);

/// The rules whose function or token is expected to return.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Retained {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) functions: BTreeMap<FunctionName, RemovedRules>,
    /// The granted tokens that a password change revoked, by their caller names, with their users.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) tokens: BTreeMap<String, String>,
}

/// The rules of a removed function.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct RemovedRules {
    pub(super) removed: Revision,
    /// A spec with only the rules. Those that are not pinned serve to report a change in who can call.
    pub(super) spec: Arc<FunctionSpec>,
}

impl Retained {
    pub(crate) fn is_empty(&self) -> bool {
        self.functions.is_empty() && self.tokens.is_empty()
    }

    /// Adds the pinned rules of a removed function with the same name to `spec`.
    pub(crate) fn pass_on(&self, spec: &mut Arc<FunctionSpec>) {
        if let Some(rules) = self.functions.get(&spec.name) {
            Arc::make_mut(spec).keep_pinned(&rules.spec);
        }
    }

    pub(crate) fn forget_function(&mut self, name: &FunctionName) {
        self.functions.remove(name);
    }

    pub(crate) fn forget_namespace(&mut self, namespace: &str) {
        self.functions.retain(|name, _| name.namespace() != namespace);
    }

    pub(crate) fn forget_user(&mut self, name: &str) {
        self.tokens.retain(|_, user| user != name);
    }

    pub(crate) fn forget_token(&mut self, user: &str, name: &str) {
        self.tokens.remove(&token_caller(user, name));
    }
}

fn token_caller(user: &str, name: &str) -> String {
    Identity::user(user).with_token(name, BTreeSet::new()).name
}

impl State {
    /// Replaces an action that would discard access rules with one that retains them. `is_supported` reports whether
    /// all controllers can read such an action. Pinned rules are never discarded, so that their function's removal has
    /// to wait for the controllers' update.
    ///
    /// # Errors
    /// Fails if the namespace has no room for more pinned rules.
    pub fn retaining_rules(
        &self,
        action: Action,
        is_supported: impl Fn() -> bool,
    ) -> Result<Action, Message> {
        match &action {
            Action::Function(FunctionAction::RemoveFunction { name }) => {
                let Some(function) = self
                    .function(name)
                    .filter(|function| function.spec.is_protected())
                else {
                    return Ok(action);
                };
                let is_pinned = !function.spec.pinned.is_empty();
                if self.can_retain_more(name.namespace()) && (is_pinned || is_supported()) {
                    return Ok(ProtectionAction::RemoveProtectedFunction { name: name.clone() }.into());
                }
                if is_pinned {
                    return Err(message!(
                        "functions.too-many-removed",
                        "too many protected functions were removed from namespace {namespace} recently: try again in ten minutes",
                        namespace = name.namespace()
                    ));
                }
            }
            Action::Access(AccessAction::SaveUser {
                name,
                user,
                expect: Expect::Present,
            }) => {
                let is_new = self
                    .users
                    .get(name)
                    .is_some_and(|old| old.password_hash != user.password_hash);
                if is_new && !self.granted_tokens(name).is_empty() && is_supported() {
                    let (name, user) = (name.clone(), user.clone());
                    return Ok(ProtectionAction::ChangePassword { name, user }.into());
                }
            }
            _ => {}
        }
        Ok(action)
    }

    /// Retained rules may take as much room as the namespace's settings, so all of its functions can be removed at once.
    fn can_retain_more(&self, namespace: &str) -> bool {
        let all = self.retained.functions.iter();
        let own = all.filter(|(name, _)| name.namespace() == namespace);
        own.map(|(_, rules)| settings_bytes(&rules.spec)).sum::<u64>()
            <= share(self, namespace, Resource::Settings)
    }

    /// Returns the caller names of the user's tokens that have a grant.
    fn granted_tokens(&self, user: &str) -> BTreeSet<String> {
        let prefix = token_caller(user, "");
        let mut callers = self.grantees();
        callers.retain(|caller| caller.starts_with(&prefix));
        callers
    }
}

impl Change<'_> {
    pub(super) fn remove_protected_function(&mut self, name: FunctionName) -> Result<(), Refusal> {
        let rules = self.state.function(&name).map(|function| RemovedRules {
            removed: Revision(self.revision),
            spec: Arc::new(function.spec.only_rules()),
        });
        self.remove_function(&name)?;
        self.state
            .retained
            .functions
            .extend(rules.map(|rules| (name, rules)));
        Ok(())
    }

    pub(super) fn change_password(&mut self, name: String, user: User) -> Result<(), Refusal> {
        let tokens = self.state.granted_tokens(&name);
        self.save_user(name.clone(), user, Expect::Present)?;
        self.state.retained.forget_user(&name);
        self.state
            .retained
            .tokens
            .extend(tokens.into_iter().zip(std::iter::repeat(name)));
        Ok(())
    }
}

/// Decides when the rules of removed functions expire. It uses the leader's monotonic clock, so setting the time
/// expires nothing, and a new leader starts the wait again.
#[derive(Debug, Default)]
pub struct Expiry {
    first_seen: BTreeMap<Revision, Moment>,
}

impl Expiry {
    /// Returns the action that forgets the expired rules, if there are any.
    pub fn next(&mut self, state: &State, now: Moment) -> Option<ProtectionAction> {
        let removals = state.retained.functions.values().map(|rules| rules.removed);
        self.first_seen = removals
            .map(|removal| (removal, self.first_seen.get(&removal).copied().unwrap_or(now)))
            .collect();
        let (up_to, _) = self
            .first_seen
            .iter()
            .rfind(|(_, seen)| now.since(**seen) >= RETENTION)?;
        Some(ProtectionAction::ForgetRules { up_to: *up_to })
    }
}

#[cfg(test)]
mod tests;
