//! The key-value store: `/api/v1/functions/{namespace}/{name}/kv`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One key in GET `/api/v1/functions/{namespace}/{name}/kv`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeptKey {
    /// The key.
    pub key: String,
    /// The size of the value, in bytes.
    pub bytes: usize,
}

/// Response to GET `/api/v1/functions/{namespace}/{name}/kv/{key}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeptValue {
    /// The key.
    pub key: String,
    /// The value, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The value in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
}

/// Response to GET `/api/v1/functions/{namespace}/{name}/kv-summary`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KvSummary {
    /// The storage in use, in bytes. It includes the keys and a small overhead for each.
    pub used_bytes: u64,
    /// The storage that the function can use, in bytes. This limit shrinks when the namespace has nearly used up its
    /// share of the key-value store.
    pub limit_bytes: u64,
    /// The number of keys.
    pub keys: usize,
    /// The number of keys that match the search.
    pub matches: usize,
    /// The requested page of matches, sorted by key.
    pub entries: Vec<KvPreview>,
}

/// A key with the start of its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KvPreview {
    /// The key.
    pub key: String,
    /// The size of the value, in bytes.
    pub bytes: usize,
    /// The value, if it is text. A long value is cut off, and ends with `…`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<String>,
}
