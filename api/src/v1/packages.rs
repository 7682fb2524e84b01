//! Python packages: `/api/v1/packages`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A wheel that the bramble stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Wheel {
    /// The file name, such as `cowsay-6.1-py3-none-any.whl`.
    pub file: String,
    /// The SHA-256 of the file, in hexadecimal.
    pub sha256: String,
    /// The size of the file, in bytes.
    pub size_bytes: u64,
    /// Whether a user uploaded the wheel. If false, it was downloaded from a package index.
    pub uploaded: bool,
    /// The functions that use the wheel, as `name.namespace`.
    pub used_by: Vec<String>,
}

/// Response to GET `/api/v1/packages/index`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PackageIndex {
    /// The URLs of the package indexes, with `***` in place of credentials. An empty list means that downloads are
    /// turned off.
    pub urls: Vec<String>,
    /// Whether these are the default indexes.
    pub default: bool,
    /// The Python versions and architectures on the nodes. Wheels must be compatible with these.
    pub pythons: Vec<Python>,
}

/// A Python version on one architecture.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Python {
    /// The version, such as `3.13`.
    pub version: String,
    /// The architecture as written in wheel file names, such as `aarch64` or `armv7l`.
    pub machine: String,
}

/// Body of PUT `/api/v1/packages/index`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPackageIndex {
    /// Up to four addresses, such as `https://user:password@example.org/simple`. Send an empty list to turn downloads
    /// off, or omit the field to use the default indexes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub urls: Option<Vec<String>>,
}
