//! Tests how the JavaScript runtime runs scripts and handlers.

mod explanations;
mod logs;
mod map;
mod scripts;
mod templates;

use std::fs;

use super::UserFunction;

/// Starts a JavaScript function with the given environment variables, and sends the function's log to a file.
fn start(variables: &[(&str, &str)], files: &[(&str, &str)]) -> UserFunction {
    let logged = "logged functions runtime javascript";
    let variables = [variables, &[("fprocess", logged)]].concat();
    UserFunction::start_with("javascript", "60s", &variables, files)
}

/// Returns the log as soon as it contains `text`.
fn wait_for_log(function: &UserFunction, text: &str) -> String {
    wait::until(&format!("`{text}` in the log"), || {
        let log = fs::read_to_string(function.folder.path().join("log")).unwrap_or_default();
        if log.contains(text) { Ok(log) } else { Err(log) }
    })
}
