//! Tests that HTTP calls to JavaScript and shell scripts write to a private copy of the function's files.

use std::fs;

use super::UserFunction;

const JAVASCRIPT: &str = r#"
const fs = require("fs");
const name = prompt();
if (name) {
  fs.appendFileSync(`${__dirname}/data/names`, name);
  fs.mkdirSync("new/inner", { recursive: true });
  fs.writeFileSync("new/inner/a", "1");
  fs.renameSync("new/inner/a", "b.json");
  await kv.set(name, require(fs.realpathSync("b.json")));
  while (!(await kv.get("go"))) await new Promise((done) => setTimeout(done, 10));
}
process.stdout.write(fs.readFileSync("data/names"));
"#;

const SHELL: &str = r#"
name=$(cat)
if [ -n "$name" ]; then
  printf $name >> data/names
  kv set $name 1
  until [ "$(kv get go)" = 1 ]; do sleep 0.05; done
fi
cat data/names
"#;

fn start(language: &str, code: &str) -> UserFunction {
    let file = if language == "shell" {
        "handler.sh"
    } else {
        "handler.js"
    };
    let logged = format!("logged functions runtime {language}");
    UserFunction::start_with(
        language,
        "60s",
        &[("fprocess", &logged)],
        &[(file, code), ("data/names", "names:")],
    )
}

/// Returns the number of per-call working folders, or `None` if the runtime has never created any.
fn count_copies(function: &UserFunction) -> Option<usize> {
    Some(
        fs::read_dir(function.folder.path().join(".bramble/calls"))
            .ok()?
            .count(),
    )
}

#[test]
fn files_of_a_call_are_private_until_it_has_ended() {
    for function in &[start("javascript", JAVASCRIPT), start("shell", SHELL)] {
        std::thread::scope(|scope| {
            scope.spawn(|| assert_eq!(function.running.post("", b"Ada").text(), "names:Ada"));
            function.wait_for_key("Ada");
            assert_eq!(function.running.get("").text(), "names:");
            function.store_value("go", "1");
        });
        assert_eq!(function.running.get("").text(), "names:Ada");
    }
}

#[test]
fn read_only_call_copies_no_files() {
    for function in [
        start("javascript", JAVASCRIPT),
        start("shell", "cat data/names 2>/dev/null"),
    ] {
        assert_eq!(function.running.get("").text(), "names:");
        assert_eq!(count_copies(&function), None);
    }
}

#[test]
fn shell_reuses_an_unchanged_working_folder_until_the_runtime_exits() {
    let function = start("shell", "false && echo > file; pwd");
    let folder = function.running.get("").text();
    assert_eq!(function.running.get("").text(), folder);
    assert_eq!(count_copies(&function), Some(1));
    let mut version = 1;
    wait::until("a later runtime to delete the copy", || {
        version += 1;
        function.save(version, &[("handler.sh", "true")]);
        function.running.get("");
        count_copies(&function) == Some(0)
    });
}

#[test]
fn working_folder_is_kept_until_background_commands_exit() {
    let script = r#"[ -e key ] && exit 0
echo later > key
(until [ "$(kv get go)" = 1 ]; do sleep 0.05; done; kv set $(cat key) 1) >/dev/null 2>&1 &"#;
    let function = start("shell", script);
    assert_eq!(function.running.get("").status, 200);
    assert!(function.folder.path().join("2/key").exists());
    // The next runtime must spare the command and its folder.
    assert_eq!(function.running.get("").status, 200);
    function.store_value("go", "1");
    function.wait_for_key("later");
}

#[test]
fn call_fails_if_a_background_command_is_still_writing_a_file() {
    let script = r#"(until [ "$(kv get go)" = 1 ]; do sleep 0.05; done; echo done) >report.txt 2>&1 &"#;
    let function = start("shell", script);
    let response = function.running.get("");
    function.store_value("go", "1");
    assert_eq!(response.status, 500);
    assert!(response.text().contains("still writing report.txt"));
    assert!(!function.folder.path().join("2").exists());
}

#[test]
fn background_command_that_writes_too_late_is_logged() {
    let script = r#"(until [ "$(kv get go)" = 1 ]; do sleep 0.05; done; echo > late) >/dev/null 2>&1 &"#;
    let function = start("shell", script);
    assert_eq!(function.running.get("").status, 200);
    function.store_value("go", "1");
    wait::until("the note", || function.log().contains("after its call had ended"));
    wait::until("the copy to be deleted", || count_copies(&function) == Some(0));
}
