//! Tests the errors, logs and content types of shell scripts.

use super::{UserFunction, outcome};

fn start(template: &str, script: &str) -> UserFunction {
    let variables = [
        ("handler_template", template),
        ("fprocess", "logged functions runtime shell"),
    ];
    UserFunction::start_with("shell", "60s", &variables, &[("handler.sh", script)])
}

#[test]
fn bash_only_syntax_fails_with_an_explanation() {
    let function = start("", "#!/bin/bash\necho fine\n");
    assert_eq!(function.running.get("").text(), "fine\n");
    assert!(function.log().contains("asks for Bash"));
    let rows = [
        (
            "if [[ -n $(cat) ]]; then echo hi; else echo nobody >&2; fi",
            "bash-syntax",
            "`[[` is Bash syntax",
        ),
        ("pets=(cat dog)", "bash-syntax", "Use `set -- a b c`"),
        (
            "function greet() { echo hi; }",
            "bash-syntax",
            "`function` is Bash syntax",
        ),
        (
            "for ((i = 0; i < 3; i++)); do echo $i; done",
            "bash-syntax",
            "$(seq 10)",
        ),
        ("cat <<< hi", "bash-syntax", "`<<<` is Bash syntax"),
        (
            "echo ${HOME^^}",
            "bash-script",
            "Bad substitution. This script asks for Bash",
        ),
        ("pet = cat", "spaces-in-assignment", "`pet=value`"),
        ("shout hi", "command-not-found", "shout: command not found"),
    ];
    for (version, (line, id, expected)) in (2..).zip(rows) {
        function.save(version, &[("handler.sh", &format!("#!/bin/bash\n{line}\n"))]);
        let response = function.running.post("", b"Ada");
        let (status, location, text) = outcome(&response);
        assert!(
            (status, location) == (500, "handler.sh:2") && text.contains(expected),
            "{line}: {text}"
        );
        assert!(
            response.headers["x-function-error-i18n"].contains(&format!("\"shell.{id}\"")),
            "{line}"
        );
    }
}

#[test]
fn log_lines_are_tagged_only_if_the_run_id_is_valid() {
    let function = start("", "echo response\nprintf unfinished >&2\nexit $(cat)\n");
    for (id, code) in [("0123abcd", b"0"), ("not an id", b"1"), ("ABCDEF012", b"1")] {
        function
            .running
            .request("POST", "/", &[("X-Function-Run", id)], code);
    }
    let expected = [
        "[run 0123abcd] unfinished",
        "[run 0123abcd]",
        "unfinished",
        "[run ABCDEF012] unfinished",
        "[run ABCDEF012] response",
        "[run ABCDEF012]",
    ];
    assert_eq!(function.log().lines().collect::<Vec<_>>(), expected);
}

#[test]
fn handler_template_is_bramble_or_empty() {
    for (template, status, content_type) in [
        ("", 200, "text/html"),
        ("bramble", 200, "text/html"),
        ("node", 500, "text/plain"),
    ] {
        let response = start(template, "echo '<h1>Hi</h1>'").running.get("");
        assert!(
            response.status == status && response.headers["content-type"].starts_with(content_type),
            "{response:?}"
        );
    }
}

#[test]
fn timed_out_script_logs_its_partial_output() {
    let function = start("", "echo so far\nsleep 1000\n");
    let headers = [("X-Timeout", "3s"), ("X-Function-Run", "0123abcd")];
    assert_eq!(function.running.request("GET", "/", &headers, b"").status, 504);
    assert_eq!(function.log(), "[run 0123abcd] so far\n[run 0123abcd]\n");
}
