//! Source code that users deploy in place of an image. It consists of text files for one of the built-in runtimes.
//!
//! The replicated state stores the files by function and version. Nodes fetch the code that their replicas need
//! ([`SourceRequest`]), and a running replica picks up a new version without being replaced.

mod data;
mod journals;

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use data::{
    CACHED_DATA_PREFIX, CALL_FILES_PATH, CODE_ARRIVAL_PREFIX, CallFiles, DATA_PREFIX, DataFile, DataFiles,
    KeptFiles, MAX_DATA_BYTES, MAX_DATA_FILES, RUN_FILES_PATH, RunFiles, check_data_name, check_data_size,
    too_much_data,
};
pub use journals::{database_files, database_of};

use crate::{
    Message, Reason, ToMessage, encoding::versioned::Versioned, functions::images::built_in,
    ids::FunctionName, message,
};

/// The maximum total size of a function's files, including their names, in bytes.
pub const MAX_SOURCE_BYTES: usize = 256 << 10;

/// The maximum number of files per function.
const MAX_FILES: usize = 64;

/// The maximum length of a file's path.
const MAX_NAME: usize = 100;

/// Path on the node-to-node port where the leader takes a [`SourceRequest`].
pub const SOURCE_PATH: &str = "/v1/source";

/// A language that functions can be written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Runtime {
    /// CPython with the standard library.
    Python,
    /// JavaScript in a lightweight engine, without Node.js modules.
    JavaScript,
    /// A POSIX shell with the built-in tools.
    Shell,
}

impl Runtime {
    /// All runtimes, in display order.
    pub const ALL: [Self; 3] = [Self::Python, Self::JavaScript, Self::Shell];

    /// Returns the runtime's built-in image.
    pub fn image(self) -> &'static str {
        match self {
            Self::Python => "bramble/python",
            Self::JavaScript => "bramble/javascript",
            Self::Shell => "bramble/shell",
        }
    }

    /// Returns the runtime whose built-in image is `image`, if any.
    pub fn from_image(image: &str) -> Option<Self> {
        let name = built_in(image)?;
        Self::ALL
            .into_iter()
            .find(|runtime| built_in(runtime.image()) == Some(name))
    }

    /// Returns the name of the required handler file.
    pub fn handler(self) -> &'static str {
        match self {
            Self::Python => "handler.py",
            Self::JavaScript => "handler.js",
            Self::Shell => "handler.sh",
        }
    }

    /// Returns the default memory request of a replica: twice its idle usage.
    pub fn memory_request(self) -> &'static str {
        match self {
            Self::Python => "24Mi",
            Self::JavaScript | Self::Shell => "16Mi",
        }
    }
}

impl fmt::Display for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Python => "Python",
            Self::JavaScript => "JavaScript",
            Self::Shell => "Shell",
        })
    }
}

/// The source code of a function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Source {
    /// The language.
    pub runtime: Runtime,
    /// The contents of each file, by path. Folders are separated by `/`.
    pub files: BTreeMap<String, String>,
}

/// A validation error in a function's source code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum SourceError {
    /// The file with the handler is missing.
    NoHandler(&'static str),
    /// A file name is invalid.
    Name(String),
    /// A file and a folder have the same name.
    Folder(String),
    /// A file contains binary data.
    NotText(String),
    /// Too many files.
    TooMany(usize),
    /// The total size exceeds the limit.
    TooLong(usize),
}

impl ToMessage for SourceError {
    fn message(&self) -> Message {
        match self {
            Self::NoHandler(file) => message!(
                "source.handler-missing",
                "the file {file} is missing; it must contain the handler",
                file
            ),
            Self::Name(name) => message!(
                "source.file-name-invalid",
                "invalid file name `{name}`: use letters, digits, `_`, `-` and `.`, with `/` between folders",
                name
            ),
            Self::Folder(name) => message!(
                "source.file-and-folder",
                "`{name}` cannot be both a file and a folder: rename one of them",
                name
            ),
            Self::NotText(name) => message!(
                "source.file-binary",
                "the file `{name}` contains binary data; source code must be text",
                name
            ),
            Self::TooMany(count) => message!(
                "source.file-count-exceeded",
                "the source code has {count} files, but the limit is {limit}",
                count,
                limit = MAX_FILES
            ),
            Self::TooLong(bytes) => message!(
                "source.size-exceeded",
                "the files total {size} KB, but the limit is {limit} KB",
                size = bytes.div_ceil(1024),
                limit = MAX_SOURCE_BYTES / 1024
            ),
        }
    }
}

impl Source {
    /// Returns the text of `requirements.txt`, or `None` if the file is missing or the language is not Python.
    pub fn requirements(&self) -> Option<&str> {
        let text = self.files.get(crate::packages::REQUIREMENTS_FILE)?;
        (self.runtime == Runtime::Python).then_some(text.as_str())
    }

    /// Validates the files' names, contents and sizes.
    ///
    /// # Errors
    /// Returns the first problem found.
    pub fn check(&self) -> Result<(), SourceError> {
        let handler = self.runtime.handler();
        if !self.files.contains_key(handler) {
            return Err(SourceError::NoHandler(handler));
        }
        if self.files.len() > MAX_FILES {
            return Err(SourceError::TooMany(self.files.len()));
        }
        if let Some(name) = self.files.keys().find(|name| !is_file_name(name)) {
            return Err(SourceError::Name(name.clone()));
        }
        let mut all_folders = self.files.keys().flat_map(|name| folders(name));
        if let Some(name) = all_folders.find(|name| self.files.contains_key(*name)) {
            return Err(SourceError::Folder(name.to_owned()));
        }
        if let Some((name, _)) = self.files.iter().find(|(_, text)| !is_text(text)) {
            return Err(SourceError::NotText(name.clone()));
        }
        match self.bytes() {
            bytes if bytes > MAX_SOURCE_BYTES => Err(SourceError::TooLong(bytes)),
            _ => Ok(()),
        }
    }

