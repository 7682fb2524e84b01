//! Listing, copying and deleting an app's files.
//!
//! A path that starts with a slash is in a service's container. Any other starts with the name of a volume.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoding::versioned::{Versioned, decode, encode};

/// The path prefix for file operations, followed by a generation. The query is a [`FileRequest`], and the bodies hold
/// the content.
pub const FILES_PREFIX: &str = "/v1/apps/files/";

/// The response header with the total size of the files in a download.
pub const TOTAL_BYTES: &str = "x-bramble-total-bytes";

/// The maximum number of entries in a [`Listing`].
pub const MAX_ENTRIES: usize = 10_000;

/// A controller's request to the node that has the files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRequest {
    /// The service, if the path is in a container.
    pub service: Option<String>,
    /// The path. An empty one lists the volumes.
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
    /// Sends a [`Listing`].
    List,
    /// Sends a file's content.
    Read,
    /// Sends a tar archive.
    Pack {
        /// Whether to follow the path if it is a symbolic link.
        follow_link: bool,
    },
    /// Creates or replaces a file.
    Write {
        /// The entity tag that the file must still have.
        if_match: Option<String>,
    },
    /// Extracts a tar archive.
    Unpack {
        /// Whether the archive holds one file or folder, which is placed by the rules of `docker cp`.
        as_copy: bool,
        /// Whether to use the owners in the archive.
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
    /// Its name.
    pub name: String,
    /// Its type.
    pub kind: EntryKind,
    /// Its size, if it is a file.
    pub bytes: Option<u64>,
    /// Its permission bits.
    pub mode: u32,
    /// The id of its owner.
    pub user: u32,
    /// The id of its group.
    pub group: u32,
    /// When it was last changed, in RFC 3339.
    pub modified: String,
    /// The path that it points to, if it is a link.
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
