//! Finds the Compose files of a project, as Docker Compose does.

use std::{
    fs,
    path::{Path, PathBuf},
};

use compose::FILE_VARIABLE;

use super::project::{folder_of, leads_outside};
use crate::{failure::Failure, output::out::Out};

/// The names to look for in a folder, in the order that Docker Compose tries them.
const FILE_NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
const OVERRIDE_NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// Returns the folder of the project that `given` names.
pub(super) fn folder(given: &[PathBuf]) -> &Path {
    match given {
        [] => Path::new("."),
        [folder] if folder.is_dir() => folder,
        [file, ..] => folder_of(file),
    }
}

/// Returns the Compose file, and those that are merged into it. `listed` is the value of [`FILE_VARIABLE`].
///
/// Unlike `docker compose -f`, one file with a standard name does not leave out the files that belong to it, because they
/// often hold its passwords.
pub(super) fn find(
    given: &[PathBuf],
    listed: Option<&str>,
    out: &Out,
) -> Result<(PathBuf, Vec<PathBuf>), Failure> {
    let folder = folder(given);
    let existing = |names: [&str; 4]| {
        let mut files = names.into_iter().map(|name| folder.join(name));
        files.find(|file| file.is_file())
    };
    let names = Vec::from_iter(compose::listed_files(listed.unwrap_or_default()));
    let is_listed = |file: &Path| {
        let file = fs::canonicalize(file).ok();
        let mut files = names.iter().map(|name| fs::canonicalize(folder.join(name)).ok());
        files.any(|other| other == file)
    };
    let named: &[PathBuf] = match given {
        [folder] if folder.is_dir() => &[],
        files => files,
    };
    let is_standard = matches!(named, [file] if FILE_NAMES.iter().any(|name| file.ends_with(name)));
    if let Some((first, others)) = names.split_first()
        && (named.is_empty() || (is_standard && is_listed(&named[0])))
    {
        if let Some(name) = names.iter().find(|name| leads_outside(folder, name)) {
            return Err(Failure::failed(format!(
                "{FILE_VARIABLE} lists {name}, which is outside the folder; name the files on the command line instead"
            )));
        }
        let others = others.iter().map(|name| folder.join(name));
        return Ok((folder.join(first), others.collect()));
    }
    if !names.is_empty() {
        out.note(format!(
            "The files that you named take the place of those in {FILE_VARIABLE}."
        ));
    }
    let file = named.first().cloned().or_else(|| existing(FILE_NAMES));
    let file = file.ok_or_else(|| {
        Failure::not_found(format!(
            "the folder {} has no compose.yaml; specify the Compose file",
            folder.display()
        ))
    })?;
    let overrides = if named.is_empty() || is_standard {
        Vec::from_iter(existing(OVERRIDE_NAMES))
    } else {
        named[1..].to_vec()
    };
    Ok((file, overrides))
}
