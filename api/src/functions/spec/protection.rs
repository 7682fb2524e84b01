//! Edits the annotations that protect a function.
//!
//! A deployment replaces all annotations. Annotations set in any other way are *pinned*, so that deploying an unchanged
//! stack file does not remove the protection.

use std::collections::BTreeSet;

use super::{FunctionPatch, FunctionSpec};
use crate::protection::{ALLOW, ALLOW_FROM, ANNOTATIONS, AUTH, Identity, Policy, REQUIRED, grant, items};

impl FunctionSpec {
    /// Whether the function's own annotations restrict its callers. Its namespace may do so too.
    pub fn is_protected(&self) -> bool {
        ANNOTATIONS.iter().any(|key| self.annotations.contains_key(*key))
    }

    /// Returns the function's access policy, or `None` if anyone may call it. Earlier releases stored annotations
    /// without validating them, so an invalid value protects the function and admits nobody.
    pub fn call_policy(&self, namespace_requires_auth: bool) -> Option<Policy> {
        if !namespace_requires_auth && !self.is_protected() {
            return None;
        }
        let list = |key: &str| self.annotations.get(key).map(|text| items(text));

        Some(Policy {
            allows_anonymous: !namespace_requires_auth && list(AUTH).is_none() && list(ALLOW).is_none(),
            grants: self
                .grants()
                .chain([Identity::function(&self.name).name])
                .collect(),
            networks: list(ALLOW_FROM).map(|items| items.filter_map(|text| text.parse().ok()).collect()),
        })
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

    /// Pins the annotations that `patch` sets, even to their current values, and those that were pinned `before`.
    pub fn pin_changes(&mut self, before: &Self, patch: &FunctionPatch) {
        let mut bare = before.clone();
        bare.annotations.clear();
        let patched = patch.apply(&bare).annotations.unwrap_or_default();
        for key in ANNOTATIONS {
            if self.annotations.contains_key(key)
                && (patched.contains_key(key) || before.pinned.contains(key))
            {
                self.pinned.insert(key.to_owned());
            }
        }
    }

    /// Keeps the annotations that were pinned `before`, unless this deployment gives them other values.
    pub fn keep_pinned(&mut self, before: &Self) {
        for (key, value) in before
            .annotations
            .iter()
            .filter(|(key, _)| before.pinned.contains(*key))
        {
            if *self
                .annotations
                .entry(key.clone())
                .or_insert_with(|| value.clone())
                == *value
            {
                self.pinned.insert(key.clone());
            }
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

    /// Removes `callers` from [`ALLOW`]. The function stays protected even if no grant is left.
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
