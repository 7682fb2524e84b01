//! Listing, copying and deleting an app's files.
//!
//! A path that starts with a slash refers to a service's container. All other paths start with the name of a volume.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoding::versioned::{Versioned, decode, encode};

/// The path prefix for file operations. It is followed by the id (generation) of the app's volume copy. The query
/// string is a [`FileRequest`], and file content is sent in the request or response body.
pub const FILES_PREFIX: &str = "/v1/apps/files/";

/// The response header with the total size of the files in a download.
pub const TOTAL_BYTES: &str = "x-bramble-total-bytes";

/// The maximum number of entries in a folder [`Listing`].
pub const MAX_ENTRIES: usize = 10_000;

/// A controller's request to the node that has the files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRequest {
    /// The service, if the path is in a container.
    pub service: Option<String>,
    /// The path of the file or folder. An empty path lists the app's volumes.
    pub path: String,
    /// The operation to perform.
    pub action: FileAction,
}

impl Versioned for FileRequest {
    const NAME: &'static str = "app file request";
    const VERSION: u32 = 1;
}

impl FileRequest {
    /// Encodes the request as the query of a URL.
    pub fn to_query(&self) -> String {
        URL_SAFE_NO_PAD.encode(encode(self))
    }

    /// Reverses [`Self::to_query`].
    pub fn from_query(query: &str) -> Option<Self> {
        decode(&URL_SAFE_NO_PAD.decode(query).ok()?).ok()
    }
}

/// An operation on a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileAction {
    /// Returns a [`Listing`] of the folder or file.
    List,
    /// Sends a file's content.
    Read,
    /// Sends a tar archive.
    Pack {
        /// Whether to follow the path if it is a symbolic link.
        follow_link: bool,
        /// Whether to mark unreadable files in the archive, instead of failing at the first one.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        skip_unreadable: bool,
    },
    /// Creates or replaces a file.
    Write {
        /// The entity tag that the file must still have.
        if_match: Option<String>,
    },
    /// Extracts a tar archive.
    Unpack {
        /// Whether the archive holds a single file or folder, whose destination is chosen as `docker cp` would.
        as_copy: bool,
        /// Whether to keep the file owners that are recorded in the archive.
        keep_owners: bool,
    },
    /// Deletes a file, a link or a folder.
    Delete {
        /// Whether to delete a folder that is not empty.
        recursive: bool,
    },
}

impl FileAction {
    /// Whether the action modifies files.
    pub fn writes(&self) -> bool {
        !matches!(self, Self::List | Self::Read | Self::Pack { .. })
    }
}

/// The entries of a folder, or a single file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FileListing")]
pub struct Listing {
    /// The entries, by name.
    pub entries: Vec<Entry>,
    /// Whether the folder has more than the 10,000 entries that are listed.
    pub truncated: bool,
}

/// An entry of a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FileEntry")]
pub struct Entry {
    /// The entry's name.
    pub name: String,
    /// The entry's type.
    pub kind: EntryKind,
    /// The size in bytes, if the entry is a file.
    pub bytes: Option<u64>,
    /// The Unix permission bits.
    pub mode: u32,
    /// The owner's user id.
    pub user: u32,
    /// The id of the entry's group.
    pub group: u32,
    /// When the entry was last modified, in RFC 3339 format.
    pub modified: String,
    /// The target path, if the entry is a symbolic link.
    pub target: Option<String>,
}

/// The type of a folder's entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "FileKind")]
pub enum EntryKind {
    /// A regular file.
    File,
    /// A folder.
    Folder,
    /// A symbolic link.
    Link,
    /// A socket, a pipe or a device.
    Other,
}
