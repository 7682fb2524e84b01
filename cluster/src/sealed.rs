//! Encrypted values in the state. Only the controller can encrypt and decrypt them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Sealed data, as text. Safe to store and to show, but not worth showing.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Sealed(pub String);

impl fmt::Debug for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(sealed)")
    }
}
