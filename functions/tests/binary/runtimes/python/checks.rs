//! Tests running a task's checks against Python programs.

use std::fs;
use std::os::unix::net::UnixListener;
use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};

use super::{KIT, functions};

pub(super) struct Checked {
    /// `passes`, `no proof` or an explanation.
    pub(super) verdict: String,
    output: String,
    events: Vec<Value>,
}

fn check(program: &str, assertions: Option<&str>) -> Checked {
    check_with_input(program, "Ada\n", assertions)
}

pub(super) fn check_with_input(program: &str, typed: &str, assertions: Option<&str>) -> Checked {
    thread_local! {
        static BYTE_CODE: NamedTempFile = {
            let file = NamedTempFile::new().unwrap();
            let compiled = functions().args(["runtime", "python-byte-code"]).output().unwrap();
            fs::write(&file, compiled.stdout).unwrap();
            file
        };
    }
    let folder = TempDir::new().unwrap();
    let [code, socket, check, input] =
        ["code", "socket", "check", "input"].map(|name| folder.path().join(name));
    fs::create_dir(&code).unwrap();
    fs::write(code.join("handler.py"), program).unwrap();
    fs::write(&input, typed).unwrap();
    let assertions = assertions.map(|python| json!({"python": python, "proof": "passes"}));
    fs::write(&check, json!(assertions).to_string()).unwrap();
    let listener = UnixListener::bind(&socket).unwrap();
    listener.set_nonblocking(true).unwrap();
    let result = functions()
        .args(["runtime", "python"])
        .arg(code)
        .env("TMPDIR", folder.path())
        .env("BRAMBLE_CONSOLE", socket)
        .env("BRAMBLE_CONSOLE_CHECK", check)
        .env(
            "BRAMBLE_PYTHON_BYTE_CODE",
            BYTE_CODE.with(|file| file.path().to_owned()),
        )
        .envs([KIT])
        .stdin(fs::File::open(input).unwrap())
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    let connections = listener.incoming().map_while(Result::ok);
    let events: Vec<Value> = connections
        .filter_map(|connection| serde_json::from_reader(connection).ok())
        .collect();
    let event = events.last().cloned().unwrap_or_default();
    assert_eq!(result.status.success(), event["type"] != "failure", "{program}");
    let verdict = event["proof"].as_str().or(event["body"].as_str());
    let output = String::from_utf8(result.stdout).unwrap();
    Checked {
        verdict: verdict.unwrap_or("no proof").to_owned(),
        output,
        events,
    }
}

#[test]
fn pupil_program_cannot_bypass_the_assertions_of_a_task() {
    for case in include_str!("checks.txt").split("\n== ").skip(1) {
        let (expected, rest) = case.split_once('\n').unwrap();
        let (program, assertions) = rest.split_once("\n--\n").unwrap();
        let verdict = check(program, Some(assertions)).verdict;
        assert!(verdict.starts_with(expected), "{case}\n\n{verdict}");
    }
}

#[test]
fn checked_output_omits_prompts_and_text_printed_by_assertions() {
    let program = "def greet(): print('Hello,', name)\nname = input('Name? ')\ngreet()\nexit()";
    for assertions in [None, Some("greet()")] {
        assert_eq!(check(program, assertions).output, "Hello, Ada\n");
    }
}

#[test]
fn check_reports_printed_prompts_the_end_of_input_and_compared_texts() {
    let program = "print('Name? ', end='')\nprint('Hi', input())\nage = input()";
    let dialogue = json!({"type": "dialogue", "prompts": [[0, 6]], "end": 13});
    assert_eq!(check(program, None).events[0], dialogue);
    let compared =
        json!({"type": "compared", "subject": null, "expected": "Ben", "actual": "Hi Ada", "is_part": true});
    assert_eq!(
        check(program, Some("assert 'Ben' in output")).events[..2],
        [dialogue, compared]
    );
}

#[test]
fn input_loop_that_does_not_stop_fails_a_check_of_the_output() {
    for (program, fails) in [
        ("while True: print(input())", true),
        ("while input() != 'ada': pass", true),
        ("while True:\n try: input()\n except: pass", true),
        ("while True:\n try: input()\n except EOFError: break", false),
        ("def ask(): return input()\nprint(ask()); ask()", false),
    ] {
        let verdict = check(program, None).verdict;
        let expected = if fails { "keeps asking" } else { "no proof" };
        assert!(verdict.contains(expected), "{program}\n{verdict}");
    }
}
