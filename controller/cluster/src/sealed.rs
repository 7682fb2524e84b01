//! Encrypted values in the state. Only the controller can encrypt and decrypt them.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Encrypted data, as text. It is safe to store and display, but meaningless to a reader.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Sealed(pub String);

impl fmt::Debug for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(sealed)")
    }
}
