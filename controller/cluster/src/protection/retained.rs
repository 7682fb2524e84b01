//! Retains rules after their function or token is gone.
//!
//! The next function with a removed function's name inherits its rules, as `faas-cli deploy --replace` needs. A password
//! change revokes tokens before their user can create new ones.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use api::{
    FunctionName, FunctionSpec, Revision, message,
    protection::{ANNOTATIONS, Identity, RULES},
};
use serde::{Deserialize, Serialize};

use super::ProtectionAction;
use crate::{
    AccessAction, Action, FunctionAction,
    access::{
        shares::{Resource, settings_bytes, share},
        users::User,
    },
    state::{
        State,
        activity::{About, Kind},
        apply::Change,
        command::Expect,
        outcome::Refusal,
    },
};

/// The room for the rules of all removed functions. Most count as 1 KiB.
const MAX_BYTES: u64 = 4 << 20;

/// A namespace's removed functions may use its share for settings, divided by this number.
const SHARE_DIVISOR: u64 = 16;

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
    /// A spec with only the rules.
    pub(super) spec: Arc<FunctionSpec>,
    /// Whether `apply` passes on all limits. After [`ProtectionAction::RemoveProtectedFunction`], it passes on only pinned rules.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_complete: bool,
}

impl Retained {
    pub(crate) fn is_empty(&self) -> bool {
        self.functions.is_empty() && self.tokens.is_empty()
    }

    /// Whether any removed function passes on all its limits.
    pub(crate) fn has_complete_rules(&self) -> bool {
        self.functions.values().any(|rules| rules.is_complete)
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
    /// Adds the rules of a removed function with the same name to the new function `spec`.
    pub(crate) fn pass_on_rules(&self, spec: &mut Arc<FunctionSpec>) {
        let Some(rules) = self.retained.functions.get(&spec.name) else {
            return;
        };
        if rules.is_complete || !spec.lifted.is_empty() {
            self.keep_rules(Arc::make_mut(spec));
        } else {
            Arc::make_mut(spec).keep_pinned(&rules.spec);
        }
    }

    /// Replaces an action that would discard rules with one that retains them. Rules are not discarded for the sake
    /// of controllers that are not current, so a removal may have to wait for their update.
    pub fn retaining_rules(&self, mut action: Action, controllers_are_current: impl Fn() -> bool) -> Action {
        match &mut action {
            Action::Function(FunctionAction::RemoveFunction { name }) => {
                let function = self.function(name).filter(|function| function.spec.has_rules());
                if let Some(function) = function {
                    let (name, forget) = (name.clone(), self.displaced_rules(&function.spec));
                    if function.spec.egress().is_some() || controllers_are_current() {
                        return ProtectionAction::RemoveRestrictedFunction { name, forget }.into();
                    }
                    if forget.is_empty() {
                        return ProtectionAction::RemoveProtectedFunction { name }.into();
                    }
                }
            }
            Action::Function(
                FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
            ) => {
                // `lifted` makes the action new, and is needed only to keep `apply` from passing rules on.
                let removed = self.retained.functions.get(&spec.name);
                let inherits = self.function(&spec.name).is_none()
                    && removed.is_some_and(|rules| rules.is_complete || !rules.spec.pinned.is_empty());
                if !inherits && !spec.lifted.is_empty() {
                    Arc::make_mut(spec).lifted.clear();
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
                if is_new && !self.granted_tokens(name).is_empty() {
                    let (name, user) = (name.clone(), user.clone());
                    return ProtectionAction::ChangePassword { name, user }.into();
                }
            }
            _ => {}
        }
        action
    }

    /// Returns the removed functions whose rules must make room for those of `spec`. A namespace loses its oldest ones
    /// if it exceeds its share, or if it uses the most when all room is taken.
    fn displaced_rules(&self, spec: &FunctionSpec) -> Vec<FunctionName> {
        let mut by_age = Vec::from_iter(&self.retained.functions);
        by_age.sort_by_key(|(_, rules)| rules.removed);
        let mut usage = BTreeMap::<&str, Usage<'_>>::new();
        for (name, rules) in by_age.into_iter().filter(|(name, _)| **name != spec.name) {
            let usage = usage.entry(name.namespace()).or_default();
            usage.bytes += settings_bytes(&rules.spec);
            usage.oldest_first.push_back(&rules.spec);
        }
        let namespace = spec.name.namespace();
        let room = (share(self, namespace, Resource::Settings) / SHARE_DIVISOR)
            .saturating_sub(settings_bytes(&spec.only_rules(&RULES)));
        let mut displaced = Vec::new();
        while let Some(own) = usage.get_mut(namespace).filter(|own| own.bytes > room) {
            displaced.extend(own.remove_oldest());
        }
        // The new rules do not count here, so that large ones cannot displace those of other namespaces.
        while usage.values().map(|usage| usage.bytes).sum::<u64>() >= MAX_BYTES {
            let largest = usage.values_mut().max_by_key(|usage| usage.bytes);
            displaced.extend(largest.and_then(Usage::remove_oldest));
        }
        displaced
    }

    /// Returns the caller names of the user's tokens that have a grant.
    fn granted_tokens(&self, user: &str) -> BTreeSet<String> {
        let prefix = token_caller(user, "");
        let mut callers = self.grantees();
        callers.retain(|caller| caller.starts_with(&prefix));
        callers
    }
}

/// The retained rules of one namespace.
#[derive(Default)]
struct Usage<'a> {
    bytes: u64,
    oldest_first: VecDeque<&'a FunctionSpec>,
}

impl Usage<'_> {
    fn remove_oldest(&mut self) -> Option<FunctionName> {
        let oldest = self.oldest_first.pop_front()?;
        self.bytes -= settings_bytes(oldest);
        Some(oldest.name.clone())
    }
}

impl Change<'_> {
    pub(super) fn remove_restricted_function(
        &mut self,
        name: FunctionName,
        forget: &[FunctionName],
    ) -> Result<(), Refusal> {
        self.remove_retaining_rules(name, true)?;
        for name in forget {
            if self.state.retained.functions.remove(name).is_some() {
                let text = message!(
                    "functions.rules-forgotten",
                    "The rules of the removed function {name} were forgotten to make room for newer ones.",
                    name
                );
                self.record(Kind::Function, About::function(name.clone()), text);
            }
        }
        Ok(())
    }

    pub(super) fn remove_retaining_rules(
        &mut self,
        name: FunctionName,
        is_complete: bool,
    ) -> Result<(), Refusal> {
        let keys: &[&str] = if is_complete { &RULES } else { &ANNOTATIONS };
        let rules = self.state.function(&name).map(|function| RemovedRules {
            removed: Revision(self.revision),
            spec: Arc::new(function.spec.only_rules(keys)),
            is_complete,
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

#[cfg(test)]
mod tests;
