//! Drafts: `/api/v1/drafts`, the code that pupils have typed but not saved.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::functions::source::Source;

/// One draft in GET `/api/v1/drafts/{namespace}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListedDraft {
    /// The id of the code editor that wrote the draft.
    pub editor: String,
    /// A number that changes whenever the draft changes.
    pub tag: u64,
    /// The function's short name, or an empty string if the function does not exist yet.
    pub function: String,
    /// The version of the source code that the pupil started from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u64>,
    /// The code.
    pub source: Source,
    /// When the draft was last changed, in RFC 3339 format.
    pub at: String,
}

/// Body of PUT `/api/v1/drafts/{namespace}/{editor}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewDraft {
    /// The function's short name. Omit it if the function does not exist yet.
    #[serde(default)]
    pub function: String,
    /// The version of the source code that the pupil started from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u64>,
    /// The code.
    pub source: Source,
    /// The drafts that this draft replaces, as a map from editor id to draft tag. Each is deleted unless its tag has
    /// changed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replaces: BTreeMap<String, u64>,
}

/// Response to PUT and DELETE `/api/v1/drafts/{namespace}/{editor}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DraftReceipt {
    /// Whether the change has been written to the SD cards. Repeat the request every few seconds until this is true.
    pub stored: bool,
    /// The draft's tag, if the draft exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<u64>,
}
