//! Derives the access rules of protected functions and the identities of their callers.

mod action;
mod apply;
mod grants;
mod retained;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionName, FunctionSpec, SessionId,
    protection::{Identity, KnownToken, Policy},
};

use crate::{
    access::{
        permissions::{Permission, check_class, may_use_tokens},
        tokens,
    },
    state::State,
};

pub use action::ProtectionAction;
pub(crate) use apply::kept_notes;
pub(crate) use apply::opened;
pub(crate) use retained::Retained;

impl State {
    /// Whether an admin requires credentials for every function in `namespace`.
    pub(crate) fn requires_auth(&self, namespace: &str) -> bool {
        self.namespaces
            .get(namespace)
            .is_some_and(|namespace| namespace.auth_required)
    }

    /// Whether the annotations or the namespace of `spec` restrict who may call it.
    pub(crate) fn is_protected(&self, spec: &FunctionSpec) -> bool {
        spec.is_protected() || self.requires_auth(spec.name.namespace())
    }

    /// Returns the access rules for `function`, or `None` if it is unprotected or does not exist.
    pub fn policy(&self, function: &FunctionName) -> Option<Policy> {
        self.function(function)?
            .spec
            .call_policy(self.requires_auth(function.namespace()))
    }

    /// Like [`Self::policy`], but also knows the rules of a function that was removed.
    pub(crate) fn last_policy(&self, function: &FunctionName) -> Option<Policy> {
        self.last_rules(function)?
            .call_policy(self.requires_auth(function.namespace()))
    }

    /// Returns the spec of `function`, or the rules that it had when it was removed.
    fn last_rules(&self, function: &FunctionName) -> Option<&FunctionSpec> {
        let current = self.function(function).map(|function| &*function.spec);
        current.or_else(|| self.retained.functions.get(function).map(|rules| &*rules.spec))
    }

    /// Adds the rules that a deployment of `spec` leaves out, and returns their keys.
    pub fn keep_rules(&self, spec: &mut FunctionSpec) -> BTreeSet<String> {
        let namespace = self.namespace(spec.name.namespace());
        let found = self.last_rules(&spec.name).zip(namespace);
        found.map_or_default(|(before, namespace)| spec.keep_rules(before, &namespace.egress))
    }

    /// Returns the spec for a copy of `original`. The copy has the original's access restrictions. If it replaces an
    /// earlier copy, it also keeps any restrictions that were added to that copy.
    pub fn spec_for_copy(&self, original: &FunctionSpec, name: FunctionName) -> FunctionSpec {
        let mut copy = FunctionSpec {
            name,
            ..original.clone()
        };
        if self.requires_auth(original.name.namespace()) {
            copy.require_auth();
        }
        copy.pinned.clear();
        if let Some(earlier) = self.function(&copy.name) {
            copy.keep_pinned(&earlier.spec);
        }
        copy
    }

    fn has_protection(&self) -> bool {
        self.namespaces.values().any(|namespace| namespace.auth_required)
            || self
                .functions
                .values()
                .any(|function| function.spec.is_protected())
    }

    /// Returns the identity with which the user `name` calls functions.
    pub fn identity(&self, name: &str) -> Option<Identity> {
        let user = self.users.get(name)?;
        let can_deploy = user.role.may(Permission::ChangeFunctions);
        let own = user
            .namespaces
            .clone()
            .filter(|_| can_deploy && check_class(self, name).is_ok());
        Some(Identity {
            owns_all: can_deploy && user.namespaces.is_none(),
            owns: own.unwrap_or_default(),
            ..Identity::user(name)
        })
    }

    /// Returns the token with this hash, if its user may use tokens.
    pub fn known_token(&self, id: SessionId) -> Option<KnownToken> {
        let token = self
            .tokens
            .get(&id)
            .filter(|token| may_use_tokens(self, &token.user))?;
        Some(KnownToken {
            identity: self
                .identity(&token.user)?
                .with_token(&token.name, token.functions.clone()),
            validity: tokens::validity(token),
        })
    }

    /// Returns the tokens that gateways need.
    pub(crate) fn gateway_tokens(&self) -> BTreeMap<SessionId, KnownToken> {
        if self.tokens.is_empty() || !self.has_protection() {
            return BTreeMap::new();
        }
        self.tokens
            .keys()
            .filter_map(|id| Some((*id, self.known_token(*id)?)))
            .collect()
    }

    /// Returns the names of the existing users, tokens and functions that have been granted access to a function.
    pub(crate) fn grantees(&self) -> BTreeSet<String> {
        let granted: BTreeSet<_> = self
            .functions
            .values()
            .flat_map(|function| function.spec.grants())
            .chain(
                self.retained
                    .functions
                    .values()
                    .flat_map(|rules| rules.spec.grants()),
            )
            .collect();
        if granted.is_empty() {
            return granted;
        }
        let users = self.users.keys().map(|name| Identity::user(name));
        let tokens = self
            .tokens
            .values()
            .map(|token| Identity::user(&token.user).with_token(&token.name, BTreeSet::new()));
        let callers = users
            .chain(tokens)
            .chain(self.functions.keys().map(Identity::function));
        callers
            .map(|caller| caller.name)
            .chain(self.retained.tokens.keys().cloned())
            .filter(|name| granted.contains(name))
            .collect()
    }
}
