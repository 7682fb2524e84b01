//! Tasks: functions that a teacher hands out with instructions and checks (docs/teaching/tasks.md).

use crate::{FunctionSpec, Message, message, source::Source};
use toml::de::{DeTable, DeValue};

/// The annotation that makes a function a task, if its value is `true`.
pub const ANNOTATION: &str = "bramble.task";

/// The file with the instructions. Its first heading is the task's title.
pub const INSTRUCTIONS_FILE: &str = "README.md";

/// The folder whose files never reach pupils or replicas.
pub const TEACHER_FOLDER: &str = "teacher/";

/// The file with the checks.
pub const CHECKS_FILE: &str = "teacher/checks.toml";

/// One check of a pupil's program. It has an expected output, assertions, or both.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Check {
    /// What it checks, in words for pupils.
    pub name: String,
    /// The lines that the program reads.
    pub input: String,
    /// The expected output.
    pub output: Option<String>,
    /// Python statements that run after the program, with its variables.
    pub python: Option<String>,
}

/// Whether the function with `spec` is a task.
pub fn is_task(spec: &FunctionSpec) -> bool {
    spec.annotations
        .get(ANNOTATION)
        .is_some_and(|value| value == "true")
}

/// Returns the model answer, which replaces the handler: `teacher/answer.py` for `handler.py`.
pub fn answer(source: &Source) -> Option<&str> {
    let name = source.runtime.handler().replace("handler", "answer");
    source
        .files
        .get(&format!("{TEACHER_FOLDER}{name}"))
        .map(String::as_str)
}

/// Reads a task's checks.
///
/// # Errors
/// A message that names the mistake.
pub fn checks(source: &Source) -> Result<Vec<Check>, Message> {
    let text = source.files.get(CHECKS_FILE).map_or("", String::as_str);
    let table = DeTable::parse(text).map_err(|error| {
        message!(
            "tasks.checks-invalid",
            "{file} is not valid TOML: {error}",
            file = CHECKS_FILE,
            error = error.message()
        )
    })?;
    let entries = table
        .get_ref()
        .get("check")
        .and_then(|list| list.get_ref().as_array());
    let read = |entry: &DeValue<'_>| {
        let field = |key: &str| {
            entry
                .get(key)
                .and_then(|value| value.get_ref().as_str())
                .map(str::to_owned)
        };
        Check {
            name: field("name").unwrap_or_default(),
            input: field("input").unwrap_or_default(),
            output: field("output"),
            python: field("python"),
        }
    };
    Ok(entries
        .into_iter()
        .flatten()
        .map(|entry| read(entry.get_ref()))
        .collect())
}
