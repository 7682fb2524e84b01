//! Checks that every language has every text, that every text is used, and that no text is hard-coded outside `web/texts/`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use regex_lite::Regex;
use toml::{Table, Value};

use super::{CATALOGUES, Language};

/// Returns the name and content of each file with this extension in `folder`, and in the subfolders that `include` accepts.
fn files(folder: &str, extension: &str, include: fn(&str) -> bool) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() && include(name) {
            found.extend(files(&format!("{folder}/{name}"), extension, include));
        } else if let Some(name) = name.strip_suffix(extension) {
            found.push((name.to_owned(), fs::read_to_string(&path).unwrap()));
        }
    }
    found
}

pub(crate) fn scripts() -> Vec<(String, String)> {
    files("static", ".js", |folder| folder != "vendor")
}

pub(crate) fn templates() -> Vec<(String, String)> {
    files("templates", ".html", |_| true)
}

/// Returns the first capture group of each match.
fn find(pattern: &Regex, text: &str) -> Vec<String> {
    let found = pattern.captures_iter(text);
    found.map(|found| found[1].to_owned()).collect()
}

fn find_in(files: &[(String, String)], pattern: &str) -> BTreeSet<String> {
    let pattern = Regex::new(pattern).unwrap();
    files.iter().flat_map(|(_, text)| find(&pattern, text)).collect()
}

/// Returns the keys of a language's texts, each with its placeholders.
fn keys(code: &str) -> BTreeMap<String, BTreeSet<String>> {
    let placeholder = Regex::new(r"\{(\w+)\}").unwrap();
    let mut keys = BTreeMap::new();
    for (topic, content) in files(&format!("texts/{code}"), ".toml", |_| false) {
        for (key, text) in content.parse::<Table>().unwrap() {
            // Compare only the plural form's placeholders, because the singular may use a word instead of `{count}`.
            let text = text.get("other").unwrap_or(&text);
            let text = Value::as_str(text).filter(|text| !text.is_empty());
            let text = text.unwrap_or_else(|| panic!("{code}: {topic}.{key} has no text"));
            let placeholders = find(&placeholder, text).into_iter().collect();
            keys.insert(format!("{topic}.{key}"), placeholders);
        }
    }
    keys
}

#[test]
fn every_language_has_every_text_with_the_same_placeholders() {
    let english = keys("en");
    assert!(CATALOGUES.len() > 1 && english.len() > 300);
    for language in CATALOGUES {
        let translated = keys(language.code);
        let all = english.keys().chain(translated.keys());
        let differing: BTreeSet<_> = all
            .filter(|key| english.get(*key) != translated.get(*key))
            .collect();
        assert!(differing.is_empty(), "{}: {differing:#?}", language.code);
    }
}

#[test]
fn used_and_defined_text_keys_match() {
    let in_scripts = find_in(&scripts(), r#"\b(?:t|parts)\("([^"]*)""#);
    let on_the_server = [templates(), files("src", ".rs", |_| false)].concat();
    let on_the_server = find_in(&on_the_server, r#"\.(?:t|t_with|text)\(\s*"([^"]*)""#);
    let used = &in_scripts | &on_the_server;
    let defined: BTreeSet<String> = keys("en").into_keys().collect();
    assert_eq!(&used - &defined, BTreeSet::new(), "used but not defined");
    assert_eq!(&defined - &used, BTreeSet::new(), "defined but not used");

    let plain = Language::default().0.texts.iter();
    let plain = plain.map(|(key, _)| (*key).to_owned()).collect();
    assert_eq!(
        &on_the_server - &plain,
        BTreeSet::new(),
        "plural forms are for scripts"
    );
}

#[test]
fn templates_contain_no_hard_coded_text() {
    let code =
        Regex::new(r"(?s)\{% block signed_in %\}[^\n]*|\{[{%#].*?[}%#]\}|<code>.*?</code>|&\w+;").unwrap();
    let words = Regex::new(r#"(?:>|\b(?:aria-label|title|alt)=")([^<>"]*[A-Za-z]{3}[^<>"]*)[<"]"#).unwrap();
    let hard_coded = templates().into_iter();
    let hard_coded = hard_coded.map(|(name, text)| (name, find(&words, &code.replace_all(&text, ""))));
    let hard_coded: Vec<_> = hard_coded.filter(|(_, words)| !words.is_empty()).collect();
    assert!(hard_coded.is_empty(), "{hard_coded:#?}");
}

#[test]
fn scripts_contain_no_hard_coded_sentences() {
    let sentences = find_in(&scripts(), r#"(?m)^\s*[^/*\s].*["`]([A-Z][a-z]+ [a-z]+[^"`]*)"#);
    assert_eq!(sentences, BTreeSet::new());
}
