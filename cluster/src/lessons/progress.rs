//! The latest results of pupils' programs.

use api::Timestamp;
use serde::{Deserialize, Serialize};

/// The latest results of one function.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// When a result last changed.
    pub at: Timestamp,
}
