//! Templates for new functions: the files in `web/examples/`. The first line of each file is a comment with its title.
//!
//! Each template includes the `source` and `envVars` for a deployment, so clients other than the portal can use it too.
//! The translations of the templates' comments are in `web/texts/<language>/examples/comments.toml`.

use std::collections::BTreeMap;

use api::{
    Message, MessageId,
    functions::source::{Runtime, Source},
    i18n,
};
use axum::{Json, response::IntoResponse};
use http::{HeaderMap, header};
use serde::Serialize;

use crate::texts::Language;

/// Expands to a list of (runtime, name, code) tuples. Each example's code is read from the file named after it.
macro_rules! examples {
    ($($runtime:ident in $folder:literal, $ending:literal: $($name:literal)+;)+) => {
        &[$($((
            Runtime::$runtime,
            $name,
            include_str!(concat!("../examples/", $folder, "/", $name, $ending)),
        )),+),+]
    };
}

/// All examples, in display order.
const EXAMPLES: &[(Runtime, &str, &str)] = examples! {
    Python in "python", ".py": "hello" "drawing" "dice" "picture" "chart" "page" "form" "counter" "weather" "letters" "light"
        "mandelbrot" "pi" "primes" "password" "amdahl";
    JavaScript in "javascript", ".js": "hello" "dice" "picture" "chart" "page" "form" "counter" "weather" "letters" "light";
    Shell in "shell", ".sh": "hello" "picture" "letters";
};

/// Prefixes of linter directives, which are not shown to users.
const DIRECTIVES: [&str; 4] = ["# mypy:", "# shellcheck ", "/* global ", "/** @"];

/// The first program that a beginner sees. It is shown without its title, so that it is only two lines long.
const STARTER: &str = "hello";

/// An entry in `/ui/examples.json`.
#[derive(Serialize)]
struct Example {
    /// The suggested function name.
    name: &'static str,
    /// A short description, with the id `examples.<name>`.
    #[serde(flatten, with = "i18n::title")]
    title: Message,
    source: Source,
    #[serde(rename = "envVars")]
    env_vars: BTreeMap<&'static str, &'static str>,
}

/// GET `/ui/examples.json`.
pub(crate) async fn list(headers: HeaderMap) -> impl IntoResponse {
    let examples = all(Language::of(&headers));
    ([(header::VARY, "accept-language")], Json(examples))
}

/// Returns the text of a line that contains only a comment.
fn comment(line: &str) -> Option<&str> {
    let line = line.trim_start();
    line.strip_prefix("# ").or_else(|| line.strip_prefix("// "))
}

/// Returns an example's code as users see it.
pub(crate) fn code(name: &str, text: &str, language: Language) -> String {
    let mut code = String::new();
    let title_lines = if name == STARTER { 2 } else { 0 };
    for line in text.lines().skip(title_lines) {
        if DIRECTIVES.iter().any(|start| line.starts_with(start)) {
            continue;
        }
        match comment(line).and_then(|english| Some((english, language.comment(english)?))) {
            Some((english, translation)) => code.push_str(&line.replace(english, translation)),
            None => code.push_str(line),
        }
        code.push('\n');
    }
    code
}

fn env_vars(code: &str) -> BTreeMap<&'static str, &'static str> {
    let mut variables = BTreeMap::from([("handler_template", "bramble"), ("map_mode", "exact")]);
    if code.contains("bramble.map(") {
        // On a slow node, one item of these jobs can take longer than the default limit of ten seconds.
        variables.insert("exec_timeout", "60s");
    }
    variables
}

fn all(language: Language) -> Vec<Example> {
    let example = |&(runtime, name, text): &(Runtime, &'static str, &'static str)| Example {
        name,
        title: Message::from_parts(
            text.lines()
                .next()
                .unwrap_or_default()
                .trim_start_matches(['#', '/', ' ']),
            Some(MessageId {
                id: format!("examples.{name}").into(),
                args: BTreeMap::new(),
            }),
        ),
        source: Source {
            runtime,
            files: BTreeMap::from([(runtime.handler().to_owned(), code(name, text, language))]),
        },
        env_vars: env_vars(text),
    };
    EXAMPLES.iter().map(example).collect()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

    #[test]
    fn every_example_can_be_deployed_and_has_a_title() {
        for example in Language::all().flat_map(all) {
            assert_eq!(example.source.check(), Ok(()), "{}", example.name);
            let first = example.title.chars().next();
            assert!(
                first.is_some_and(char::is_uppercase),
                "{}: {}",
                example.name,
                example.title
            );
        }
    }

    #[test]
    fn only_job_examples_have_a_longer_time_limit() {
        let mut examples = all(Language::default());
        examples.retain(|example| example.env_vars.contains_key("exec_timeout"));
        let names = Vec::from_iter(examples.iter().map(|example| example.name));
        assert_eq!(names, ["mandelbrot", "pi", "primes", "password", "amdahl"]);
    }

    /// Returns the example comments that users see. Comments with indented text are skipped, because they contain code.
    fn comments(language: Language) -> BTreeSet<String> {
        let files = all(language).into_iter().flat_map(|example| example.source.files);
        let text: String = files.map(|(_, code)| code).collect();
        let comments = text.lines().filter_map(comment);
        let prose = comments.filter(|comment| !comment.starts_with(' '));
        prose.map(str::to_owned).collect()
    }

    #[test]
    fn every_example_comment_has_a_translation() {
        let english = comments(Language::default());
        for language in Language::all().filter(|language| language.code() != "en") {
            let keys = language.texts().iter();
            let keys = keys.filter_map(|(key, _)| key.strip_prefix("examples/comments."));
            assert_eq!(keys.map(str::to_owned).collect::<BTreeSet<_>>(), english);
            assert!(comments(language).is_disjoint(&english), "{}", language.code());
        }
    }

    #[test]
    fn labels_quoted_in_comments_exist_in_the_portal() {
        for language in Language::all() {
            for comment in comments(language) {
                for label in comment.split('"').skip(1).step_by(2) {
                    let is_label = language.texts().iter().any(|(_, text)| *text == label);
                    assert!(is_label, "{label} in: {comment}");
                }
            }
        }
    }

    #[test]
    fn every_example_file_is_listed() {
        let folders = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("examples")).unwrap();
        let files = folders.map(|folder| fs::read_dir(folder.unwrap().path()).unwrap().count());
        assert_eq!(files.sum::<usize>(), EXAMPLES.len());
    }
}
