//! A change to some of a function's settings: the body of PATCH `/api/v1/functions/{namespace}/{name}`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use super::FunctionSpec;
use crate::{
    functions::openfaas::{FunctionDeployment, FunctionNumbers, FunctionResources, FunctionStatus},
    queue::schedule,
    units::Timestamp,
};

/// New values by key. `None` removes the key.
type Entries = BTreeMap<String, Option<String>>;

/// The settings to change. Omitted settings and the source code stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct FunctionPatch {
    /// The container image.
    image: Option<String>,
    /// The command that the watchdog runs. An empty string restores the image's default command.
    env_process: Option<String>,
    /// Environment variables to set. A value of `null` removes the variable.
    env_vars: Entries,
    /// Labels to set. A value of `null` removes the label.
    labels: Entries,
    /// Annotations to set. A value of `null` removes the annotation.
    annotations: Entries,
    /// The complete list of secrets.
    secrets: Option<Vec<String>>,
    /// The complete list of placement constraints.
    constraints: Option<Vec<String>>,
    /// Resource limits for each replica.
    limits: ResourcesPatch,
    /// Resource requests for each replica.
    requests: ResourcesPatch,
    /// Whether the file system is read-only, except for `/tmp`.
    read_only_root_filesystem: Option<bool>,
}

/// New amounts of memory and CPU. An empty string restores the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct ResourcesPatch {
    /// Memory, such as `128Mi`.
    memory: Option<String>,
    /// CPU, such as `100m`.
    cpu: Option<String>,
}

impl FunctionPatch {
    /// Applies this patch to `spec`, and returns the resulting deployment without validating it.
    pub fn apply(&self, spec: &FunctionSpec) -> FunctionDeployment {
        let old = FunctionStatus::new(spec, Timestamp::default(), FunctionNumbers::default());
        let new = self.clone();
        FunctionDeployment {
            service: old.name,
            namespace: old.namespace,
            source: None,
            image: new.image.unwrap_or(old.image),
            env_process: new.env_process.or(old.env_process),
            env_vars: Some(merge(old.env_vars, new.env_vars)),
            labels: Some(merge(old.labels, new.labels)),
            annotations: Some(merge(old.annotations, new.annotations)),
            secrets: Some(new.secrets.unwrap_or(old.secrets)),
            constraints: Some(new.constraints.unwrap_or(old.constraints)),
            limits: Some(new.limits.apply(old.limits.unwrap_or_default())),
            requests: Some(new.requests.apply(old.requests.unwrap_or_default())),
            read_only_root_filesystem: new
                .read_only_root_filesystem
                .unwrap_or(old.read_only_root_filesystem),
        }
    }

    /// Whether the patch sets or removes the schedule.
    pub fn changes_schedule(&self) -> bool {
        self.changes_annotation(schedule::ANNOTATION)
    }

    /// Whether the patch sets or removes the annotation `key`.
    pub(super) fn changes_annotation(&self, key: &str) -> bool {
        self.annotations.contains_key(key)
    }
}

impl ResourcesPatch {
    fn apply(self, old: FunctionResources) -> FunctionResources {
        FunctionResources {
            memory: self.memory.unwrap_or(old.memory),
            cpu: self.cpu.unwrap_or(old.cpu),
            ..old
        }
    }
}

fn merge(mut map: BTreeMap<String, String>, changes: Entries) -> BTreeMap<String, String> {
    for (key, value) in changes {
        match value {
            Some(value) => map.insert(key, value),
            None => map.remove(&key),
        };
    }
    map
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::encoding::any_case;

    fn deployment() -> Value {
        json!({
            "service": "bell", "namespace": "lab", "image": "bell:1", "envProcess": "ring",
            "envVars": {"A": "1", "B": "line\r\n"}, "labels": {"com.openfaas.scale.zero": "True"},
            "annotations": {"note": ""}, "secrets": ["key"], "constraints": ["os == linux"],
            "limits": {"memory": "0.5Gi", "cpu": "1"}, "readOnlyRootFilesystem": true,
        })
    }

    fn spec(deployment: Value) -> FunctionSpec {
        FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "lab").unwrap()
    }

    fn patched(patch: &Value) -> FunctionSpec {
        let patch: FunctionPatch = any_case::from_slice(patch.to_string().as_bytes()).unwrap();
        FunctionSpec::check(&patch.apply(&spec(deployment())), "lab").unwrap()
    }

    #[test]
    fn empty_patch_changes_nothing() {
        assert_eq!(patched(&json!({})), spec(deployment()));
    }

    #[test]
    fn patch_changes_only_the_given_settings() {
        let patch = json!({
            "envProcess": "", "envVars": {"A": null, "C": ""}, "limits": {"cpu": ""}, "secrets": [],
        });
        let mut expected = deployment();
        expected["envProcess"] = Value::Null;
        expected["envVars"] = json!({"B": "line\r\n", "C": ""});
        expected["limits"] = json!({"memory": "0.5Gi"});
        expected["secrets"] = json!([]);
        assert_eq!(patched(&patch), spec(expected));
    }

    #[test]
    fn patch_with_unknown_fields_is_rejected() {
        for patch in [r#"{"label":{}}"#, r#"{"limits":{"disk":"1G"}}"#] {
            assert!(any_case::from_slice::<FunctionPatch>(patch.as_bytes()).is_err());
        }
    }
}
