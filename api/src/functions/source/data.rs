//! A function's data files, such as pictures and databases, and the files that a console run or a call leaves behind.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use sha2::{Digest as _, Sha256};

use crate::{Message, Reason, encoding::versioned::Versioned, ids::FunctionName, message, text::hex};

/// The maximum total size of a function's data files, in bytes. Nodes hold them in memory.
pub const MAX_DATA_BYTES: usize = 8 << 20;

/// The maximum number of data files per function.
pub const MAX_DATA_FILES: usize = 100;

/// The maximum length of a data file's path, in bytes.
const MAX_NAME: usize = 200;

/// The path prefix for downloading a data file from a controller's node-to-node port. Append `FUNCTION/SHA-256`.
pub const DATA_PREFIX: &str = "/v1/data/";

/// The path prefix under which a node sends controllers a data file from its memory. Append the SHA-256.
pub const CACHED_DATA_PREFIX: &str = "/v1/cached-data/";

/// The path on the leader's node-to-node port that accepts [`RunFiles`]. Status 503 means that a retry may succeed.
pub const RUN_FILES_PATH: &str = "/v1/run-files";

/// The path on the leader's node-to-node port that accepts [`CallFiles`]. Status 503 without a body means that nothing has
/// happened yet.
pub const CALL_FILES_PATH: &str = "/v1/call-files";

/// The path prefix under which a node responds once its replicas have a version of the code. Append `FUNCTION/VERSION`.
pub const CODE_ARRIVAL_PREFIX: &str = "/v1/code-arrival/";

/// Identifies the contents of a data file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DataFile {
    /// The SHA-256 of the contents, in hexadecimal.
    pub sha256: String,
    /// The size in bytes.
    pub bytes: u64,
}

impl DataFile {
    /// Computes the hash and size of `contents`.
    pub fn of(contents: &[u8]) -> Self {
        Self {
            sha256: hex(&Sha256::digest(contents)),
            bytes: contents.len() as u64,
        }
    }
}

/// Data files by path.
pub type DataFiles = BTreeMap<String, DataFile>;

/// Checks a data file's path. Spaces and non-ASCII letters are allowed, but hidden files are reserved for Bramble.
///
/// # Errors
/// Returns a message that explains the naming rules.
pub fn check_data_name(name: &str) -> Result<(), Message> {
    if name.len() <= MAX_NAME
        && !name.contains(|c: char| c.is_control() || c == '\\')
        && name
            .split('/')
            .all(|part| !part.is_empty() && !part.starts_with('.'))
    {
        return Ok(());
    }
    Err(message!(
        "files.name-invalid",
        "invalid file name `{name}`: use up to {limit} bytes, without backslashes, control characters or a leading dot",
        name = format!("{name:.60}").replace(char::is_control, "?"),
        limit = MAX_NAME
    ))
}

/// Checks the number and the total size of a function's data files.
///
/// # Errors
/// [`too_much_data`].
pub fn check_data_size(count: usize, bytes: u64) -> Result<(), Message> {
    if count <= MAX_DATA_FILES && bytes <= MAX_DATA_BYTES as u64 {
        Ok(())
    } else {
        Err(too_much_data())
    }
}

/// Returns the error for data files that exceed a function's limits.
pub fn too_much_data() -> Message {
    message!(
        "files.function-full",
        "a function can have up to {files} data files with a total of {size} MiB; delete some, or make them smaller",
        files = MAX_DATA_FILES,
        size = MAX_DATA_BYTES >> 20
    )
}

type Changes = BTreeMap<String, Option<Vec<u8>>>;

/// The changes that a program made to its working folder while it ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunFiles {
    /// The function.
    pub function: FunctionName,
    /// The user who started the run. It is empty for a call.
    pub user: String,
    /// The function's source code version when the run started.
    pub base: u64,
    /// The new contents of each file, or `None` if it was deleted. The names have not been checked.
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub changes: BTreeMap<String, Option<Vec<u8>>>,
    /// Whether the program was killed, and so could not finish writing its files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub killed: bool,
    /// Whether the program failed or was stopped, possibly while it was rewriting a file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failed: bool,
    /// The files that a killed program left empty. They are not in `changes`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub emptied: BTreeSet<String>,
    /// Whether some files were too large or unreadable. The leader reports that, and sets the others aside.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
}

fn to_base64<S: Serializer>(changes: &Changes, output: S) -> Result<S::Ok, S::Error> {
    output.collect_map(
        changes
            .iter()
            .map(|(name, contents)| (name, contents.as_ref().map(|bytes| BASE64_STANDARD.encode(bytes)))),
    )
}

fn from_base64<'de, D: Deserializer<'de>>(input: D) -> Result<Changes, D::Error> {
    let mut changes = Changes::new();
    for (name, text) in BTreeMap::<String, Option<String>>::deserialize(input)? {
        let contents = text.map(|text| BASE64_STANDARD.decode(text)).transpose();
        changes.insert(name, contents.map_err(D::Error::custom)?);
    }
    Ok(changes)
}

impl Versioned for RunFiles {
    const NAME: &'static str = "run files";
    const VERSION: u32 = 1;
    /// The previous release sends the same fields with this version if some files were lost.
    const NEWEST: u32 = 2;
    const EXACT: bool = true;
}

/// The changes that a call of a script made to its working folder. They are either stored at once or refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallFiles {
    /// The changes.
    pub run: RunFiles,
    /// The SHA-256 that each changed file had when the call started, unless the file is new.
    pub originals: BTreeMap<String, String>,
}

impl Versioned for CallFiles {
    const NAME: &'static str = "call files";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// The response to [`RunFiles`] and [`CallFiles`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeptFiles {
    /// The source code version that contains the saved files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// The reason why files were not kept, or a notice about the files that they replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Reason>,
}

impl KeptFiles {
    /// Creates a response which reports that no files were saved.
    pub fn failed(reason: Message) -> Self {
        let problem = message!(
            "files.not-kept",
            "the program's files were not kept: {reason}",
            reason
        );
        Self {
            version: None,
            problem: Some(problem.into()),
        }
    }
}

impl Versioned for KeptFiles {
    const NAME: &'static str = "kept files";
    const VERSION: u32 = 1;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_file_names_allow_unicode_but_not_path_traversal() {
        for name in ["Größe (1).csv", "my pictures/cat.PNG", "log 12:30.txt", "猫"] {
            assert!(check_data_name(name).is_ok(), "{name}");
        }
        for name in [
            "",
            "/a",
            "a/",
            "../a",
            "a/../b",
            ".packages",
            "a\\b",
            "a\n",
            &"x".repeat(201),
        ] {
            assert!(check_data_name(name).is_err(), "{name}");
        }
    }
}
