//! Compares Python's `bramble.map` with the built-in `map`.

use std::collections::BTreeMap;

use serde_json::json;

use super::Editor;

const PRELUDE: &str = "import bramble
pmap = bramble.map if input() == 'bramble' else lambda f, *items, **options: list(map(f, *items))";

const PRINT_NOTICES: &str = "from _bramble import jobs\nprint('notices:', *jobs.logged)";

/// Runs each program in `programs.txt` once with `bramble.map` and once with the built-in `map`, and compares the output.
fn programs_give_the_same_results_as_built_in_map(editor: &Editor) {
    let programs = include_str!("programs.txt").split("\n== ").skip(1);
    let mut failures = Vec::new();
    for program in programs {
        let mut sections = program.split("\n-- ").map(|text| text.split_once('\n').unwrap());
        let (title, code) = sections.next().unwrap();
        let code = format!("{PRELUDE}\n{code}\n{PRINT_NOTICES}");
        let files: BTreeMap<&str, &str> = sections.chain([("handler.py", code.as_str())]).collect();
        let [expected, actual] = ["built-in", "bramble"].map(|map| {
            let output = editor.run_files(&json!(files), map, 120).unwrap();
            delete_written_files(editor);
            output
        });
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

fn delete_written_files(editor: &Editor) {
    const WORK: &str = "/api/v1/functions/openfaas-fn/work";
    let client = editor.demo.client();
    let data = client.get(&format!("{WORK}/source")).json()["data"].take();
    for name in data.as_object().into_iter().flat_map(|data| data.keys()) {
        let response = client.send(
            "DELETE",
            &format!("{WORK}/files/{}", name.replace('/', "%2F")),
            "",
        );
        assert!(response.status.is_success(), "{}", response.text());
    }
}

#[test]
fn map_matches_built_in_map() {
    let editor = Editor::new("python", "handler.py");
    random_jobs_give_the_same_results_as_built_in_map(&editor);
    programs_give_the_same_results_as_built_in_map(&editor);
}

fn random_jobs_give_the_same_results_as_built_in_map(editor: &Editor) {
    let files = json!({"handler.py": include_str!("random_maps.py")});
    for seed in ["1", "2", "3"] {
        let output = editor.run_files(&files, seed, 120).unwrap();
        assert_eq!(output, "compared 900\n", "seed {seed}");
    }
}
