//! Namespaces: their quotas, shares and network access.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Pupil;
use crate::{
    access::{
        namespaces::{self, Egress},
        shares::{Amount, Resource},
    },
    units::{Cpu, Memory, Written},
};

/// One namespace in GET `/api/v1/namespaces`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Namespace {
    /// The namespace's name.
    pub name: String,
    /// The limits on the total resources of the namespace's functions.
    pub quota: Quota,
    /// The resources currently in use.
    pub used: Quota,
    /// The namespace's share of each bramble-wide resource.
    #[serde(default)]
    pub shares: BTreeMap<Resource, Share>,
    /// The default network access for the namespace's functions.
    pub egress: Egress,
    /// The widest network access that a function may request.
    pub egress_allowed: Egress,
    /// The MQTT topics that the namespace's functions may publish to. Subtopics are allowed too. Omitted if the list is
    /// empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub publish_prefixes: Vec<String>,
    /// Whether every function in the namespace requires credentials. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auth_required: bool,
    /// The pupil who owns the namespace, if it is part of a lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pupil: Option<Pupil>,
}

/// A namespace's share of one resource, as a count or in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Share {
    /// The limit. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
    /// The amount in use. Only reported for resources that consist of stored data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used: Option<u64>,
    /// Whether an admin has set the limit.
    pub custom: bool,
}

/// Body of PUT `/api/v1/namespaces/{name}`. Omitted fields are left unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeNamespace {
    /// The new quota, which replaces the old one completely. Omitted resources become unlimited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// New limits for the namespace's shares of resources. A value of `null` restores the default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: BTreeMap<Resource, Option<Amount>>,
    /// The default network access for the namespace's functions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress: Option<Egress>,
    /// The widest network access that a function may request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress_allowed: Option<Egress>,
    /// The MQTT topics that the namespace's functions may publish to. Subtopics are allowed too. This list replaces the
    /// old one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish_prefixes: Option<Vec<String>>,
    /// Whether every function in the namespace requires credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth_required: Option<bool>,
}

/// The total resources of a namespace's functions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    /// Number of functions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub functions: Option<u32>,
    /// Number of replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// The total memory requested by the replicas, such as `256Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Written<Memory>>,
    /// The total CPU requested by the replicas, such as `500m`.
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
    fn quota_round_trips_with_its_units() {
        let text = r#"{"functions":5,"memory":"1Gi","cpu":"500m"}"#;
        let parsed: Quota = serde_json::from_str(text).unwrap();
        let quota = namespaces::Quota::from(parsed);
        assert_eq!(
            (quota.memory, quota.replicas),
            (Some(Memory::from_mib(1024)), None)
        );
        assert_eq!(serde_json::to_string(&Quota::from(quota)).unwrap(), text);
        let error = serde_json::from_str::<Quota>(r#"{"memory":"lots"}"#).unwrap_err();
        assert!(error.to_string().contains("such as 128Mi"), "{error}");
    }
}
