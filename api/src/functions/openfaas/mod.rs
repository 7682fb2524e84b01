//! The JSON types that OpenFaaS clients send and expect (docs/reference/openfaas.md).
//!
//! Unknown fields are ignored. A `null` field is treated as absent, because the official client sends `null` for unset
//! fields.

mod namespace;

use std::{collections::BTreeMap, fmt, str::FromStr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    functions::{
        source::Source,
        spec::{FunctionSpec, Resources, SpecError},
    },
    units::{Cpu, Memory, Timestamp, Written},
};

pub use namespace::FunctionNamespace;

/// Reads `null` as the default: Go clients send `null` for empty maps, lists and strings.
fn null_as_default<'de, D: serde::Deserializer<'de>, T: Default + Deserialize<'de>>(
    d: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(d)?.unwrap_or_default())
}

/// Body of POST and PUT `/system/functions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FunctionDeployment {
    /// The function's name.
    #[serde(default, deserialize_with = "null_as_default")]
    pub service: String,
    /// The container image.
    #[serde(default, deserialize_with = "null_as_default")]
    pub image: String,
    /// Source code to run instead of an image. This is a Bramble extension.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// The namespace. If empty, the default namespace is used.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub namespace: String,
    /// The command that the watchdog runs. Sets the `fprocess` environment variable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_process: Option<String>,
    /// Environment variables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_vars: Option<BTreeMap<String, String>>,
    /// Placement constraints, each as `key=value`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub constraints: Option<Vec<String>>,
    /// The names of the secrets that the function can read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<Vec<String>>,
    /// Labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Annotations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub annotations: Option<BTreeMap<String, String>>,
    /// Resource limits for each replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<FunctionResources>,
    /// Resource requests for each replica, used for placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<FunctionResources>,
    /// Whether the file system is read-only, except for `/tmp`.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub read_only_root_filesystem: bool,
}

/// Amounts of memory and CPU, as Kubernetes quantities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionResources {
    /// Memory, such as `128Mi`.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub memory: String,
    /// CPU, such as `100m`.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub cpu: String,
    /// NVIDIA GPUs. Not supported, so only `0` is accepted.
    #[serde(
        rename = "nvidia.com/gpu",
        default,
        deserialize_with = "null_as_default",
        skip_serializing
    )]
    pub nvidia_gpu: String,
    /// AMD GPUs. Not supported, so only `0` is accepted.
    #[serde(
        rename = "amd.com/gpu",
        default,
        deserialize_with = "null_as_default",
        skip_serializing
    )]
    pub amd_gpu: String,
    /// Intel GPUs. Not supported, so only `0` is accepted.
    #[serde(
        rename = "intel.com/gpu",
        default,
        deserialize_with = "null_as_default",
        skip_serializing
    )]
    pub intel_gpu: String,
}

/// The minimum amount of memory. A smaller value almost certainly means that the user forgot the unit.
const MIN_MEMORY: Memory = Memory::from_mib(1);

/// Parses an amount, or returns `None` if `text` is empty.
fn amount<T: FromStr>(text: &str) -> Result<Option<T>, T::Err> {
    (!text.is_empty()).then(|| text.parse()).transpose()
}

impl FunctionResources {
    /// Validates the amounts. Returns `None` if none is set.
    pub(crate) fn check(&self, section: &'static str) -> Result<Option<Resources>, SpecError> {
        for (field, value) in [
            ("nvidia.com/gpu", &self.nvidia_gpu),
            ("amd.com/gpu", &self.amd_gpu),
            ("intel.com/gpu", &self.intel_gpu),
        ] {
            if !value.is_empty() && value != "0" {
                return Err(SpecError::Gpu(field));
            }
        }
        let is_limit = section == "limits";
        let (memory_field, cpu_field) = if is_limit {
            ("limits.memory", "limits.cpu")
        } else {
            ("requests.memory", "requests.cpu")
        };
        let invalid = |field| move |source| SpecError::Quantity { field, source };
        let memory: Option<Written<Memory>> = amount(&self.memory).map_err(invalid(memory_field))?;
        let cpu: Option<Written<Cpu>> = amount(&self.cpu).map_err(invalid(cpu_field))?;
        let bytes = memory.as_ref().map(|memory| memory.value);
        if let Some(memory) = bytes.filter(|memory| *memory > Memory::ZERO && *memory < MIN_MEMORY) {
            return Err(SpecError::TooLittleMemory {
                field: memory_field,
                text: self.memory.clone(),
                memory,
                min: MIN_MEMORY,
            });
        }
        // As in Docker, a limit of 0 means that no limit is set. Remove it, because a stored 0 would either disable the
        // node's default limit or allow no resources at all.
        let resources = Resources {
            memory: memory.filter(|memory| !is_limit || memory.value > Memory::ZERO),
            cpu: cpu.filter(|cpu| !is_limit || cpu.value > Cpu::ZERO),
        };
        Ok((resources != Resources::default()).then_some(resources))
    }

