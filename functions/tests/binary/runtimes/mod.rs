//! Tests the language runtimes as their images run them: under the watchdog, with the source code laid out as on a
//! node.

mod examples;
mod handlers;
mod helpers;
mod interactive;
mod javascript;
mod kept_files;
mod kit;
mod limits;
mod mistakes;
mod node;
mod python;
mod reported;
mod shell;
mod svg;
mod trials;
mod versions;
mod working_folder;

use std::fs;
use std::path::Path;

use serde_json::json;
use tempfile::TempDir;

use crate::programs::{HttpResponse, Programs, Running};
use crate::servers::{self, StoredValues};

/// A running function that a user wrote.
struct UserFunction {
    running: Running,
    /// Owns the symlinks in the function's `PATH`.
    programs: Programs,
    folder: TempDir,
    /// The contents of the function's key-value store.
    stored: StoredValues,
}

impl UserFunction {
    /// Starts a runtime with `files` as version 1. `timeout` applies to each call.
    fn start(runtime: &str, timeout: &str, files: &[(&str, &str)]) -> Self {
        Self::start_with(runtime, timeout, &[], files)
    }

    /// Starts a runtime with additional environment variables.
    fn start_with(runtime: &str, timeout: &str, variables: &[(&str, &str)], files: &[(&str, &str)]) -> Self {
        let folder = TempDir::new().unwrap();
        save(&folder, 1, files);
        let home = folder.path().to_owned();
        let (address, stored) = servers::store(move |frames| kept_files::keep(&home, frames));
        let programs = Programs::find();
        // A test can prefix the `fprocess` command with `logged` to send the function's output to a file.
        programs.put_script("logged", r#"exec "$@" >>"$TMPDIR/log" 2>&1"#);
        let mut function = programs.catalogue_entry(runtime);
        let env = function["env"].as_object_mut().unwrap();
        let path = |path: &Path| json!(path.to_str().unwrap());
        env.insert("function_path".to_owned(), path(folder.path()));
        // The lock file is created in `TMPDIR`.
        env.insert("TMPDIR".to_owned(), path(folder.path()));
        env.insert("bramble_metrics_port".to_owned(), json!("0"));
        env.insert("exec_timeout".to_owned(), json!(timeout));
        env.insert("kv_url".to_owned(), json!(address));
        env.insert("Greeting".to_owned(), json!("hello"));
        env.extend(
            variables
                .iter()
                .map(|(name, value)| ((*name).to_owned(), json!(value))),
        );
        Self {
            running: programs.start(&function),
            programs,
            folder,
            stored,
        }
    }

    fn python(code: &str) -> Self {
        Self::start("python", "60s", &[("handler.py", code)])
    }

    fn javascript(code: &str) -> Self {
        Self::start("javascript", "60s", &[("handler.js", code)])
    }

    fn save(&self, version: u32, files: &[(&str, &str)]) {
        save(&self.folder, version, files);
    }

    /// Returns the function's output. The function must have been started through the `logged` wrapper script.
    fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    /// Waits until the function has stored `key`.
    fn wait_for_key(&self, key: &str) {
        wait::until(&format!("{key} to be stored"), || {
            self.stored.lock().contains_key(key)
        });
    }

    fn store_value(&self, key: &str, value: &str) {
        self.stored.lock().insert(key.to_owned(), value.to_owned());
    }
}

/// Writes the files of a source code version and then atomically points `current` at them, as a node does.
fn save(folder: &TempDir, version: u32, files: &[(&str, &str)]) {
    write_folder(folder, &version.to_string(), files);
    point(folder, &version.to_string());
}

fn write_folder(folder: &TempDir, version: &str, files: &[(&str, &str)]) {
    for (name, text) in files {
        let file = folder.path().join(version).join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
}

/// Replaces the file `current`.
fn point(folder: &TempDir, text: &str) {
    let next = folder.path().join("next");
    fs::write(&next, text).unwrap();
    fs::rename(next, folder.path().join("current")).unwrap();
}

/// Returns a response's status, error location and body.
fn outcome(response: &HttpResponse) -> (u16, &str, String) {
    let location = response
        .headers
        .get("x-function-error")
        .map_or("", String::as_str);
    (response.status, location, response.text())
}
