//! File operations on a copy, as data. The node has no access to its apps' files, so a tool executes them.
//!
//! Paths are relative to the copy's folder, and contain no control characters.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
};

use api::apps::MAX_PROJECT_BYTES;

use super::storage::{Storage, io_failed};
use crate::engine::EngineError;

/// The folder for files that are about to be renamed or deleted. It is neither moved nor backed up.
pub(super) const STAGING: &str = "staging";

/// Runs each line as a command whose arguments are separated by tabs.
const EXECUTE: &str = "set -f; IFS='\t'; while read -r command; do $command; done </io/commands";

/// Describes each path in one line.
const INSPECT: &str = r#"{ read -r limit; while IFS= read -r path; do
    if [ -L "$path" ]; then echo other
    elif [ -d "$path" ]; then echo folder
    elif ! [ -e "$path" ]; then echo absent
    elif [ -f "$path" ] && set -- $(stat -c '%s %u %g %a' "$path") && [ $1 -le $limit ]; then echo $2 $3 $4 $(sha256sum <"$path")
    else echo other; fi
done; } </io/paths >/io/entries"#;

/// A user id and a group id.
pub(super) type Owner = (u32, u32);

/// The thing at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    Folder,
    File {
        hash: String,
        owner: Owner,
        mode: u32,
    },
    /// A link, a special file, or a file that is too large to have been sent.
    Other,
}

/// The paths that exist.
pub(super) type Entries = BTreeMap<String, Entry>;

impl Entry {
    fn parse(line: &str) -> Option<Self> {
        match Vec::from_iter(line.split(' '))[..] {
            ["folder"] => Some(Self::Folder),
            [user, group, mode, hash, _] => Some(Self::File {
                hash: hash.to_owned(),
                owner: (user.parse().ok()?, group.parse().ok()?),
                mode: u32::from_str_radix(mode, 8).ok()? & 0o777,
            }),
            _ => None,
        }
    }
}

#[derive(Clone)]
pub(super) struct NewFile {
    pub(super) content: Vec<u8>,
    pub(super) owner: Owner,
    pub(super) mode: u32,
}

#[derive(Clone)]
pub(super) enum Operation {
    CreateFolder(String, Owner),
    Write(String, NewFile),
    Rename {
        from: String,
        to: String,
    },
    /// Removes a file or a whole folder, if it exists.
    Remove(String),
    /// Makes all earlier operations durable.
    Sync,
}

/// Writes the input for [`EXECUTE`].
fn write_commands(operations: &[Operation], scratch: &Path) -> io::Result<()> {
    let mut commands = String::new();
    for (index, operation) in operations.iter().enumerate() {
        commands += &match operation {
            Operation::CreateFolder(path, (user, group)) => {
                format!("install\t-d\t-o{user}\t-g{group}\t{path}\n")
            }
            Operation::Write(path, file) => {
                fs::write(scratch.join(index.to_string()), &file.content)?;
                let ((user, group), mode) = (file.owner, file.mode);
                format!("install\t-m{mode:o}\t-o{user}\t-g{group}\t/io/{index}\t{path}\n")
            }
            Operation::Rename { from, to } => format!("mv\t-fT\t{from}\t{to}\n"),
            Operation::Remove(path) => format!("rm\t-rf\t{path}\n"),
            Operation::Sync => "sync\t-f\t.\n".to_owned(),
        };
    }
    fs::write(scratch.join("commands"), commands)
}

impl Storage {
    /// Executes the operations in order, and stops at the first error.
    pub(super) async fn execute(&self, folder: &Path, operations: &[Operation]) -> Result<(), EngineError> {
        let scratch = self.scratch("write")?;
        write_commands(operations, &scratch).map_err(io_failed)?;
        self.run_tool("write", folder, EXECUTE, &scratch).await?;
        // The leader learns from measurements which volumes exist.
        self.measure.notify_one();
        Ok(())
    }

    /// Describes those of the paths that exist.
    pub(super) async fn inspect(
        &self,
        folder: &Path,
        paths: BTreeSet<String>,
    ) -> Result<Entries, EngineError> {
        if paths.is_empty() {
            return Ok(Entries::new());
        }
        // Using the same name as `execute` ends an abandoned tool that is still writing.
        let scratch = self.scratch("write")?;
        let list: String = paths.iter().flat_map(|path| [path.as_str(), "\n"]).collect();
        fs::write(scratch.join("paths"), format!("{MAX_PROJECT_BYTES}\n{list}")).map_err(io_failed)?;
        self.run_tool("write", folder, INSPECT, &scratch).await?;
        let lines = fs::read_to_string(scratch.join("entries")).map_err(io_failed)?;
        let present = paths
            .into_iter()
            .zip(lines.lines())
            .filter(|(_, line)| *line != "absent");
        Ok(present
            .map(|(path, line)| (path, Entry::parse(line).unwrap_or(Entry::Other)))
            .collect())
    }
}
