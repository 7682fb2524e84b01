//! Embeds the built-in course. The course contains model answers, so it is kept apart from the public static files.

use std::{fmt::Write as _, path::Path};

use crate::{files_below, read, relative_path};

/// Prefixes of linter directives, which are stripped from the embedded files.
const DIRECTIVES: [&str; 2] = ["# mypy:", "# ruff:"];

/// Returns the code that `src/course.rs` includes. The `course` folder is laid out as `LANGUAGE/NN-name/PATH`.
pub(crate) fn to_rust(course: &Path) -> String {
    let mut rust = String::from("&[\n");
    for file in files_below(course) {
        let relative = relative_path(course, &file);
        let parts: Vec<&str> = relative.splitn(3, '/').collect();
        let [language, folder, path] = parts[..] else {
            continue;
        };
        if path.split('/').any(|part| part.starts_with(['.', '_'])) {
            continue;
        }
        let text = read(&file);
        let lines = text.split_inclusive('\n');
        let text: String = lines
            .filter(|line| !DIRECTIVES.iter().any(|start| line.starts_with(start)))
            .collect();
        writeln!(
            rust,
            "File {{ language: {language:?}, folder: {folder:?}, path: {path:?}, text: {text:?} }},"
        )
        .expect("writing to a String cannot fail");
    }
    rust + "]\n"
}
