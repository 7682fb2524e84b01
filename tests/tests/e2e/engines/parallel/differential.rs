//! Compares Python's `bramble.map` with the built-in `map`.

use std::collections::BTreeMap;

use serde_json::json;

use super::Editor;

const PRELUDE: &str = "import bramble
pmap = bramble.map if input() == 'bramble' else lambda f, *items, **options: list(map(f, *items))";

const PRINT_NOTICES: &str = "from _bramble import jobs\nprint('notices:', *jobs.logged)";

fn exact_editor() -> Editor {
    Editor::with_variables("python", "handler.py", &json!({"map_mode": "exact"}))
}

/// Runs the programs whose mode starts with `mode`, once with each `map`.
fn compare(editor: &Editor, mode: &str) {
    let programs = include_str!("programs.txt").split("\n== ").skip(1);
    let mut failures = Vec::new();
    for program in programs.filter(|program| program.starts_with(mode)) {
        let mut sections = program.split("\n-- ").map(|text| text.split_once('\n').unwrap());
        let (title, code) = sections.next().unwrap();
        let code = format!("{PRELUDE}\n{code}\n{PRINT_NOTICES}");
        let files: BTreeMap<&str, &str> = sections.chain([("handler.py", code.as_str())]).collect();
        let [expected, actual] =
            ["built-in", "bramble"].map(|map| editor.run_files(&json!(files), map, 120).unwrap());
        let agrees = match title.split_once(" => ") {
            Some((_, notice)) => actual.starts_with(expected.trim_end()) && actual.contains(notice),
            None => actual == expected,
        };
        if !agrees || !expected.ends_with("notices:\n") {
            failures.push(format!("{title}\nexpected: {expected}got: {actual}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn programs_agree_with_the_built_in_map_in_exact_mode() {
    compare(&exact_editor(), "");
}

#[test]
fn programs_with_plain_values_agree_with_the_built_in_map_by_default() {
    compare(&Editor::new("python", "handler.py"), "any");
}

#[test]
fn random_functions_and_items_agree_with_the_built_in_map() {
    let (editor, files) = (
        exact_editor(),
        json!({"handler.py": include_str!("random_maps.py")}),
    );
    for seed in ["1", "2", "3"] {
        let output = editor.run_files(&files, seed, 120).unwrap();
        assert_eq!(output, "compared 900\n", "seed {seed}");
    }
}
