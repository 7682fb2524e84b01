//! Deploying a function's code, settings and data files together: `/api/v1/folders`.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    FunctionName, Message, Reason,
    functions::{openfaas::FunctionDeployment, source::DataFiles},
    i18n,
};

/// A function as it is in a folder. The body of POST `/api/v1/folders` is this object. If files are `attached`, a zero
/// byte and their contents follow it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Folder {
    /// The settings and the source code, as for `/system/functions`.
    #[schemars(with = "FunctionDeployment")]
    pub deployment: serde_json::Value,
    /// All of the folder's data files, by path.
    #[serde(default, skip_serializing_if = "DataFiles::is_empty")]
    pub data: DataFiles,
    /// The paths of the data files whose contents follow, in that order. The function must already have the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attached: Vec<String>,
    /// Whether to replace the files that runs have changed, even if they are unchanged in the folder.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace_files: bool,
    /// Up to 64 characters that identify the stack file which lists the function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
}

impl Folder {
    /// The maximum size of a request's JSON, in bytes.
    pub const MAX_BYTES: usize = 1 << 20;
}

/// What deploying a folder changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FolderReport {
    /// Whether the function is created.
    pub is_new: bool,
    /// Whether the settings of an existing function change.
    pub changes_settings: bool,
    /// Whether an image replaces the function's source code.
    pub replaces_source: bool,
    /// Whether Python packages still have to be downloaded. Only a check sets this.
    pub fetches_packages: bool,
    /// What happens to the text files and data files.
    pub files: FolderFiles,
    /// The version that is replaced, if it is an edit or somebody else's work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<ReplacedVersion>,
    /// Any change in who can call the function, followed by warnings.
    #[serde(flatten, with = "i18n::notes")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub notes: Vec<Message>,
}

/// The paths of the files that deploying a folder concerns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FolderFiles {
    /// The new files.
    pub added: BTreeSet<String>,
    /// The files that get other contents.
    pub changed: BTreeSet<String>,
    /// The files that have left the folder.
    pub removed: BTreeSet<String>,
    /// The folder's files that are not deployed, because only runs have changed them.
    pub skipped: BTreeSet<String>,
    /// The files that stay although the folder lacks them, because runs wrote them or they were uploaded.
    pub kept: BTreeSet<String>,
    /// The data files whose contents have to be attached.
    pub needed: BTreeSet<String>,
}

impl FolderFiles {
    /// Returns the files that are added, changed or removed.
    pub fn touched(&self) -> impl Iterator<Item = &String> {
        self.added.iter().chain(&self.changed).chain(&self.removed)
    }
}

/// A version that the deployment of a folder replaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReplacedVersion {
    /// Its number, which a rollback accepts.
    pub number: u64,
    /// Its author.
    pub by: String,
    /// Whether it was made in the portal or through another route, after the last deployment of a folder.
    pub is_edit: bool,
    /// Whether that edit was a rollback.
    pub is_rollback: bool,
}

/// Body of POST `/api/v1/folders/check`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckFolders {
    /// Up to 100 folders, without attached files. Each is checked as if those before it had been deployed.
    #[serde(default)]
    pub folders: Vec<Folder>,
    /// Whether to download the folders' Python packages too, which is the only way to check them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fetch_packages: bool,
    /// The stack file, to find the functions that have left it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<ListedFunctions>,
}

impl CheckFolders {
    /// The maximum number of folders.
    pub const MAX_FOLDERS: usize = 100;
}

/// The functions in a stack file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListedFunctions {
    /// The `stack` that its folders are deployed with.
    pub id: String,
    /// All of its functions, including those that are not deployed now.
    pub functions: BTreeSet<FunctionName>,
}

/// Response to POST `/api/v1/folders/check`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckedFolders {
    /// The planned changes for each folder, in the order of the request.
    pub reports: Vec<FolderReport>,
    /// The functions that the stack file deployed, and no longer lists.
    pub unlisted: Vec<FunctionName>,
    /// Why the user cannot build images now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build_refusal: Option<Reason>,
}
