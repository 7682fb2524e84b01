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
