//! Checks that `texts/<language>/messages/` translates exactly the messages that the workspace defines.

#![cfg(test)]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use regex_lite::Regex;
use toml::{Table, Value};

/// Maps each message id to either a single text, or a singular and a plural form.
type Messages = BTreeMap<String, Vec<String>>;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Lists the files below `folder` that have this extension. Skips tests, build output and hidden folders.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let path = entry.path();
        let name = path.file_stem().unwrap().to_string_lossy();
        if name.starts_with('.') || ["target", "tests", "testing", "benches"].contains(&&*name) {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|actual| actual == extension) {
            found.push(path);
        }
    }
    found
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap()
}

fn insert(messages: &mut Messages, id: &str, texts: &[String]) {
    let known = messages.entry(id.to_owned()).or_insert_with(|| texts.to_vec());
    assert_eq!(known, texts, "{id} has two different texts");
}

/// Collects every call of `message!` outside tests and comments.
fn english() -> Messages {
    let text = r##"(r#".*?"#|"(?:[^"\\]|\\.)*")"##;
    let call = format!(r#"(?s)^\s*"([^"]+)",\s*(?:{text}|\[\s*{text},\s*{text})"#);
    let call = Regex::new(&call).unwrap();
    let line_break = Regex::new(r"\\\n\s*").unwrap();
    let mut messages = Messages::new();
    for file in files(root(), "rs") {
        let code = read(&file);
        let code = code.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
        let code: Vec<_> = code.filter(|line| !line.trim_start().starts_with("//")).collect();
        let code = code.join("\n");
        for found in code
            .split("message!(")
            .skip(1)
            .filter_map(|rest| call.captures(rest))
        {
            let texts = found.iter().skip(2).flatten();
            let texts = texts.map(|text| line_break.replace_all(text.as_str(), "").into_owned());
            insert(&mut messages, &found[1], &texts.collect::<Vec<_>>());
        }
    }
    messages
}

/// Returns the ids that the portal derives from the names of light signals, store entries and examples.
fn named_ids() -> Vec<String> {
    let named = |feature: &str, folder: &str, extension: &str| -> Vec<String> {
        let id = |file: &PathBuf| format!("{feature}.{}", file.file_stem().unwrap().to_str().unwrap());
        files(&root().join(folder), extension).iter().map(id).collect()
    };
    let mut ids = named("lights", "docs/operating/lights", "svg");
    for extension in ["py", "js", "sh"] {
        ids.extend(named("examples", "web/examples", extension));
    }
    let catalogue = read(&root().join("functions/tests/list.json"));
    let catalogue: serde_json::Value = serde_json::from_str(&catalogue).unwrap();
    let entries = catalogue["functions"].as_array().unwrap().iter();
    for entry in entries.filter(|entry| entry["hidden"] != true) {
        let name = entry["name"].as_str().unwrap();
        ids.extend(["title", "description"].map(|part| format!("catalogue.{name}.{part}")));
        for option in entry["options"].as_array().into_iter().flatten() {
            ids.push(format!(
                "catalogue.{name}.option.{}",
                option["name"].as_str().unwrap()
            ));
            if option["type"] == "select" {
                let choices = option["choices"].as_array().unwrap().iter();
                ids.extend(choices.map(|choice| format!("catalogue.choice.{}", choice.as_str().unwrap())));
            }
        }
    }
    ids
}

fn translations(language: &Path) -> Messages {
    let mut messages = Messages::new();
    for file in files(&language.join("messages"), "toml") {
        for (id, text) in read(&file).parse::<Table>().unwrap() {
            let forms = match &text {
                Value::Table(forms) => vec![&forms["one"], &forms["other"]],
                text => vec![text],
            };
            let texts = forms.iter().map(|form| form.as_str().unwrap().to_owned());
            insert(&mut messages, &id, &texts.collect::<Vec<_>>());
        }
    }
    messages
}

#[test]
fn every_message_is_translated_with_the_same_placeholders() {
    let placeholder = Regex::new(r"\{\{|\\u\{|\{([^{}]*)\}").unwrap();
    let placeholders = |texts: &[String]| -> BTreeSet<String> {
        let found = texts.iter().flat_map(|text| placeholder.captures_iter(text));
        let names = found.filter_map(|found| Some(found.get(1)?.as_str().to_owned()));
        // A message with plural forms needs the `count` argument even if neither form displays it.
        names
            .chain((texts.len() > 1).then(|| "count".to_owned()))
            .collect()
    };
    let mut english = english();
    assert!(english.len() > 100, "only {} messages were found", english.len());
    english.extend(named_ids().into_iter().map(|id| (id, Vec::new())));

    let mut problems = Vec::new();
    let languages = fs::read_dir(root().join("web/texts")).unwrap();
    for language in languages
        .map(|entry| entry.unwrap().path())
        .filter(|path| !path.ends_with("en"))
    {
        let mut translations = translations(&language);
        let mut report =
            |id: &str, problem: &str| problems.push(format!("{}: {id} {problem}", language.display()));
        for (id, texts) in &english {
            let expected = placeholders(texts);
            if expected.iter().any(|name| name.is_empty() || name.contains(':')) {
                report(id, "has a format spec; format the argument instead");
            }
            let Some(translation) = translations.remove(id) else {
                report(id, "has no translation");
                continue;
            };
            let mut found = placeholders(&translation);
            found.extend((texts.len() > 1).then(|| "count".to_owned()));
            if found != expected {
                report(
                    id,
                    &format!("has the placeholders {found:?} instead of {expected:?}"),
                );
            }
        }
        for id in translations.keys() {
            report(id, "is translated, but no message has this id");
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
}
