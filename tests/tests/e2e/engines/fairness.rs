//! Measures how fairly examples judge pupils' answers to teachers' own tasks.
//!
//! The tasks and answers in `tests/tasks` are model-labelled, and were written without sight of the rules. Each task is
//! entered as the form would: with its inputs only. The rules were adjusted to the first two sets, but not to the third.

use std::{fmt::Write as _, fs, path::Path};

use serde::Deserialize;
use serde_json::{Value, json};
use tests::{
    classroom::change,
    demo::{Client, Demo, STEP_TIMEOUT},
};

#[derive(Deserialize)]
struct Task {
    runtime: String,
    inputs: Vec<String>,
    instructions: String,
    answer: String,
    correct: Vec<Answer>,
    wrong: Vec<Answer>,
}

#[derive(Deserialize)]
struct Answer {
    code: String,
    #[serde(default)]
    mistake: String,
}

impl Task {
    fn files(&self, code: &str) -> Value {
        let extension = match self.runtime.as_str() {
            "python" => "py",
            "javascript" => "js",
            _ => "sh",
        };
        let mut checks = String::new();
        for input in &self.inputs {
            _ = writeln!(checks, "[[check]]\nname = 'Example'\ninput = {}", json!(input));
        }
        json!({
            "README.md": self.instructions,
            "teacher/checks.toml": checks,
            format!("teacher/answer.{extension}"): self.answer,
            format!("handler.{extension}"): code,
        })
    }
}

/// Returns the first check that the program in `files` fails.
fn first_failure(teacher: &Client, files: &Value) -> Option<Value> {
    let function = "/api/v1/functions/openfaas-fn/task";
    change(
        teacher,
        "PUT",
        &format!("{function}/source"),
        &json!({"files": files}),
    );
    let response = teacher.post_json(&format!("{function}/check"), &json!({}));
    assert_eq!(response.status, 200, "{}", response.text());
    let checks = response.json()["checks"].take();
    checks
        .as_array()?
        .iter()
        .find(|check| check["passed"] == false)
        .cloned()
}

/// Prints each wrong verdict. Returns how many correct answers failed, and how many wrong ones passed.
fn misjudged(set: &str) -> (usize, usize) {
    let demo = Demo::builder().nodes(1).start();
    let teacher = demo.client().with_timeout(3 * STEP_TIMEOUT);
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tasks").join(set);
    let mut paths = Vec::from_iter(fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()));
    paths.sort();
    let (mut failed, mut passed, mut total) = (0, 0, 0);
    for (index, path) in paths.iter().enumerate() {
        let task: Task = toml::from_str(&fs::read_to_string(path).unwrap()).unwrap();
        let source = json!({"runtime": task.runtime, "files": task.files("")});
        let spec = json!({"service": "task", "annotations": {"bramble.task": "true"}, "source": source});
        change(
            &teacher,
            if index == 0 { "POST" } else { "PUT" },
            "/system/functions",
            &spec,
        );
        let name = path.file_stem().unwrap().display();
        for (number, answer) in task.correct.iter().enumerate() {
            if let Some(check) = first_failure(&teacher, &task.files(&answer.code)) {
                println!(
                    "{name}: correct answer {} fails with {}: {}",
                    number + 1,
                    check["input"],
                    check["error"]
                );
                failed += 1;
            }
        }
        for answer in &task.wrong {
            if first_failure(&teacher, &task.files(&answer.code)).is_none() {
                println!("{name}: an answer passes although it {}", answer.mistake);
                passed += 1;
            }
        }
        total += task.correct.len() + task.wrong.len();
    }
    println!("{set}: of {total} answers, {failed} correct ones fail and {passed} wrong ones pass");
    assert_eq!(total, 160);
    (failed, passed)
}

/// The course's other tasks have only assertions, so the runtime's own tests judge their answers.
#[test]
fn blink_task_passes_right_answers_and_fails_wrong_ones() {
    let demo = Demo::builder().nodes(1).start();
    let teacher = demo.client().with_timeout(3 * STEP_TIMEOUT);
    let read = |path: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap();
    let mut files = json!({"handler.py": ""});
    for file in ["README.md", "teacher/checks.toml", "teacher/answer.py"] {
        files[file] = read(&format!("../web/course/en/03-blink/{file}")).into();
    }
    let source = json!({"runtime": "python", "files": files});
    let spec = json!({"service": "task", "annotations": {"bramble.task": "true"}, "source": source});
    change(&teacher, "POST", "/system/functions", &spec);
    let answers = read("../functions/tests/binary/runtimes/python/answers/03-blink.txt");
    let (start, answers) = answers.split_once("\n== ").unwrap();
    for answer in answers.split("\n== ") {
        let (label, code) = answer.split_once('\n').unwrap();
        files["handler.py"] = format!("{start}\n{code}").into();
        let failure = first_failure(&teacher, &files);
        assert_eq!(
            failure.is_none(),
            label.starts_with("right"),
            "{label}: {failure:?}"
        );
    }
}

mod long {
    use super::misjudged;

    #[test]
    fn first_set_of_tasks_is_judged_fairly() {
        assert_eq!(misjudged("first"), (2, 0));
    }

    #[test]
    fn second_set_of_tasks_is_judged_fairly() {
        assert_eq!(misjudged("second"), (4, 0));
    }

    #[test]
    fn third_set_of_tasks_is_judged_fairly() {
        assert_eq!(misjudged("third"), (8, 3));
    }
}
