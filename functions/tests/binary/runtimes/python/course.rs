//! Tests the checks of the built-in course against right and wrong answers.
//!
//! The answers in `answers/` are model-labelled, and were written from the instructions alone. The text before a file's
//! first heading starts each of its answers.

use std::fs;

use super::checks::check_with_input;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const GERMAN: [(&str, &str); 3] = [("Welcome", "Willkommen"), ("Hello", "Hallo"), ("world", "Welt")];

/// Returns the input and the assertions of each check, without the advice that ends an assertion.
fn checks(language: &str, task: &str) -> Vec<(String, String)> {
    let text = fs::read_to_string(format!(
        "{ROOT}/../web/course/{language}/{task}/teacher/checks.toml"
    ));
    let file: toml::Table = text.unwrap().parse().unwrap();
    let advice = regex_lite::Regex::new(r#"(?m), "[^"]+\."$"#).unwrap();
    let read = |check: &toml::Value| {
        assert!(check.get("output").is_none(), "only a controller compares output");
        let text = |key: &str| check.get(key).and_then(toml::Value::as_str).unwrap_or_default();
        (
            text("input").to_owned(),
            advice.replace_all(text("python"), "").into_owned(),
        )
    };
    file["check"].as_array().unwrap().iter().map(read).collect()
}

fn first_failure(program: &str, checks: &[(String, String)]) -> Option<String> {
    let mut verdicts = checks
        .iter()
        .map(|(input, python)| check_with_input(program, input, Some(python)).verdict);
    verdicts.find(|verdict| verdict != "passes")
}

#[test]
fn course_passes_right_answers_and_fails_wrong_ones() {
    for folder in fs::read_dir(format!("{ROOT}/../web/course/en")).unwrap() {
        let task = folder.unwrap().file_name().into_string().unwrap();
        // Only a controller can judge this task's example, so `engines::fairness` tests it.
        if task == "03-blink" {
            continue;
        }
        let answers =
            fs::read_to_string(format!("{ROOT}/tests/binary/runtimes/python/answers/{task}.txt")).unwrap();
        assert!(answers.matches("\n== right").count() >= 8 && answers.matches("\n== wrong").count() >= 5);
        let (english, german) = (checks("en", &task), checks("de", &task));
        let (start, answers) = answers.split_once("\n== ").unwrap();
        for answer in answers.split("\n== ") {
            let (label, code) = answer.split_once('\n').unwrap();
            let program = format!("{start}\n{code}");
            let mut failures = vec![first_failure(&program, &english)];
            if german != english {
                let translated = GERMAN
                    .iter()
                    .fold(program, |text, (from, to)| text.replace(from, to));
                failures.push(first_failure(&translated, &german));
            }
            let is_right = label.starts_with("right");
            assert!(
                failures.iter().all(|failure| failure.is_none() == is_right),
                "{task}, {label}: {failures:?}"
            );
        }
    }
}
