//! Decides which files a check starts with: the pupil's code and the teacher's data, without anything that runs wrote.

use std::collections::BTreeMap;

use api::{
    FunctionName,
    functions::source::{DataFile, database_of},
    packages::REQUIREMENTS_FILE,
    tasks::{CHECKS_FILE, INSTRUCTIONS_FILE, TEACHER_FOLDER, is_for_teacher},
};

use super::Task;
use crate::{functions::data::origins, state::State};

/// The extensions of programs.
const PROGRAMS: [&str; 5] = ["py", "js", "mjs", "cjs", "sh"];

/// The extensions of other code that a task may ask pupils to complete.
const OTHER_CODE: [&str; 4] = ["html", "htm", "css", "sql"];

/// The contents that a file has during a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Original {
    /// The hash and size.
    pub file: DataFile,
    /// The text, unless this is a stored data file.
    pub text: Option<String>,
}

fn has_extension(path: &str, extensions: &[&str]) -> bool {
    path.rsplit_once('.')
        .is_some_and(|(_, extension)| extensions.contains(&extension))
}

/// Whether pupils write this file themselves: it is code, or the teacher's folder has a model answer for it.
fn is_written_by_hand(task: Task<'_>, path: &str) -> bool {
    let answer = task.source.file(&format!("{TEACHER_FOLDER}{path}"));
    has_extension(path, &OTHER_CODE) || (answer.is_some() && answer != task.source.file(path))
}

impl Task<'_> {
    /// Returns a text that changes with the data that the task supplies to checks, apart from the `omitted` files. It is
    /// empty if there is none.
    pub(crate) fn data_signature(self, omitted: &[&str]) -> String {
        let mut signature = String::new();
        for path in self.source.source.files.keys().chain(self.source.data.keys()) {
            let is_hidden = is_for_teacher(path) || path == INSTRUCTIONS_FILE;
            let is_code = has_extension(path, &PROGRAMS) || path == REQUIREMENTS_FILE;
            if is_hidden || is_code || omitted.contains(&path.as_str()) || is_written_by_hand(self, path) {
                continue;
            }
            if let Some(file) = self.source.file(path) {
                signature.push_str(path);
                signature.push_str(&file.sha256);
            }
        }
        signature
    }
}

/// Returns the files of a pupil's function that a check must replace, or remove (`None`).
pub fn to_reset(state: &State, name: &FunctionName) -> BTreeMap<String, Option<Original>> {
    let mut files = BTreeMap::new();
    let task = state.task_of(name).filter(|task| task.name != name);
    let (Some(task), Some(function), Ok(copy)) = (task, state.function(name), state.current_source(name))
    else {
        return files;
    };
    // Undo the runs. A file stays as it is if its earlier contents are no longer stored.
    let empty = DataFile::of(&[]).sha256;
    for (path, hashes) in origins::superseded(function) {
        let saved = function.sources().rev().find_map(|version| {
            let text = version.source.files.get(&path).filter(|_| !version.by_run)?;
            let (file, text) = (DataFile::of(text.as_bytes()), Some(text.clone()));
            hashes.contains(&file.sha256).then_some(Original { file, text })
        });
        // A file without an origin may be an upload.
        let is_from_run = origins::find(function, &path).is_some();
        if saved.is_some() || (is_from_run && hashes.iter().all(|hash| *hash == empty)) {
            files.insert(path, saved);
        }
    }
    let starter = task.starter();
    // The program must write the files that the checks read, and an added journal would change the teacher's database.
    let checks = task
        .source
        .source
        .files
        .get(CHECKS_FILE)
        .map_or("", String::as_str);
    for path in copy.source.files.keys().chain(copy.data.keys()) {
        let is_result =
            !is_written_by_hand(task, path) && checks.split(['"', '\'', '\\']).any(|text| text == path);
        if is_result || starter.data.contains_key(database_of(path)) {
            files.insert(path.clone(), None);
        }
    }
    for path in starter.source.files.keys().chain(starter.data.keys()) {
        if is_written_by_hand(task, path) && copy.file(path).is_some() {
            files.retain(|other, original| other != path || original.is_some());
        } else {
            let text = starter.source.files.get(path).cloned();
            files.insert(
                path.clone(),
                starter.file(path).map(|file| Original { file, text }),
            );
        }
    }
    files.retain(|path, original| {
        let current = copy.file(path);
        let is_pupils = path == REQUIREMENTS_FILE || (has_extension(path, &PROGRAMS) && current.is_some());
        !is_pupils && current.as_ref() != original.as_ref().map(|original| &original.file)
    });
    files
}
