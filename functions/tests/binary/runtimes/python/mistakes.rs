//! Tests that common mistakes get the right explanation, in English and German.

use std::collections::{BTreeMap, BTreeSet};

use super::Runtime;

const ENGLISH: &str = include_str!("../../../../src/runtime/python/_bramble/texts.py");
const GERMAN: &str = include_str!("../../../../../web/texts/de/runtime/python.toml");

/// Parses lines that consist of a quoted key, `separator` and a quoted text. Returns the placeholder names in each
/// key's text.
fn placeholders(file: &str, separator: &str) -> BTreeMap<String, BTreeSet<String>> {
    let lines = file.lines().filter_map(|line| line.trim().split_once(separator));
    lines
        .filter(|(key, _)| key.starts_with('"'))
        .map(|(key, text)| {
            let text = text.replace("{{", "");
            let names = text.split('{').skip(1).filter_map(|rest| rest.split_once('}'));
            let key = key.trim_matches('"').trim_start_matches("python.");
            (key.to_owned(), names.map(|(name, _)| name.to_owned()).collect())
        })
        .collect()
}

#[test]
fn every_explanation_is_translated_with_the_same_placeholders() {
    let english = placeholders(ENGLISH, ": ");
    assert!(english.len() > 100);
    assert_eq!(english, placeholders(GERMAN, " = "));
}

#[test]
fn beginners_mistakes_are_explained() {
    let english = placeholders(ENGLISH, ": ");
    let cases: Vec<_> = include_str!("mistakes.txt").split("\n== ").skip(1).collect();
    assert!(cases.len() >= 40);
    let mut failures = Vec::new();
    for case in cases {
        let (expected, code) = case.split_once('\n').unwrap();
        let [line, id, text] = expected.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{expected}");
        };
        let response = Runtime::new(&format!("{code}\n")).post("it's");
        let translation = response.header("x-function-error-i18n").first().map(|json| {
            assert!(json.is_ascii(), "{json}");
            let json: serde_json::Value = serde_json::from_str(json).unwrap();
            let names = json["args"].as_object().unwrap().keys().cloned();
            (
                json["id"].as_str().unwrap().to_owned(),
                names.collect::<BTreeSet<_>>(),
            )
        });
        let is_expected = response.status() == "500"
            && response.header("x-function-error") == [format!("handler.py:{line}")]
            && response.body.starts_with(&format!("handler.py, line {line}: "))
            && response.body.contains(text)
            && translation == (id != "-").then(|| (format!("python.{id}"), english[id].clone()));
        if !is_expected {
            failures.push(format!("{case}\n{response:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn unknown_handler_template_is_rejected() {
    let mut function = Runtime::with_files(&[("handler.py", "print(1)")], &[("handler_template", "node22")]);
    let response = function.post("");
    assert_eq!(response.status(), "500");
    assert!(
        response.body.starts_with("`handler_template` cannot be `node22`"),
        "{response:?}"
    );
}
