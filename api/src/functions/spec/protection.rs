//! Edits the annotations that restrict who may call a function.
//!
//! A deployment normally replaces all annotations. Access annotations that were set in another way, such as by a patch,
//! are *pinned*: they survive deployments. Otherwise, deploying an unchanged stack file would remove the protection.

use std::collections::BTreeSet;

use super::{FunctionPatch, FunctionSpec};
use crate::protection::{ALLOW, ALLOW_FROM, ANNOTATIONS, AUTH, Identity, Policy, REQUIRED, grant, items};

impl FunctionSpec {
    /// Whether the function's own annotations restrict who may call it. Restrictions set by the namespace are not
    /// considered.
    pub fn is_protected(&self) -> bool {
        ANNOTATIONS.iter().any(|key| self.annotations.contains_key(*key))
    }

    /// Returns the function's access policy, or `None` if anyone may call it. An annotation may be invalid, because
    /// earlier releases stored annotations without validating them. An invalid value keeps the function protected and
    /// grants nobody access.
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

    /// Pins the access annotations that `patch` sets, even if their values do not change, so that they survive
    /// redeployment. Annotations that were pinned in `before` stay pinned.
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

    /// Copies the pinned annotations from the previous spec, `before`, unless this deployment gives them other values.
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