    /// Adds a new file, unless that would make the source code invalid. Returns whether the file was added.
    pub fn add_text(&mut self, name: &str, text: String) -> bool {
        self.files.insert(name.to_owned(), text);
        let is_valid = self.check().is_ok();
        if !is_valid {
            self.files.remove(name);
        }
        is_valid
    }

    /// Returns the total size of the files and their names, in bytes.
    pub fn bytes(&self) -> usize {
        self.files
            .iter()
            .map(|(name, text)| name.len() + text.len())
            .sum()
    }
}

/// Whether `text` is free of control characters, which take six bytes each in JSON.
pub fn is_text(text: &str) -> bool {
    !text
        .chars()
        .any(|c| c.is_ascii_control() && !matches!(c, '\t' | '\n' | '\r' | '\x0c'))
}

/// Whether `name` is a valid relative path within the function's directory. Hidden files are reserved for the platform.
pub fn is_file_name(name: &str) -> bool {
    let is_part = |part: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
        !part.is_empty() && !part.starts_with('.') && part.chars().all(is_allowed)
    };
    name.len() <= MAX_NAME && name.split('/').all(is_part)
}

/// Returns the parent folders of `name`, outermost first: `a` and `a/b` for `a/b/c.py`.
pub fn folders(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('/').map(|(end, _)| &name[..end])
}

/// A node's request for the current source code of a function that it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceRequest {
    /// The function.
    pub function: FunctionName,
    /// The function's version, as in the replica's orders. `None` means the newest on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

impl Versioned for SourceRequest {
    const NAME: &'static str = "source request";
    const VERSION: u32 = 1;
}

/// The response to a [`SourceRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceResponse {
    /// Version of the source code.
    pub version: u64,
    /// The source code.
    pub source: Source,
    /// The Python wheels for the function's `requirements.txt`, if the package versions have been locked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packages: Option<crate::packages::WheelsByTarget>,
    /// The data files, which the node fetches from [`DATA_PREFIX`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data: DataFiles,
    /// The code that keeps serving if this cannot be loaded ([`CodeFallback`]).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<Box<SourceResponse>>,
    /// Whether this code has failed its trial, so that `fallback` serves without another attempt.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rejected: bool,
}

/// The source code that worked before a change of code alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeFallback {
    /// Its version. After a run has written files, this equals the version of the new code.
    pub version: u64,
    /// Whether the new code has failed its trial.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rejected: bool,
}

/// The result of loading source code, without running a script or calling a handler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriedCode {
    /// The version of the source code.
    pub version: u64,
    /// The file, line and cause, if it could not be loaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Reason>,
}

impl Versioned for SourceResponse {
    const NAME: &'static str = "source answer";
    const VERSION: u32 = 1;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(files: &[(&str, &str)]) -> Source {
        let file = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        Source {
            runtime: Runtime::Python,
            files: files.iter().map(file).collect(),
        }
    }

    #[test]
    fn source_requires_a_handler_and_safe_file_names() {
        let good = source(&[("handler.py", "x"), ("lib/dice_2.py", ""), ("data.json", "{}")]);
        assert_eq!(good.check(), Ok(()));
        assert_eq!(
            source(&[("main.py", "x")]).check(),
            Err(SourceError::NoHandler("handler.py"))
        );
        for bad in [
            "../evil.py",
            "/etc/passwd",
            "a//b",
            ".hidden",
            "a/.b",
            "a b",
            "",
            "ä.py",
        ] {
            let invalid = source(&[("handler.py", "x"), (bad, "")]);
            assert_eq!(invalid.check(), Err(SourceError::Name(bad.to_owned())));
        }
        let conflicting = source(&[("handler.py", "x"), ("lib", ""), ("lib/dice.py", "")]);
        assert_eq!(conflicting.check(), Err(SourceError::Folder("lib".to_owned())));
    }

    #[test]
    fn binary_files_are_rejected() {
        let text = "# Grüße 🍓\r\n\tprint('hi')\x0c";
        assert_eq!(source(&[("handler.py", text)]).check(), Ok(()));
        let binary = source(&[("handler.py", ""), ("data.bin", "\0\x01")]);
        assert_eq!(binary.check(), Err(SourceError::NotText("data.bin".to_owned())));
    }

    #[test]
    fn runtime_is_identified_by_its_image() {
        for image in [
            "bramble/python",
            "bramble/python:latest",
            "docker.io/bramble/python",
        ] {
            assert_eq!(Runtime::from_image(image), Some(Runtime::Python));
        }
        for image in ["bramble/env", "python", "ghcr.io/bramble/python"] {
            assert_eq!(Runtime::from_image(image), None);
        }
    }

    #[test]
    fn source_size_and_file_count_are_limited() {
        let long = "x".repeat(MAX_SOURCE_BYTES);
        assert!(matches!(
            source(&[("handler.py", &long)]).check(),
            Err(SourceError::TooLong(_))
        ));
        let names: Vec<String> = (0..MAX_FILES).map(|number| format!("f{number}")).collect();
        let mut files: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
        files.push(("handler.py", ""));
        assert_eq!(source(&files).check(), Err(SourceError::TooMany(MAX_FILES + 1)));
    }
}
