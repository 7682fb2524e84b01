//! Reads and edits the annotations that restrict who may call a function.

use std::collections::BTreeSet;

use super::{FunctionSpec, SpecError};
use crate::protection::{
    ALLOW, ALLOW_FROM, ANNOTATIONS, AUTH, Identity, Policy, REQUIRED, StrayRule, grant, items,
};

impl FunctionSpec {
    /// Whether the function's own annotations restrict who may call it. Restrictions set by the namespace are not
    /// considered.
    pub fn is_protected(&self) -> bool {
        ANNOTATIONS.iter().any(|key| self.annotations.contains_key(*key))
    }

    /// Whether the function's own annotations require credentials.
    pub(super) fn requires_auth(&self) -> bool {
        self.annotations.contains_key(AUTH) || self.annotations.contains_key(ALLOW)
    }

    /// Returns the function's access policy, or `None` if anyone may call it. A stored annotation may be invalid. Such a
    /// value keeps the function protected and grants nobody access.
    pub fn call_policy(&self, namespace_requires_auth: bool) -> Option<Policy> {
        if !namespace_requires_auth && !self.is_protected() {
            return None;
        }
        let list = |key: &str| self.annotations.get(key).map(|text| items(text));

        Some(Policy {
            allows_anonymous: !namespace_requires_auth && !self.requires_auth(),
            grants: self
                .grants()
                .chain([Identity::function(&self.name).name])
                .collect(),
            networks: list(ALLOW_FROM).map(|items| items.filter_map(|text| text.parse().ok()).collect()),
        })
    }

    /// Returns the settings that look like access rules, but have no effect.
    pub fn stray_rules(&self) -> Vec<StrayRule> {
        StrayRule::in_settings(&self.annotations, &self.labels, &self.env)
    }

    /// Refuses stray rules, except those that the spec being `edited` already has.
    ///
    /// # Errors
    /// Returns the first new stray rule.
    pub fn check_stray_rules(&self, edited: Option<&Self>) -> Result<(), SpecError> {
        let stored = edited.map_or_else(Vec::new, |edited| {
            // Include the keys that only repeat a rule, so that they cannot block a change to that rule.
            let mut others = edited.annotations.clone();
            others.retain(|key, _| !ANNOTATIONS.contains(&key.as_str()));
            StrayRule::in_settings(&others, &edited.labels, &edited.env)
        });
        let new = self.stray_rules().into_iter().find(|rule| !stored.contains(rule));
        new.map_or(Ok(()), |rule| Err(SpecError::StrayRule(Box::new(rule))))
    }

    /// Makes the function require credentials.
    pub fn require_auth(&mut self) {
        if self
            .annotations
            .insert(AUTH.to_owned(), REQUIRED.to_owned())
            .is_none()
        {
            self.pinned.insert(AUTH.to_owned());
        }
    }

    /// Returns the names of the callers in [`ALLOW`].
    pub fn grants(&self) -> impl Iterator<Item = String> {
        let entries = self
            .annotations
            .get(ALLOW)
            .into_iter()
            .flat_map(|text| items(text));
        entries.filter_map(|item| grant(item, self.name.namespace()))
    }

    /// Removes `callers` from the [`ALLOW`] annotation. The function stays protected even if the list becomes empty.
    pub fn revoke(&mut self, callers: &BTreeSet<String>) {
        let annotation = self.annotations.remove(ALLOW).unwrap_or_default();
        let remaining: Vec<_> = items(&annotation)
            .filter(|item| grant(item, self.name.namespace()).is_some_and(|name| !callers.contains(&name)))
            .collect();
        if remaining.is_empty() {
            self.pinned.remove(ALLOW);
            self.require_auth();
        } else {
            self.annotations.insert(ALLOW.to_owned(), remaining.join(", "));
        }
    }
}
