//! Decides which rules a function keeps when its settings are replaced.
//!
//! Leaving something out never widens access: a limit stays until an explicit value lifts it. Those values are never
//! stored, because the previous release treats a function with any access annotation as protected.

use std::collections::{BTreeMap, BTreeSet};

use super::{FunctionPatch, FunctionSpec, SpecError};
use crate::{
    Egress, message,
    protection::{ALLOW, ALLOW_FROM, AUTH, EGRESS, REQUIRED, RULES},
};

/// The value that lifts each rule.
const LIFTING: [(&str, &str); 4] = [
    (AUTH, "optional"),
    (ALLOW, "none"),
    (ALLOW_FROM, "any"),
    (EGRESS, "default"),
];

impl FunctionSpec {
    /// Whether the function's own annotations limit its callers or its network access.
    pub fn has_rules(&self) -> bool {
        RULES.iter().any(|key| self.annotations.contains_key(*key))
    }

    /// Moves the annotations that lift a rule to `lifted`.
    pub(super) fn lift_rules(&mut self) -> Result<(), SpecError> {
        for (key, value) in LIFTING {
            if self.annotations.get(key).is_some_and(|text| text.trim() == value) {
                self.annotations.remove(key);
                self.lifted.insert(key.to_owned());
            }
        }
        if self.lifted.contains(AUTH) {
            if let Some(text) = self.annotations.remove(ALLOW) {
                let expected = message!(
                    "spec.expected-no-callers",
                    "`none` if bramble.auth is `optional`, because grants require credentials"
                );
                let (key, expected) = (ALLOW.to_owned(), Box::new(expected));
                return Err(SpecError::Annotation { key, text, expected });
            }
            self.lifted.insert(ALLOW.to_owned());
        } else if self.lifted.contains(ALLOW) {
            let auth = self.annotations.entry(AUTH.to_owned());
            auth.or_insert_with(|| REQUIRED.to_owned());
        }
        Ok(())
    }

    /// Adds the rules of `before` that this deployment neither sets nor lifts, and returns their keys. `usual` is the
    /// network access of a function that requests none.
    pub fn keep_rules(&mut self, before: &Self, usual: &Egress) -> BTreeSet<String> {
        let stored = |key: &str| before.annotations.get(key).cloned();
        let needs_auth = before.requires_auth() && !self.requires_auth();
        let rules = [
            (AUTH, needs_auth.then(|| REQUIRED.to_owned())),
            // A deployment withdraws the grants that it no longer lists, but it never listed the pinned ones.
            (ALLOW, stored(ALLOW).filter(|_| before.pinned.contains(ALLOW))),
            (ALLOW_FROM, stored(ALLOW_FROM)),
            (EGRESS, before.egress_to_keep(usual)),
        ];
        let mut kept = BTreeSet::new();
        for (key, value) in rules {
            let is_omitted = !self.annotations.contains_key(key) && !self.lifted.contains(key);
            if let Some(value) = value.filter(|_| is_omitted) {
                self.annotations.insert(key.to_owned(), value);
                kept.insert(key.to_owned());
            }
            let is_unchanged = kept.contains(key) || self.annotations.get(key) == before.annotations.get(key);
            if is_unchanged && before.pinned.contains(key) && self.annotations.contains_key(key) {
                self.pinned.insert(key.to_owned());
            }
        }
        kept
    }

    /// Returns the part of the requested network access that is a limit. Whatever goes beyond `usual` is left out.
    fn egress_to_keep(&self, usual: &Egress) -> Option<String> {
        let own = self.egress().filter(|own| !own.is_all())?;
        if usual.allows(&own) {
            return self.annotations.get(EGRESS).cloned();
        }
        (!own.allows(usual)).then(|| own.intersection(usual).to_string())
    }

    /// Pins the rules that `patch` sets, even if their values do not change. Rules that were pinned in `before` stay
    /// pinned. Removing the grants does not open the function.
    pub fn pin_changes(&mut self, before: &Self, patch: &FunctionPatch) {
        if before.requires_auth() && !self.requires_auth() && !patch.changes_annotation(AUTH) {
            self.require_auth();
        }
        for key in RULES {
            if self.annotations.contains_key(key)
                && (patch.changes_annotation(key) || before.pinned.contains(key))
            {
                self.pinned.insert(key.to_owned());
            }
        }
    }

    /// Copies the pinned rules of `before`, unless this spec gives them other values.
    pub fn keep_pinned(&mut self, before: &Self) {
        let rules = before.annotations.iter();
        for (key, value) in rules.filter(|(key, _)| before.pinned.contains(*key)) {
            let own = self.annotations.entry(key.clone());
            if own.or_insert_with(|| value.clone()) == value {
                self.pinned.insert(key.clone());
            }
        }
    }

    /// Returns a spec with only this function's name and the rules with these `keys`.
    #[must_use]
    pub fn only_rules(&self, keys: &[&str]) -> Self {
        let mut annotations = self.annotations.clone();
        annotations.retain(|key, _| keys.contains(&key.as_str()));
        Self {
            name: self.name.clone(),
            annotations,
            pinned: self.pinned.clone(),
            lifted: BTreeSet::new(),
            image: String::new(),
            process: None,
            env: BTreeMap::new(),
            labels: BTreeMap::new(),
            constraints: Vec::new(),
            limits: None,
            requests: None,
            secrets: BTreeSet::new(),
            read_only_root: false,
            standalone_schedule: false,
            registry_only: false,
            events: BTreeSet::new(),
        }
    }
}
