//! Code that pupils have typed but not saved.

use std::sync::Arc;

use api::{Timestamp, source::Source};
use serde::{Deserialize, Serialize};

/// The unsaved code of one function on one device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// The function's short name, or an empty string if the function does not exist yet.
    pub function: String,
    /// Identifies the editor that wrote it.
    pub editor: String,
    /// The version of the source code that the pupil started from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u64>,
    /// The code.
    pub source: Arc<Source>,
    /// When it was last changed.
    pub at: Timestamp,
}
