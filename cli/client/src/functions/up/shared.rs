//! The files that `configuration.copy` adds to every function of a stack file.

use std::{
    io,
    path::{Component, MAIN_SEPARATOR, Path, PathBuf},
};

use super::folder::{self, Listing};
use crate::{failure::Failure, output::out::Out};

/// Collects the file or folder at `path`. Files are keyed by their paths relative to `project`.
///
/// # Errors
/// [`Failure`] if `path` is missing, is not inside the project, or is the whole project.
pub(super) fn list(project: &Path, path: &str, out: &Out) -> Result<Listing, Failure> {
    let unreadable = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => Failure::not_found(format!("configuration.copy: {path} does not exist")),
        _ => Failure::failed(format!("configuration.copy: cannot read {path}: {error}")),
    };
    let outside = || {
        Failure::usage(format!(
            "configuration.copy: `{path}` is not inside the project: specify a file or folder within the \
             stack file's folder"
        ))
    };
    let project = project.canonicalize().map_err(unreadable)?;
    let is_inside = |target: &Path| target != project && target.starts_with(&project);
    let target = normalise(&project.join(path));
    // The second check resolves symbolic links.
    if !is_inside(&target) || !is_inside(&target.canonicalize().map_err(unreadable)?) {
        return Err(outside());
    }
    let name = target.strip_prefix(&project).map_err(|_| outside())?;
    let name = name.to_string_lossy().replace(MAIN_SEPARATOR, "/");
    let mut listing = Listing::default();
    if target.is_file() {
        listing.files.insert(name, target);
    } else {
        listing.add(&format!("{name}/"), folder::list(&target, out)?);
    }
    Ok(listing)
}

/// Resolves `.` and `..` in an absolute path, without accessing the file system.
fn normalise(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => _ = resolved.pop(),
            part => resolved.push(part),
        }
    }
    resolved
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::symlink};

    use super::*;

    #[test]
    fn shared_files_must_be_inside_the_project() {
        let root = tempfile::tempdir().unwrap();
        let project = root.path().join("project");
        fs::create_dir_all(project.join("lib/common")).unwrap();
        fs::create_dir(root.path().join("project-2")).unwrap();
        fs::write(project.join("lib/common/util.py"), "").unwrap();
        symlink("../project-2", project.join("link")).unwrap();
        let files = |path| list(&project, path, &Out::detect()).map(|listing| listing.files);

        for path in ["./lib", "lib/common/", "lib/common/util.py", "other/../lib"] {
            let names: Vec<String> = files(path).unwrap().into_keys().collect();
            assert_eq!(names, ["lib/common/util.py"], "{path}");
        }
        let sibling = root.path().join("project-2").display().to_string();
        for path in ["", ".", "lib/..", "..", "../project-2", &sibling, "link"] {
            let error = files(path).unwrap_err().message;
            assert!(error.contains("is not inside the project"), "{path}: {error}");
        }
        assert!(
            files("missing")
                .unwrap_err()
                .message
                .contains("missing does not exist")
        );
    }
}
