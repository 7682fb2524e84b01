//! The version that worked before an update. It is kept until the update has proved itself, and serves if it does not.
//!
//! ```text
//! Blocked ◄──► Starting ──► Serving ──► (the fallback is dropped)
//!                 │         ▲     │
//!                 └► NotReady ──► Failed
//! ```
//!
//! An update starts again after a deployment, after saved code, or if its fallback keeps crashing. The function's spec
//! always stays as the user deployed it. `placement::probation` decides the transitions.
//!
//! That is a *settings update*, whose versions have separate replicas. In a *code update*, the same replicas hold both
//! versions' code. It goes from `Starting` to `Failed`, or passes as soon as they have loaded the new code.

mod action;
mod apply;

use std::sync::Arc;

use api::{
    Egress, FunctionSpec, Message, access::namespaces, i18n, nodes::devices,
    protection::ANNOTATIONS as PROTECTION,
};
use serde::{Deserialize, Serialize};

pub use action::{FallbackAction, Proven, keep_fallback};
pub(crate) use apply::has_worked;

use crate::{
    functions::{Function, source::SourceVersion},
    state::State,
};

/// The version that worked before a function's latest update. Its image and source code are in [`Function::older_images`]
/// and [`Function::older_sources`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fallback {
    /// The version.
    pub version: u64,
    /// Its spec as it was deployed. The one in [`Function::older`] may have fewer rights.
    pub spec: Arc<FunctionSpec>,
    /// The progress of the update.
    pub stage: Stage,
    /// Why the update does not work, in the stages [`Stage::NotReady`] and [`Stage::Failed`].
    #[serde(flatten, with = "i18n::reason::or_empty")]
    pub reason: Message,
    /// Its [number](Function::number), unless only `version` was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The last version that proved itself, if this one was replaced during its own trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven: Option<Box<Fallback>>,
}

impl Fallback {
    /// Returns the number by which users know this version.
    pub fn shown_number(&self) -> u64 {
        self.number.unwrap_or(self.version)
    }
}

/// The progress of an update that has yet to prove itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// No replica of the new version has been ready.
    Starting,
    /// No node can take the new version, so the fallback serves.
    Blocked,
    /// The new version has not become ready. The fallback serves, while one new replica keeps trying.
    NotReady,
    /// The new version has been ready.
    Serving,
    /// The new version has been given up, and the fallback serves until the next deployment.
    Failed,
}

impl Stage {
    /// Whether the fallback serves in this stage.
    pub fn falls_back(self) -> bool {
        matches!(self, Self::Blocked | Self::NotReady | Self::Failed)
    }
}

impl Function {
    /// Returns the progress of the latest update, until it has proved itself.
    pub fn stage(&self) -> Option<Stage> {
        self.fallback.as_ref().map(|fallback| fallback.stage)
    }

    /// Returns the fallback, followed by the proven version behind it.
    pub fn fallbacks(&self) -> impl Iterator<Item = &Fallback> {
        std::iter::successors(self.fallback.as_ref(), |fallback| fallback.proven.as_deref())
    }

    /// Returns the fallback's source code, if the update changed only code or files. Both then run in the same replicas.
    pub fn fallback_code(&self) -> Option<&Arc<SourceVersion>> {
        let fallback = self.fallback.as_ref()?;
        self.older_sources
            .get(&self.version)
            .filter(|_| fallback.version == self.version)
    }

    /// Whether `version` is a settings update that has not proved itself. That includes one that has been replaced, whose
    /// remaining replicas must not start to take calls with broken code.
    pub(crate) fn is_update(&self, version: u64) -> bool {
        self.fallbacks()
            .last()
            .is_some_and(|oldest| oldest.version < version)
            && self.fallbacks().all(|fallback| fallback.version != version)
    }

    /// Whether the update has data that the previous release cannot read, so that its verdicts may have some too.
    pub(crate) fn has_numbered_versions(&self) -> bool {
        !self.history.is_unused() || self.fallbacks().any(|fallback| fallback.number.is_some())
    }

    /// Returns the fallback, if it serves instead of the current version.
    pub fn active_fallback(&self) -> Option<&Fallback> {
        self.fallback
            .as_ref()
            .filter(|fallback| fallback.stage.falls_back())
    }

    /// Returns the version that the function's replicas should run.
    pub fn target_version(&self) -> u64 {
        self.active_fallback()
            .map_or(self.version, |fallback| fallback.version)
    }

    /// Returns the spec of [`Self::target_version`].
    pub fn target_spec(&self) -> &Arc<FunctionSpec> {
        self.spec_of(self.target_version()).unwrap_or(&self.spec)
    }

    /// Gives the current version another chance, because it has changed.
    pub(crate) fn retry_update(&mut self) {
        if let Some(fallback) = &mut self.fallback {
            (fallback.stage, fallback.reason) = (Stage::Starting, Message::default());
        }
    }
}

impl State {
    /// Returns `old` without the secrets, devices and network access that `new` has withdrawn, and with its protection.
    /// Gateways always apply the access rules of `new`, but a protected replica also needs a closed network.
    pub(crate) fn restrict(&self, old: &FunctionSpec, new: &FunctionSpec) -> FunctionSpec {
        let mut spec = old.clone();
        spec.secrets.retain(|secret| new.secrets.contains(secret));
        let kept = old.devices().intersection(&new.devices());
        if kept != old.devices() {
            spec.annotations.remove(devices::ANNOTATION);
            let list = (!kept.is_empty()).then(|| (devices::ANNOTATION.to_owned(), kept.to_argument()));
            spec.annotations.extend(list);
        }
        let [before, after] = [old, new].map(|spec| self.egress_limit(spec).unwrap_or(Egress::ALL));
        if !after.allows(&before) {
            let kept = before.intersection(&after).to_string();
            spec.annotations.insert(namespaces::ANNOTATION.to_owned(), kept);
        }
        if !old.is_protected() {
            let rules = new
                .annotations
                .iter()
                .filter(|(key, _)| PROTECTION.contains(&key.as_str()));
            spec.annotations
                .extend(rules.map(|(key, value)| (key.clone(), value.clone())));
        }
        spec
    }
}
