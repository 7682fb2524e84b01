//! Tests running a task's checks against Python programs.

use std::fs;
use std::io::Read;
use std::os::unix::net::UnixListener;
use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{KIT, functions};

/// Runs a check and returns the verdict (`passes`, `no proof` or an explanation) and the program's output.
fn check(program: &str, assertions: Option<&str>) -> (String, String) {
    let folder = TempDir::new().unwrap();
    let [code, socket, check, input] =
        ["code", "socket", "check", "input"].map(|name| folder.path().join(name));
    fs::create_dir(&code).unwrap();
    fs::write(code.join("handler.py"), program).unwrap();
    fs::write(&input, "Ada\n").unwrap();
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
        .envs([KIT])
        .stdin(fs::File::open(input).unwrap())
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    let mut line = String::new();
    if let Ok((mut connection, _)) = listener.accept() {
        connection.read_to_string(&mut line).unwrap();
    }
    let event: Value = serde_json::from_str(&line).unwrap_or_default();
    assert_eq!(result.status.success(), event["type"] != "failure", "{program}");
    let verdict = event["proof"].as_str().or(event["body"].as_str());
    let output = String::from_utf8(result.stdout).unwrap();
    (verdict.unwrap_or("no proof").to_owned(), output)
}

#[test]
fn pupil_program_cannot_bypass_the_assertions_of_a_task() {
    for case in include_str!("checks.txt").split("\n== ").skip(1) {
        let (expected, rest) = case.split_once('\n').unwrap();
        let (program, assertions) = rest.split_once("\n--\n").unwrap();
        let (verdict, _) = check(program, Some(assertions));
        assert!(verdict.starts_with(expected), "{case}\n\n{verdict}");
    }
}

#[test]
fn checked_output_omits_prompts_and_text_printed_by_assertions() {
    let program = "def greet(): print('Hello,', name)\nname = input('Name? ')\ngreet()\nexit()";
    for assertions in [None, Some("greet()")] {
        assert_eq!(check(program, assertions).1, "Hello, Ada\n");
    }
}
