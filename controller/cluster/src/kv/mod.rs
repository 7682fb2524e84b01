//! The key-value store, in which each function has data that all of its replicas share.
//!
//! [`plan()`] turns a batch of writes into one command and a response to each write. The log holds the resulting
//! values, so a counter that is incremented a hundred times in one batch is written once. The controller collects the
//! writes and serves HTTP.

mod action;
mod allowance;
pub(crate) mod apply;
mod plan;
mod summary;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fmt,
    hash::{DefaultHasher, Hasher},
    sync::Arc,
};

use api::FunctionName;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::state::State;

pub use action::KvAction;
pub use allowance::Allowances;
pub use plan::{Change, Condition, Plan, Refused, Write, plan};
pub use summary::summary;

/// The maximum length of a key, in characters.
pub const MAX_KEY: usize = 200;

/// The maximum size of a value, in bytes.
pub const MAX_VALUE: usize = 64 << 10;

/// The maximum size of one function's data, in bytes, including keys.
pub const MAX_FUNCTION_BYTES: usize = 1 << 20;

/// The maximum size of the store, in bytes, after a [`crate::BackupAction::Restore`] that is not wrapped in `Admitted`.
/// Normal writes are limited by [`crate::access::shares`] instead.
pub(crate) const MAX_RESTORED: usize = 8 << 20;

/// The bytes added to each entry's size, so that even empty values count towards the limits.
const ENTRY_OVERHEAD: usize = 64;

/// One function's stored data.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Keys {
    /// The revision at which this data last changed.
    pub(crate) revision: u64,
    pub(crate) values: BTreeMap<String, Value>,
}

impl Keys {
    /// All keys with their values, in order.
    pub fn values(&self) -> &BTreeMap<String, Value> {
        &self.values
    }

    pub(crate) fn bytes(&self) -> usize {
        self.values.iter().map(|(key, value)| size(key, value)).sum()
    }
}

/// Returns the size charged for an entry.
fn size(key: &str, value: &Value) -> usize {
    key.len() + value.0.len() + ENTRY_OVERHEAD
}

/// The changes to one function's data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeyChanges {
    /// The data's revision when the new values were computed, or 0 if there was no data.
    pub relies_on: u64,
    /// The new values; `None` deletes a key.
    pub values: BTreeMap<String, Option<Value>>,
}

impl KeyChanges {
    /// Returns the size of these changes in the log, in bytes.
    fn bytes(&self) -> usize {
        let deleted = |key: &str| key.len() + ENTRY_OVERHEAD;
        let values = self.values.iter();
        let bytes = values.map(|(key, value)| value.as_ref().map_or(deleted(key), |value| size(key, value)));
        bytes.sum()
    }
}

/// The bytes stored under a key. They are encoded as base64 in JSON.
#[derive(Clone, PartialEq, Eq)]
pub struct Value(Arc<[u8]>);

impl Value {
    /// The bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the bytes as text, if they are valid UTF-8.
    pub fn text(&self) -> Option<&str> {
        std::str::from_utf8(&self.0).ok()
    }

    /// Returns the `ETag`, which changes with the bytes. A leader with a different version may compute a different tag,
    /// in which case the function has to read the value again.
    pub fn tag(&self) -> String {
        let mut hasher = DefaultHasher::new();
        hasher.write(&self.0);
        format!("\"{:016x}\"", hasher.finish())
    }

    /// Parses the value as an integer.
    fn number(&self) -> Option<i64> {
        self.text()?.trim().parse().ok()
    }
}

impl From<&[u8]> for Value {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }
}

impl fmt::Debug for Value {
    /// Omits the bytes, which are private to the function.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({} bytes)", self.0.len())
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let bytes = STANDARD.decode(text).map_err(serde::de::Error::custom)?;
        Ok(Self(bytes.into()))
    }
}

impl State {
    /// Returns the stored data of the function `name`, if any.
    pub fn keys(&self, name: &FunctionName) -> Option<&Keys> {
        self.kv.get(name).map(Arc::as_ref)
    }
}
