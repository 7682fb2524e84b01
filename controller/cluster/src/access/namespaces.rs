//! Namespaces and their egress rules. See [`crate::access::permissions`] for access rights, and `quota` for resource
//! limits.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{Egress, FunctionSpec, Quota, Timestamp, ids::DEFAULT_NAMESPACE};
use serde::{Deserialize, Serialize};

use crate::{access::shares::Shares, lessons::Pupil, state::State};

/// The maximum number of namespaces, which is enough for one per pupil in a school.
pub const MAX_NAMESPACES: usize = 512;

/// A namespace.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Namespace {
    /// When the namespace was created.
    pub created: Timestamp,
    /// Labels, as OpenFaaS clients send them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations, as OpenFaaS clients send them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Limits on the combined usage of the namespace's functions.
    #[serde(default)]
    pub quota: Quota,
    /// The resource shares that an admin has set. Resources that are not listed use their default share.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: Shares,
    /// The default egress rules, for functions without the annotation [`api::access::namespaces::ANNOTATION`].
    pub egress: Egress,
    /// The most permissive egress rules that a function can request with its egress annotation.
    pub egress_allowed: Egress,
    /// The MQTT topics that the namespace's functions may publish to, including all subtopics.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub publish_prefixes: BTreeSet<String>,
    /// Whether calls to every function in the namespace require credentials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auth_required: bool,
    /// The pupil who owns the namespace, if it belongs to a lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pupil: Option<Pupil>,
}

impl Default for Namespace {
    /// A namespace without limits, whose functions can reach the internet but not the local network.
    fn default() -> Self {
        Self {
            created: Timestamp::default(),
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            quota: Quota::default(),
            shares: Shares::new(),
            egress: Egress::INTERNET,
            egress_allowed: Egress::INTERNET,
            publish_prefixes: BTreeSet::new(),
            auth_required: false,
            pupil: None,
        }
    }
}

impl Namespace {
    /// Returns the most permissive egress rules that a function in this namespace can have.
    pub(crate) fn max_egress(&self) -> Egress {
        self.egress.union(&self.egress_allowed)
    }
}

impl State {
    /// Returns the namespace called `name`.
    pub fn namespace(&self, name: &str) -> Option<Arc<Namespace>> {
        let stored = self.namespaces.get(name).cloned();
        stored.or_else(|| (name == DEFAULT_NAMESPACE).then(default_namespace))
    }

    /// Returns all namespaces, by name.
    pub fn namespaces(&self) -> BTreeMap<String, Arc<Namespace>> {
        let mut all = self.namespaces.clone();
        all.entry(DEFAULT_NAMESPACE.to_owned())
            .or_insert_with(default_namespace);
        all
    }

    /// Returns the egress rules for new replicas with `spec`, or `None` if they run on the unrestricted network.
    /// Protected functions never run on that network, because other containers there could call them without going
    /// through the gateway.
    pub fn egress(&self, spec: &FunctionSpec) -> Option<Egress> {
        self.egress_limit(spec)
            .or_else(|| self.is_protected(spec).then(Egress::isolated))
    }

    /// Returns the addresses that `spec` may connect to, or `None` if it is unrestricted.
    pub fn egress_limit(&self, spec: &FunctionSpec) -> Option<Egress> {
        let namespace = self.namespace(spec.name.namespace())?;
        let egress = match spec.egress() {
            Some(requested) => requested.intersection(&namespace.max_egress()),
            None => namespace.egress.clone(),
        };
        (!egress.is_all()).then_some(egress)
    }
}

/// Returns the namespace that every bramble has. Its egress is unrestricted until an admin changes it.
pub(crate) fn default_namespace() -> Arc<Namespace> {
    Arc::new(Namespace {
        egress: Egress::ALL,
        egress_allowed: Egress::ALL,
        ..Namespace::default()
    })
}

pub(crate) mod apply;
#[cfg(test)]
mod tests;
