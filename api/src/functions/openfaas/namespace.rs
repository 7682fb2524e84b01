//! The OpenFaaS type for `/system/namespace/{name}`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::null_as_default;

/// The label and annotation that OpenFaaS sets to 1 to mark a function namespace.
const MARK: &str = "openfaas";

/// A namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionNamespace {
    /// The namespace's name.
    #[serde(default, deserialize_with = "null_as_default")]
    pub name: String,
    /// Annotations.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub annotations: BTreeMap<String, String>,
    /// Labels.
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub labels: BTreeMap<String, String>,
}

impl FunctionNamespace {
    /// Adds the label and annotation that official clients use to recognise a function namespace.
    #[must_use]
    pub fn marked(mut self) -> Self {
        for map in [&mut self.annotations, &mut self.labels] {
            map.entry(MARK.to_owned()).or_insert_with(|| "1".to_owned());
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_from_the_official_client_gets_the_openfaas_label() {
        let text = r#"{"name":"lab","annotations":{"openfaas":"1"},"labels":null}"#;
        let sent: FunctionNamespace = serde_json::from_str(text).unwrap();
        assert_eq!(
            serde_json::to_string(&sent.marked()).unwrap(),
            r#"{"name":"lab","annotations":{"openfaas":"1"},"labels":{"openfaas":"1"}}"#
        );
    }
}
