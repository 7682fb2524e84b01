//! Merges the files of a console run into a function that may have been edited in the meantime.

use std::sync::Arc;

use api::{
    Message,
    functions::source::{DataFiles, MAX_SOURCE_BYTES, RunFiles, Source, is_text},
    message,
};

use super::{FileChanges, check_path};
use crate::{functions::source::SourceVersion, state::State};

/// Console runs may enlarge a function's source files only up to this total size. The rest of the size limit is
/// reserved for the user's edits.
const MAX_GROWN_BYTES: usize = MAX_SOURCE_BYTES / 2;

/// The maximum number of skipped files that are listed by name in the report.
const MAX_REPORTED_FILES: usize = 3;

/// Returns the changes that save the files of `run`, and a report of any skipped files. `written` describes each file
/// that the run wrote. Source files stay source files where possible, and all others become data files.
pub fn merge(
    state: &State,
    current: &SourceVersion,
    run: &RunFiles,
    written: &DataFiles,
) -> (FileChanges, Option<Message>) {
    let function = state.function(&run.function);
    let base = function.and_then(|function| function.sources().find(|saved| saved.covers(run.base)));
    let mut changes = FileChanges {
        by_run: true,
        ..FileChanges::default()
    };
    let mut problems = Vec::new();
    let mut writes_first = Vec::from_iter(&run.changes);
    writes_first.sort_by_key(|(_, contents)| contents.is_none());
    for (path, contents) in writes_first {
        let (text, stored) = (current.source.files.get(path), current.data.get(path));
        // Skip unchanged files. This also makes a repeated request harmless.
        let is_same = match text {
            Some(text) => contents.as_deref() == Some(text.as_bytes()),
            None => written.get(path) == stored.map(|stored| &stored.file),
        };
        if is_same || path.split('/').any(|part| part == "__pycache__") {
            continue;
        }
        // If the base version is no longer in the history, any text file may have been edited.
        let is_edited = text != base.as_ref().and_then(|base| base.source.files.get(path))
            || stored.is_some_and(|stored| stored.version > run.base);
        let source = changes.source.as_ref().unwrap_or(&current.source);
        if let Err(problem) = check_path(source, path) {
            problems.push(problem);
        } else if is_edited {
            problems.push(message!(
                "files.changed-meanwhile",
                "{name} was changed while the program was running, so the newer file remains",
                name = path.as_str()
            ));
        } else if contents.is_none() && !problems.is_empty() {
            // Do not delete the file. The run may have renamed it to a name that was refused, so this could be the only
            // copy.
        } else if let Some(source) = contents
            .as_ref()
            .and_then(|contents| with_text(source, path, contents))
        {
            changes.source = Some(Arc::new(source));
        } else {
            changes.set(current, path, written.get(path).cloned());
        }
    }
    let count = problems.len();
    let report = (count > 0).then(|| {
        let reasons = Message::join("; ", problems.into_iter().take(MAX_REPORTED_FILES));
        message!(
            "files.some-not-kept",
            [
                "1 file was not kept: {reasons}",
                "{count} files were not kept: {reasons}"
            ],
            reasons,
            count
        )
    });
    (changes, report)
}

/// Returns `source` with the contents of the file `path` replaced. Returns `None` if there is no such file, or if
/// `contents` is too large or is not text.
fn with_text(source: &Source, path: &str, contents: &[u8]) -> Option<Source> {
    let bytes = source.bytes() - source.files.get(path)?.len() + contents.len();
    if bytes > source.bytes().max(MAX_GROWN_BYTES) {
        return None;
    }
    let text = str::from_utf8(contents).ok().filter(|text| is_text(text))?;
    let mut source = source.clone();
    source.files.insert(path.to_owned(), text.to_owned());
    Some(source)
}