    fn from_checked(resources: &Resources) -> Self {
        let memory = resources
            .memory
            .as_ref()
            .map(|m| m.text().to_owned())
            .unwrap_or_default();
        let cpu = resources
            .cpu
            .as_ref()
            .map(|c| c.text().to_owned())
            .unwrap_or_default();
        Self {
            memory,
            cpu,
            ..Self::default()
        }
    }
}

/// A function's status for OpenFaaS clients (GET `/system/functions` and `/system/function/{name}`).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FunctionStatus {
    /// The function's name, without its namespace.
    pub name: String,
    /// The image exactly as it was deployed.
    pub image: String,
    /// The namespace.
    pub namespace: String,
    /// The command that the watchdog runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_process: Option<String>,
    /// Environment variables, as deployed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env_vars: BTreeMap<String, String>,
    /// Placement constraints, as deployed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub constraints: Vec<String>,
    /// The names of the secrets that the function can read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// Labels. Always present, even if empty.
    pub labels: BTreeMap<String, String>,
    /// Annotations. Always present, even if empty.
    pub annotations: BTreeMap<String, String>,
    /// Resource limits, as deployed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<FunctionResources>,
    /// Resource requests, as deployed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<FunctionResources>,
    /// Whether the file system is read-only, except for `/tmp`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only_root_filesystem: bool,
    /// The total number of invocations.
    #[serde(default, skip_serializing_if = "is_zero_f64")]
    pub invocation_count: f64,
    /// The desired number of replicas.
    #[serde(default, skip_serializing_if = "is_zero_u32")]
    pub replicas: u32,
    /// The number of ready replicas.
    #[serde(default, skip_serializing_if = "is_zero_u32")]
    pub available_replicas: u32,
    /// The time of the first deployment, in RFC 3339 format.
    pub created_at: String,
    /// Current resource usage, if the client asked for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<FunctionUsage>,
}

/// The current resource usage of all of a function's replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FunctionUsage {
    /// CPU, in thousandths of a core.
    pub cpu: f64,
    /// Memory, in bytes.
    pub total_memory_bytes: f64,
}

impl FunctionUsage {
    /// Converts the amounts to the types that OpenFaaS uses.
    pub fn new(cpu: Cpu, memory: Memory) -> Self {
        Self {
            cpu: cpu.millis().into(),
            total_memory_bytes: memory.bytes() as f64,
        }
    }
}

fn is_zero_f64(number: &f64) -> bool {
    *number == 0.0
}

fn is_zero_u32(number: &u32) -> bool {
    *number == 0
}

/// A function's replica and invocation counts, for [`FunctionStatus::new`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FunctionNumbers {
    /// Desired number of replicas.
    pub wanted: u32,
    /// Number of ready replicas.
    pub ready: u32,
    /// Total number of invocations.
    pub invocations: u64,
}

impl FunctionStatus {
    /// Builds the status of `spec`, which was first deployed at `created`.
    pub fn new(spec: &FunctionSpec, created: Timestamp, numbers: FunctionNumbers) -> Self {
        Self {
            name: spec.name.name().to_owned(),
            image: spec.image.clone(),
            namespace: spec.name.namespace().to_owned(),
            env_process: spec.process.clone(),
            env_vars: spec.env.clone(),
            constraints: spec.constraints.iter().map(|c| c.text.clone()).collect(),
            secrets: spec.secrets.iter().cloned().collect(),
            labels: spec.labels.clone(),
            annotations: spec.annotations.clone(),
            limits: spec.limits.as_ref().map(FunctionResources::from_checked),
            requests: spec.requests.as_ref().map(FunctionResources::from_checked),
            read_only_root_filesystem: spec.read_only_root,
            #[expect(
                clippy::cast_precision_loss,
                reason = "the contract's type; exact up to 2^53 invocations"
            )]
            invocation_count: numbers.invocations as f64,
            replicas: numbers.wanted,
            available_replicas: numbers.ready,
            created_at: created.to_rfc3339(),
            usage: None,
        }
    }
}

