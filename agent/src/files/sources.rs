//! Provides local functions with their source code.
//!
//! ```text
//! <home>/hello.openfaas-fn/current          the version that runs: `7`
//! <home>/hello.openfaas-fn/7/handler.py     every replica of `hello` here finds it as /home/app/function/7/handler.py
//! ```
//!
//! `current` is replaced last and atomically, so readers always find a complete version.

use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

use api::{
    FunctionName, Message, NodeId,
    functions::source::{
        DataFiles, MAX_SOURCE_BYTES, Runtime, SOURCE_PATH, SourceRequest, SourceResponse, check_data_name,
        folders,
    },
    leader::sync::DesiredReplica,
    message,
    packages::WheelsByTarget,
};

use crate::{
    engine::{EngineError, Progress, publish_file},
    files::{FunctionFiles, Kind, Needed, create_readable_dir, data::Cache, in_memory, packages},
    folders::remove_folder,
};

/// The number of source code versions kept per function. The current version has priority, then versions in use, then
/// the newest. Versions in use count towards the limit, because a user's program could take the file lock that marks a
/// version as in use.
const MAX_VERSIONS: usize = 4;

/// Source code as files.
#[derive(Debug)]
pub(crate) struct SourceFiles;

/// The source code on this node.
pub(crate) type SourceCode = FunctionFiles<SourceFiles>;

/// Returns the directory that holds the source code of the functions on `node`.
pub fn home(node: NodeId) -> PathBuf {
    in_memory(node).join("sources")
}

/// Returns the version that replicas of `function` on `node` see, or `None` if it has no source code.
pub(crate) fn current(node: NodeId, function: &FunctionName) -> Option<u64> {
    let current = home(node).join(function.to_string()).join("current");
    fs::read_to_string(current).ok()?.parse().ok()
}

/// Returns the newest source version that each function's desired replicas need.
pub(crate) fn wanted<'a>(desired: impl Iterator<Item = &'a DesiredReplica>) -> Needed<SourceFiles> {
    let mut wanted = Needed::<SourceFiles>::new();
    for replica in desired {
        if let Some(version) = replica.source {
            let newest = wanted.entry(replica.spec.name.clone()).or_default();
            *newest = (*newest).max(version);
        }
    }
    wanted
}

impl SourceCode {
    /// Ensures that the source code of `desired` is present, if it has any. Waits while its packages are installed.
    ///
    /// # Errors
    /// Fails if the source code is currently unavailable.
    pub(crate) async fn ensure(
        &self,
        desired: &DesiredReplica,
        progress: &Progress,
    ) -> Result<(), EngineError> {
        let Some(version) = &desired.source else {
            return Ok(());
        };
        loop {
            match self.fetch(&desired.spec.name, version).await {
                Err(EngineError::Refused(reason)) if reason == packages::installing() => progress(reason),
                result => return result,
            }
            self.wait_before_retry().await;
        }
    }
}

impl Kind for SourceFiles {
    const NAME: &'static str = "source code";
    const PATH: &'static str = SOURCE_PATH;
    /// Large enough for source code of the maximum size and its file names, even if half of the characters need
    /// escaping.
    const MAX_RESPONSE_BYTES: usize = 4 * MAX_SOURCE_BYTES;
    type Versions = u64;
    type Request = SourceRequest;
    type Response = SourceResponse;

    fn request(function: FunctionName) -> SourceRequest {
        SourceRequest {
            function,
            version: None,
        }
    }

    fn versions(response: &SourceResponse) -> u64 {
        response.version
    }

    fn wheels(response: &SourceResponse) -> Option<&WheelsByTarget> {
        response.packages.as_ref()
    }

    fn data(response: &SourceResponse) -> Option<&DataFiles> {
        Some(&response.data)
    }

    fn prune(home: &Path) {
        Cache::beside(home).sweep(&DataFiles::new());
    }

    fn unavailable() -> Message {
        message!(
            "replicas.source-unavailable",
            "its source code cannot be fetched because no controller is responding; retrying"
        )
    }

    fn unwritable(path: &Path) -> Message {
        message!(
            "replicas.source-unwritable",
            "failed to store source code in {path}",
            path = path.display()
        )
    }

    fn missing(wanted: &u64, present: &u64) -> Option<Message> {
        (present < wanted).then(|| {
            message!(
                "replicas.source-pending",
                "the latest source code has not reached this Pi yet; retrying"
            )
        })
    }

    /// The wanted version falls when an update is given up.
    fn has_surplus(wanted: &u64, present: &u64) -> bool {
        present > wanted
    }

    fn write(directory: &Path, response: &SourceResponse) -> io::Result<()> {
        let version = directory.join(response.version.to_string());
        let wheels = response.packages.as_ref().map(packages::folders).transpose();
        let wheels = wheels.map_err(io::Error::other)?.unwrap_or_default();
        let list: String = wheels.into_values().map(|folder| folder + "\n").collect();
        let listed = fs::read_to_string(version.join(packages::LIST_FILE)).unwrap_or_default();
        let cache = Cache::beside(directory.parent().unwrap_or(directory));
        let inode = |path: PathBuf| fs::metadata(path).map(|found| found.ino()).ok();
        let has_data = response
            .data
            .iter()
            .all(|(name, file)| inode(version.join(name)) == inode(cache.path(file)));
        // Compare the contents, because a bramble that this node belonged to earlier may have used the same version
        // number for different code.
        if !contains_files(&version, &response.source.files) || listed != list || !has_data {
            let staging = directory.join(".unfinished");
            // Remove any staging folder left by an interrupted write.
            remove_folder(&staging)?;
            create_readable_dir(&staging)?;
            for (name, text) in &response.source.files {
                write_readable(&prepare_path(&staging, name)?, text)?;
            }
            for (name, file) in &response.data {
                fs::hard_link(cache.path(file), prepare_path(&staging, name)?)?;
            }
            if !list.is_empty() {
                write_readable(&staging.join(packages::LIST_FILE), &list)?;
            }
            remove_folder(&version)?;
            fs::rename(&staging, &version)?;
        }
        publish_file(
            &directory.join("current"),
            response.version.to_string().as_bytes(),
        )?;
        remove_old(directory, response.version)
    }
}

