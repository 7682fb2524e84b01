//! Compares Bramble's runtimes with OpenFaaS's templates. See README.md.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

mod client;
#[path = "../support/programs.rs"]
#[allow(
    dead_code,
    unreachable_pub,
    reason = "each test program uses its own part of this"
)]
mod programs;
mod reference;
#[path = "../support/mod.rs"]
mod support;
mod table;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;

use crate::client::Outcome;
use crate::programs::Programs;
use crate::reference::Frameworks;
use crate::table::{Function, Results};

/// The read timeout for a response.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The manual page that must describe every allowed difference from the expected results.
const MANUAL: &str = "../../../docs/functions/templates.md";

#[test]
fn responses_match_the_openfaas_templates() {
    let (programs, frameworks) = (Programs::find(), Frameworks::find());
    let mut comparison = Comparison::new("expected/differences.toml");
    for function in table::functions() {
        let actual = run(&programs, &function);
        let reference = frameworks.run(&function);
        let is_classic = matches!(function.template.as_str(), "python3" | "node");
        for ((case, mut actual), reference) in function.cases.iter().zip(actual).zip(reference) {
            if is_classic && reference.headers.is_empty() {
                actual.headers.retain(|line| !line.starts_with("content-type:"));
            }
            // For error pages, compare only the status. Bramble has its own error messages, which other tests check.
            let expected = if reference.is_error_page() && reference.status == actual.status {
                &actual
            } else {
                &reference
            };
            comparison.check(&case.name, &actual.to_string(), &expected.to_string());
        }
    }
    comparison.finish();
}

/// Returns Bramble's response to each case of `function`.
fn run(programs: &Programs, function: &Function) -> Vec<Outcome> {
    let folder = TempDir::new().unwrap();
    write_files(&folder.path().join("1"), function);
    fs::write(folder.path().join("current"), "1").unwrap();
    let is_python = function.template.starts_with("python");
    let mut image = programs.catalogue_entry(if is_python { "python" } else { "javascript" });
    let home = folder.path().to_str().unwrap();
    let settings = [
        ("function_path", home),
        ("TMPDIR", home),
        ("bramble_metrics_port", "0"),
        ("exec_timeout", "60s"),
        ("handler_template", function.template.as_str()),
    ];
    let variables = function
        .env
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    for (name, value) in variables.chain(settings) {
        image["env"][name] = json!(value);
    }
    let running = programs.start(&image);
    function
        .cases
        .iter()
        .map(|case| client::send(running.port(), case))
        .collect()
}

fn write_files(folder: &Path, function: &Function) {
    for (name, text) in &function.files {
        let file = folder.join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
}

/// Compares actual with expected results, allowing only the differences listed in `file`.
struct Comparison {
    file: &'static str,
    /// The result expected from Bramble for each case that is allowed to differ. An entry is removed once it has been
    /// checked.
    exceptions: Results,
    /// The number of cases in `file` for each kind of allowed difference.
    kinds: BTreeMap<String, usize>,
    cases: usize,
    problems: Vec<String>,
}

impl Comparison {
    fn new(file: &'static str) -> Self {
        let kinds: BTreeMap<String, Results> = table::read(file);
        Self {
            file,
            exceptions: kinds
                .values()
                .flatten()
                .map(|(name, result)| (name.clone(), result.clone()))
                .collect(),
            kinds: kinds
                .into_iter()
                .map(|(kind, cases)| (kind, cases.len()))
                .collect(),
            cases: 0,
            problems: Vec::new(),
        }
    }

    fn check(&mut self, name: &str, actual: &str, expected: &str) {
        self.cases += 1;
        let problem = match self.exceptions.remove(name) {
            Some(_) if actual == expected => "no longer differs, so remove it from the list".to_owned(),
            Some(listed) if actual != listed => format!("listed as: {listed}"),
            None if actual != expected => format!("expected: {expected}"),
            _ => return,
        };
        self.problems
            .push(format!("{}  # {problem}", table::line(name, actual)));
    }

    fn finish(mut self) {
        println!(
            "{} cases; exceptions in {}: {:#?}",
            self.cases, self.file, self.kinds
        );
        let unknown = self.exceptions.keys().filter(|name| table::is_selected(name));
        self.problems
            .extend(unknown.map(|name| format!("there is no case `{name}`")));
        let manual = fs::read_to_string(table::path(MANUAL)).unwrap();
        for (kind, &cases) in &self.kinds {
            if cases == 0 || !manual.contains(&format!("| {kind} |")) {
                self.problems
                    .push(format!("`{kind}` needs a case, and a row in {MANUAL}"));
            }
        }
        assert!(self.cases > 0, "no cases were selected");
        let (count, problems) = (self.problems.len(), self.problems.join("\n"));
        assert!(count == 0, "{count} problems (see {}):\n{problems}", self.file);
    }
}