/// Body of DELETE `/system/functions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeleteFunctionRequest {
    /// The function's name.
    #[serde(default, deserialize_with = "null_as_default")]
    pub function_name: String,
    /// The namespace. If empty, the default namespace is used.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub namespace: String,
}

/// Body of POST, PUT and DELETE `/system/secrets`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Secret {
    /// The secret's name.
    #[serde(default, deserialize_with = "null_as_default")]
    pub name: String,
    /// The namespace. If empty, the default namespace is used.
    #[serde(default, deserialize_with = "null_as_default")]
    pub namespace: String,
    /// The value, if it is text.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub value: String,
    /// The value in base64. Takes precedence over `value`.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub raw_value: String,
}

impl fmt::Debug for Secret {
    /// Omits the value.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret")
            .field("name", &self.name)
            .field("namespace", &self.namespace)
            .finish_non_exhaustive()
    }
}

/// Body of POST `/system/scale-function/{name}`. The name in the path takes precedence over `serviceName`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScaleServiceRequest {
    /// The function's name.
    #[serde(default, deserialize_with = "null_as_default")]
    pub service_name: String,
    /// The desired number of replicas.
    pub replicas: u64,
    /// The namespace. If empty, the default namespace is used.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    pub namespace: String,
}

/// Response to GET `/system/info`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GatewayInfo {
    /// The provider that runs the functions.
    pub provider: ProviderInfo,
    /// The gateway's version.
    pub version: VersionInfo,
    /// The architecture of the node that handled the request.
    pub arch: String,
}

/// The provider that runs the functions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProviderInfo {
    /// The provider's name.
    pub provider: String,
    /// The provider's version.
    pub version: VersionInfo,
    /// The container orchestrator.
    pub orchestration: String,
}

/// Version information. All fields are always present, because `faas-cli version` requires them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VersionInfo {
    /// The subject of the commit that was built.
    pub commit_message: String,
    /// The hash of the commit that was built.
    pub sha: String,
    /// The version number.
    pub release: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deployment_from_the_official_client_is_parsed() {
        let text = r#"{"service":"env","image":"functions/alpine:latest","network":"","envProcess":"env",
            "envVars":{"a":"1"},"constraints":null,"secrets":[],"labels":{},"annotations":null,
            "limits":null,"requests":{"memory":"40Mi"},"readOnlyRootFilesystem":false,"namespace":"openfaas-fn"}"#;
        let deployment: FunctionDeployment = serde_json::from_str(text).unwrap();
        assert_eq!(deployment.service, "env");
        assert_eq!(deployment.requests.unwrap().memory, "40Mi");
    }

    #[test]
    fn status_omits_unset_fields_except_labels_and_annotations() {
        let deployment = FunctionDeployment {
            service: "env".to_owned(),
            image: "bramble/env:latest".to_owned(),
            ..FunctionDeployment::default()
        };
        let spec = FunctionSpec::check(&deployment, "").unwrap();
        let status = FunctionStatus::new(&spec, Timestamp::from_millis(0), FunctionNumbers::default());
        assert_eq!(
            serde_json::to_string(&status).unwrap(),
            r#"{"name":"env","image":"bramble/env:latest","namespace":"openfaas-fn","labels":{},"annotations":{},"createdAt":"1970-01-01T00:00:00Z"}"#
        );
    }

    #[test]
    fn resource_limits_keep_their_original_notation() {
        let deployment: FunctionDeployment =
            serde_json::from_str(r#"{"service":"env","image":"x","limits":{"memory":"0.5Gi","cpu":"100m"}}"#)
                .unwrap();
        let spec = FunctionSpec::check(&deployment, "").unwrap();
        let status = FunctionStatus::new(&spec, Timestamp::from_millis(0), FunctionNumbers::default());
        let json = serde_json::to_value(&status).unwrap();
        assert_eq!(
            json["limits"],
            serde_json::json!({"memory": "0.5Gi", "cpu": "100m"})
        );
        assert!(json.get("requests").is_none());
    }

    #[test]
    fn resource_limits_keep_their_spelling() {
        let deployment: FunctionDeployment = serde_json::from_str(
            r#"{"service":"env","image":"x","limits":{"memory":"1.28e8","cpu":"250000u"}}"#,
        )
        .unwrap();
        let limits = FunctionSpec::check(&deployment, "").unwrap().limits.unwrap();
        assert_eq!(limits.memory.unwrap().text(), "1.28e8");
        assert_eq!(limits.cpu.unwrap().text(), "250000u");
    }
}