fn contains_files(directory: &Path, files: &BTreeMap<String, String>) -> bool {
    let is_identical = |(name, text): (&String, &String)| {
        let actual = fs::read(directory.join(name));
        actual.is_ok_and(|actual| actual == text.as_bytes())
    };
    files.iter().all(is_identical)
}

/// Creates the folders for the file `name`, and returns its path.
fn prepare_path(directory: &Path, name: &str) -> io::Result<PathBuf> {
    check_data_name(name).map_err(io::Error::other)?;
    for folder in folders(name) {
        create_readable_dir(&directory.join(folder))?;
    }
    Ok(directory.join(name))
}

fn write_readable(file: &Path, text: &str) -> io::Result<()> {
    fs::write(file, text)?;
    fs::set_permissions(file, Permissions::from_mode(0o444))
}

/// Whether a replica is running the code in the folder `version`. A replica's watchdog signals this by locking the
/// handler file.
pub(super) fn is_in_use(version: &Path) -> bool {
    Runtime::ALL
        .iter()
        .filter_map(|runtime| fs::File::open(version.join(runtime.handler())).ok())
        .any(|handler| handler.try_lock().is_err())
}

fn remove_old(directory: &Path, current: u64) -> io::Result<()> {
    let mut versions = Vec::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        versions.extend(name.to_str().and_then(|name| name.parse::<u64>().ok()));
    }
    versions.retain(|version| *version != current);
    versions.sort_by_cached_key(|version| (is_in_use(&directory.join(version.to_string())), *version));
    for old in versions.iter().rev().skip(MAX_VERSIONS - 1) {
        fs::remove_dir_all(directory.join(old.to_string()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use api::functions::source::Source;

    use super::*;

    fn write(directory: &Path, version: u64, files: &[(&str, &str)]) -> io::Result<()> {
        let file = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        let source = Source {
            runtime: Runtime::Python,
            files: files.iter().map(file).collect(),
        };
        SourceFiles::write(
            directory,
            &SourceResponse {
                version,
                source,
                packages: None,
                data: DataFiles::new(),
                fallback: None,
                is_rejected: false,
            },
        )
    }

    #[test]
    fn new_source_version_is_written_beside_the_old_one() {
        let directory = tempfile::tempdir().unwrap();
        let read = |name: &str| fs::read_to_string(directory.path().join(name)).unwrap();
        write(
            directory.path(),
            7,
            &[("handler.py", "old"), ("lib/dice/d6.py", "6")],
        )
        .unwrap();
        assert_eq!(
            (read("current"), read("7/lib/dice/d6.py")),
            ("7".to_owned(), "6".to_owned())
        );
        write(directory.path(), 9, &[("handler.py", "new")]).unwrap();
        assert_eq!(read("current"), "9");
        assert_eq!(
            (read("7/handler.py"), read("9/handler.py")),
            ("old".to_owned(), "new".to_owned())
        );
        // A restarted agent writes the same version again.
        write(directory.path(), 9, &[("handler.py", "new")]).unwrap();
        assert_eq!(read("current"), "9");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 3);
    }

    #[test]
    fn source_code_is_read_only_and_readable_by_any_user() {
        let directory = tempfile::tempdir().unwrap();
        write(directory.path(), 7, &[("lib/dice.py", "6"), ("handler.py", "")]).unwrap();
        let mode = |name: &str| {
            let metadata = fs::metadata(directory.path().join(name)).unwrap();
            metadata.permissions().mode() & 0o777
        };
        assert_eq!((mode("7"), mode("7/lib")), (0o755, 0o755));
        assert_eq!((mode("current"), mode("7/lib/dice.py")), (0o444, 0o444));
    }

    #[test]
    fn only_the_newest_source_versions_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        for version in [8, 9, 10, 11, 100] {
            write(directory.path(), version, &[("handler.py", "")]).unwrap();
        }
        let left =
            [8, 9, 10, 11, 100].map(|version: u64| directory.path().join(version.to_string()).exists());
        assert_eq!(left, [false, true, true, true, true]);
    }

    #[test]
    fn source_code_from_a_previous_bramble_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        for version in 10..14 {
            write(directory.path(), version, &[("handler.py", "theirs")]).unwrap();
        }
        for version in [7, 13] {
            write(directory.path(), version, &[("handler.py", "ours")]).unwrap();
            let handler = directory.path().join(format!("{version}/handler.py"));
            assert_eq!(fs::read_to_string(handler).unwrap(), "ours");
        }
    }

    #[test]
    fn path_traversal_fails_and_keeps_the_previous_version() {
        let directory = tempfile::tempdir().unwrap();
        write(directory.path(), 7, &[("handler.py", "")]).unwrap();
        assert!(write(directory.path(), 8, &[("../../evil", "1")]).is_err());
        assert_eq!(fs::read_to_string(directory.path().join("current")).unwrap(), "7");
        write(directory.path(), 8, &[("handler.py", "")]).unwrap();
        assert!(!directory.path().join(".unfinished").exists());
    }
}
