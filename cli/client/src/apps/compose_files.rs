//! Finds the Compose files of a project, as Docker Compose does.

use std::path::{Path, PathBuf};

use super::project::{folder_of, leads_outside};
use crate::{failure::Failure, output::out::Out};

/// The variable that lists a folder's Compose files.
pub(super) const FILE_VARIABLE: &str = "COMPOSE_FILE";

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

/// Returns the folder that `given` names, unless it names files.
pub(super) fn folder(given: &[PathBuf]) -> Option<&Path> {
    match given {
        [] => Some(Path::new(".")),
        [folder] if folder.is_dir() => Some(folder),
        _ => None,
    }
}

/// Returns the Compose file, and those that are merged into it. `listed` is the value of [`FILE_VARIABLE`].
pub(super) fn find(
    given: &[PathBuf],
    listed: Option<&str>,
    out: &Out,
) -> Result<(PathBuf, Vec<PathBuf>), Failure> {
    let existing =
        |folder: &Path, names: [&'static str; 4]| names.into_iter().find(|name| folder.join(name).is_file());
    let Some(folder) = folder(given) else {
        if let [file] = given
            && FILE_NAMES.iter().any(|name| file.ends_with(name))
            && let Some(name) = existing(folder_of(file), OVERRIDE_NAMES)
        {
            out.note(format!(
                "Warning: {name} is not merged, because you named a file. To merge it, name the folder or both files."
            ));
        }
        return Ok((given[0].clone(), given[1..].to_vec()));
    };
    let mut names = Vec::from_iter(listed.into_iter().flat_map(|list| list.split([':', ';'])));
    names.retain(|name| !name.is_empty());
    if names.is_empty() {
        let name = existing(folder, FILE_NAMES).ok_or_else(|| {
            Failure::not_found(format!(
                "the folder {} has no compose.yaml; specify the Compose file",
                folder.display()
            ))
        })?;
        names.push(name);
        names.extend(existing(folder, OVERRIDE_NAMES));
    } else if let Some(name) = names.iter().find(|name| leads_outside(folder, name)) {
        return Err(Failure::failed(format!(
            "{FILE_VARIABLE} lists {name}, which is outside the folder; name the files on the command line instead"
        )));
    }
    let mut files = Vec::from_iter(names.into_iter().map(|name| folder.join(name)));
    Ok((files.remove(0), files))
}
