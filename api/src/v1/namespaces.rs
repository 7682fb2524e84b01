//! Namespaces: what their functions take together, and what they reach.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Pupil;
use crate::{
    namespaces::{self, Egress},
    shares::{Amount, Resource},
    units::{Cpu, Memory, Written},
};

/// One namespace in GET `/api/v1/namespaces`: what OpenFaaS has no field for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Namespace {
    /// Its name.
    pub name: String,
    /// Limits on what its functions take together.
    pub quota: Quota,
    /// What they take at present.
    pub used: Quota,
    /// Its share of each common resource.
    #[serde(default)]
    pub shares: BTreeMap<Resource, Share>,
    /// What functions reach that ask for nothing else.
    pub egress: Egress,
    /// The most that a function can ask for.
    pub egress_allowed: Egress,
    /// Its owner, if it belongs to a lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pupil: Option<Pupil>,
}

/// A namespace's share of one resource, as a count or in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Share {
    /// The most that it may use; absent if there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
    /// How much it uses; absent for resources that are not stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    /// Whether an admin has set the limit.
    pub custom: bool,
}

/// Body of PUT `/api/v1/namespaces/{name}`: what is absent stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeNamespace {
    /// All limits from now on; what is absent has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// The shares to change; `null` restores the default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: BTreeMap<Resource, Option<Amount>>,
    /// What functions reach that ask for nothing else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress: Option<Egress>,
    /// The most that a function can ask for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress_allowed: Option<Egress>,
}

/// What functions take together, in amounts as in deployments: `256Mi`, `500m`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    /// Number of functions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub functions: Option<u32>,
    /// Number of replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Memory that these request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Written<Memory>>,
    /// CPU that these request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Written<Cpu>>,
}

impl From<namespaces::Quota> for Quota {
    fn from(quota: namespaces::Quota) -> Self {
        Self {
            functions: quota.functions,
            replicas: quota.replicas,
            memory: quota.memory.map(Written::from),
            cpu: quota.cpu.map(Written::from),
        }
    }
}

impl From<Quota> for namespaces::Quota {
    fn from(quota: Quota) -> Self {
        Self {
            functions: quota.functions,
            replicas: quota.replicas,
            memory: quota.memory.map(|memory| memory.value),
            cpu: quota.cpu.map(|cpu| cpu.value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_is_told_as_it_is_typed() {
        let text = r#"{"functions":5,"memory":"1Gi","cpu":"500m"}"#;
        let typed: Quota = serde_json::from_str(text).unwrap();
        let quota = namespaces::Quota::from(typed);
        assert_eq!(
            (quota.memory, quota.replicas),
            (Some(Memory::from_mib(1024)), None)
        );
        assert_eq!(serde_json::to_string(&Quota::from(quota)).unwrap(), text);
        let wrong = serde_json::from_str::<Quota>(r#"{"memory":"lots"}"#).unwrap_err();
        assert!(wrong.to_string().contains("write for example 128Mi"), "{wrong}");
    }
}
