//! The function store: functions to deploy with one click, in the format of OpenFaaS stores.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The version of the OpenFaaS store format.
const FORMAT: &str = "0.2.1";

/// The platform names used in stores. `x86_64` and `amd64` are both listed, because clients on a laptop request
/// `x86_64` while users type `amd64`.
const PLATFORMS: [&str; 4] = ["x86_64", "amd64", "arm64", "armhf"];

/// The author of the built-in functions.
const AUTHOR: &str = "Bramble";

/// The built-in functions, as listed by `functions list --json`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Catalogue {
    /// All functions, in display order.
    pub functions: Vec<CatalogueEntry>,
}

/// One built-in function.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct CatalogueEntry {
    /// The function's name, which is its image name without `bramble/`.
    pub name: String,
    /// The display title.
    pub title: String,
    /// A one-sentence description.
    pub sentence: String,
    /// The category: `text`, `pictures`, `numbers`, `network`, `machine` or `pages`.
    #[serde(default)]
    pub category: String,
    /// The icon, as SVG.
    #[serde(default)]
    pub icon: String,
    /// An example request and its response.
    #[serde(default)]
    pub example: serde_json::Value,
    /// The query parameters that the function accepts.
    #[serde(default)]
    pub options: Vec<StoreOption>,
    /// Environment variables for the deployment.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// Labels for the deployment.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Annotations for the deployment.
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
    /// Memory that a replica requests, such as `16Mi`.
    #[serde(default)]
    pub memory: Option<String>,
    /// Whether the function works with a read-only root file system.
    #[serde(default)]
    pub read_only_root: bool,
    /// Whether this entry is a language runtime. Runtimes are not listed in the store.
    #[serde(default)]
    pub hidden: bool,
}

/// Response to GET `/store.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Store {
    /// The format version.
    pub version: String,
    /// The functions.
    pub functions: Vec<StoreEntry>,
}

/// One function in the store. OpenFaaS clients ignore `category`, `memory`, `example` and `options`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoreEntry {
    /// The display title.
    pub title: String,
    /// The function's name.
    pub name: String,
    /// The author.
    #[serde(default)]
    pub author: String,
    /// A one-sentence description.
    #[serde(default)]
    pub description: String,
    /// The image for each platform.
    pub images: BTreeMap<String, String>,
    /// The command that the watchdog runs, if it overrides the image's default.
    #[serde(default)]
    pub fprocess: String,
    /// The URL of the function's documentation.
    #[serde(default, rename = "repo_url")]
    pub repo_url: String,
    /// Whether the function works with a read-only root file system.
    #[serde(default)]
    pub read_only_root_filesystem: bool,
    /// Environment variables for the deployment.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// Labels for the deployment.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Annotations for the deployment.
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
    /// The URL of the icon.
    #[serde(default)]
    pub icon: String,
    /// The category.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub category: String,
    /// The memory request of each replica, such as `16Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<String>,
    /// An example request and response.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub example: serde_json::Value,
    /// The query parameters that the function accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<StoreOption>,
}

/// A query parameter of a function in the store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StoreOption {
    /// The parameter's name.
    pub name: String,
    /// The display name.
    pub label: String,
    /// The type of form field: `select`, `checkbox`, `integer`, `number`, `date` or `text`. Treat unknown types as
    /// `text`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The value that applies if the parameter is omitted. Without a default, the function chooses a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    /// For a `select`, the available values. For a `checkbox`, the off value followed by the on value.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub choices: Vec<String>,
    /// The lowest valid number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<f64>,
    /// The highest valid number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<f64>,
    /// An example value for a `date` or `text` parameter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub example: Option<String>,
}

impl Catalogue {
    /// Converts the catalogue to a store served at `origin`, such as `http://bramble.local`.
    pub fn store(&self, origin: &str) -> Store {
        let entry = |function: &CatalogueEntry| StoreEntry {
            title: function.title.clone(),
            name: function.name.clone(),
            author: AUTHOR.to_owned(),
            description: function.sentence.clone(),
            images: PLATFORMS
                .map(|platform| (platform.to_owned(), format!("bramble/{}:latest", function.name)))
                .into(),
            fprocess: String::new(),
            repo_url: format!("{origin}/ui/store"),
            read_only_root_filesystem: function.read_only_root,
            environment: function.environment.clone(),
            labels: function.labels.clone(),
            annotations: function.annotations.clone(),
            icon: format!("{origin}/store/icons/{}.svg", function.name),
            category: function.category.clone(),
            memory: function.memory.clone(),
            example: function.example.clone(),
            options: function.options.clone(),
        };
        let functions = self.functions.iter().filter(|function| !function.hidden);
        Store {
            version: FORMAT.to_owned(),
            functions: functions.map(entry).collect(),
        }
    }

    /// Returns the icon of the function `name`.
    pub fn icon(&self, name: &str) -> Option<&str> {
        let function = self.functions.iter().find(|function| function.name == name)?;
        (!function.icon.is_empty()).then_some(function.icon.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CATALOGUE: &str = r#"{"v":1,"tools":["cat"],"functions":[{"name":"env","title":"Environment",
        "sentence":"Prints it.","mode":"serializing","icon":"<svg/>","category":"machine","read_only_root":true,
        "memory":"16Mi","example":{"method":"GET"},"options":[{"name":"top","label":"Top","type":"text"}]},
        {"name":"python","title":"Python","sentence":"Runs it.","mode":"direct","hidden":true}]}"#;

    #[test]
    fn store_lists_visible_entries_for_every_platform() {
        let catalogue: Catalogue = serde_json::from_str(CATALOGUE).unwrap();
        let store = serde_json::to_value(catalogue.store("http://bramble.local")).unwrap();
        assert_eq!(store["functions"].as_array().unwrap().len(), 1, "{store}");
        let entry = &store["functions"][0];
        for platform in ["x86_64", "amd64", "arm64", "armhf"] {
            assert_eq!(entry["images"][platform], "bramble/env:latest");
        }
        assert_eq!(entry["icon"], "http://bramble.local/store/icons/env.svg");
        assert_eq!(entry["readOnlyRootFilesystem"], true);
        assert_eq!(entry["description"], "Prints it.");
        assert_eq!(
            entry["options"],
            serde_json::json!([{"name": "top", "label": "Top", "type": "text"}])
        );
        assert_eq!(catalogue.icon("env"), Some("<svg/>"));
        assert_eq!(catalogue.icon("cows"), None);
    }

    #[test]
    fn third_party_store_is_parsed() {
        let other = r#"{"version":"0.2.1","functions":[{"title":"Figlet","name":"figlet","author":"x",
            "description":"d","images":{"arm64":"ghcr.io/x/figlet:latest"},"fprocess":"figlet","repo_url":"u"}]}"#;
        let store: Store = serde_json::from_str(other).unwrap();
        assert_eq!(store.functions[0].images["arm64"], "ghcr.io/x/figlet:latest");
        assert_eq!(store.functions[0].fprocess, "figlet");
    }
}
