//! Collects a function's files from its folder.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use api::text::{self, ignored::IgnoreRules};

use super::gitignore;
use crate::{failure::Failure, output::out::Out};

/// Maximum total size of the files, the same as the bramble's limit for a build.
const MAX_BYTES: u64 = 64 << 20;

/// Maximum number of file names listed in the notice about skipped files.
const MAX_LISTED: usize = 3;

/// Maps each file's `/`-separated relative path to its location on this computer.
pub(crate) type Files = BTreeMap<String, PathBuf>;

/// The contents of a folder.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// The files that an image build receives.
    pub(super) files: Files,
    /// Those of `files` that source code leaves out. It is empty if the folder has a `.dockerignore`.
    pub(super) git_ignored: BTreeSet<String>,
    /// The files that `.dockerignore` excludes.
    pub(super) docker_ignored: BTreeSet<String>,
}

impl Listing {
    /// Adds the contents of another folder, with `prefix` before their names.
    pub(super) fn add(&mut self, prefix: &str, other: Self) {
        let rename = |name| format!("{prefix}{name}");
        self.files
            .extend(other.files.into_iter().map(|(name, file)| (rename(name), file)));
        self.git_ignored.extend(other.git_ignored.into_iter().map(rename));
        self.docker_ignored
            .extend(other.docker_ignored.into_iter().map(rename));
    }
}

#[derive(Default)]
struct Walk {
    ignored: IgnoreRules,
    listing: Listing,
    /// Entries that are neither files nor folders, such as links and sockets.
    skipped: Vec<String>,
}

/// Returns the files in `folder` that an image build receives.
///
/// # Errors
/// [`Failure`] that names the folder.
pub(crate) fn files(folder: &Path, out: &Out) -> Result<Files, Failure> {
    let files = list(folder, out)?.files;
    check_size(folder, &files)?;
    Ok(files)
}

/// Checks that the bramble accepts this amount of `files` from `folder`.
pub(super) fn check_size(folder: &Path, files: &Files) -> Result<(), Failure> {
    let sizes = files.values().flat_map(fs::metadata).map(|file| file.len());
    if sizes.sum::<u64>() <= MAX_BYTES {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "{} contains more than {} MB of files: list the unnecessary ones in its .dockerignore file",
        folder.display(),
        MAX_BYTES >> 20
    )))
}

/// Lists the contents of `folder`. Links and special files are skipped and reported.
pub(super) fn list(folder: &Path, out: &Out) -> Result<Listing, Failure> {
    let shown = folder.display();
    if !folder.is_dir() {
        return Err(Failure::not_found(format!("folder {shown} does not exist")));
    }
    let ignored = fs::read(folder.join(".dockerignore")).ok();
    let mut walk = Walk {
        ignored: IgnoreRules::parse(&text::decode(ignored.as_deref().unwrap_or_default()).0),
        ..Walk::default()
    };
    let unreadable = |error: io::Error| Failure::failed(format!("cannot read {shown}: {error}"));
    walk.visit(folder, "").map_err(unreadable)?;
    if ignored.is_none() {
        let absolute = folder.canonicalize().map_err(unreadable)?;
        walk.listing.git_ignored = gitignore::ignored(&absolute, walk.listing.files.keys());
    }
    let is_misnamed = |file: &Path| {
        file.strip_prefix(folder)
            .is_ok_and(|name| name.to_str().is_none())
    };
    let mut found = walk.listing.files.iter();
    if let Some((_, file)) =
        found.find(|(name, file)| is_misnamed(file) && !walk.listing.git_ignored.contains(*name))
    {
        return Err(Failure::usage(format!(
            "the name of {} is not valid UTF-8: rename it, or list it in a .dockerignore file",
            file.display()
        )));
    }
    if !walk.skipped.is_empty() {
        let more = match walk.skipped.len().saturating_sub(MAX_LISTED) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        walk.skipped.truncate(MAX_LISTED);
        out.note(format!(
            "{shown}: skipped {}{more}, because links and sockets are not sent",
            walk.skipped.join(", ")
        ));
    }
    Ok(walk.listing)
}

impl Walk {
    fn visit(&mut self, folder: &Path, path: &str) -> io::Result<()> {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let name = format!("{path}{}", entry.file_name().to_string_lossy());
            let kind = entry.file_type()?;
            if kind.is_dir() {
                // Visit ignored folders too, because a later `.dockerignore` rule may re-include some of their files.
                let result = self.visit(&entry.path(), &format!("{name}/"));
                if !self.ignored.is_ignored(&name) {
                    result?;
                }
                continue;
            }
            // The build needs the Dockerfile, even if `.dockerignore` excludes it.
            if self.ignored.is_ignored(&name) && name != "Dockerfile" {
                self.listing.docker_ignored.insert(name);
                continue;
            }
            if !kind.is_file() {
                self.skipped.push(name);
                continue;
            }
            self.listing.files.insert(name, entry.path());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{
        ffi::OsStr,
        os::unix::{ffi::OsStrExt, fs::symlink},
    };

    use super::*;

    #[test]
    fn name_that_is_not_utf8_is_refused_unless_it_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(OsStr::from_bytes(b"caf\xe9.txt")), "").unwrap();
        let refused = files(folder.path(), &Out::detect()).unwrap_err();
        assert!(refused.message.contains("not valid UTF-8"), "{}", refused.message);
        fs::write(folder.path().join(".dockerignore"), "*.txt\n").unwrap();
        assert_eq!(files(folder.path(), &Out::detect()).unwrap().len(), 1);
    }

    #[test]
    fn links_and_ignored_files_are_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let at = |path: &str| folder.path().join(path);
        fs::create_dir_all(at("lib/deep")).unwrap();
        fs::create_dir(at("notes")).unwrap();
        for path in ["Dockerfile", "lib/deep/x.py", "notes/y", "z.log"] {
            fs::write(at(path), path).unwrap();
        }
        symlink("/etc/passwd", at("link")).unwrap();
        fs::write(at(".dockerignore"), "notes\n*.log\nDockerfile\n").unwrap();
        let found = files(folder.path(), &Out::detect()).unwrap();
        let names: Vec<&str> = found.keys().map(String::as_str).collect();
        assert_eq!(names, [".dockerignore", "Dockerfile", "lib/deep/x.py"]);
        assert_eq!(found["lib/deep/x.py"], at("lib/deep/x.py"));
        let missing = files(&at("nowhere"), &Out::detect()).unwrap_err();
        assert!(missing.message.contains("does not exist"), "{}", missing.message);
    }
}
