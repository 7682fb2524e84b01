//! Tests that errors in user code are reported with a line number and an explanation.

use super::{UserFunction, outcome};

#[test]
fn shell_errors_report_the_line_and_an_explanation() {
    let function = UserFunction::start("shell", "60s", &[("handler.sh", "echo fine\n")]);
    assert_eq!(function.running.get("").text(), "fine\n");
    let cases = [
        ("echo fine\n\nshout loud\n".to_owned(), 3, "shout: "),
        ("if true; then\n  echo 1\n".to_owned(), 3, "Syntax error: "),
        (
            "echo 1 >/nowhere/file\n".to_owned(),
            1,
            "cannot create /nowhere/file",
        ),
    ];
    assert_explained(&function, "handler.sh", &cases);

    function.save(9, &[("handler.sh", "cat nothing\n")]);
    let response = function.running.get("");
    let (status, location, text) = outcome(&response);
    assert!(
        (status, location) == (500, "")
            && text.starts_with("handler.sh failed (exit status: 1). cat: nothing: "),
        "{status} {location} {text}"
    );
}

#[test]
fn python_errors_report_the_line_and_an_explanation() {
    let function = UserFunction::python("def handle(req):\n    return 'fine'\n");
    assert_eq!(function.running.get("").text(), "fine");
    let head = "def handle(event, context):\n";
    let in_handler = |line: &str| format!("{head}    {line}\n");
    let cases = [
        (
            format!("{head}    name = 1\n    return nmae\n"),
            3,
            "`nmae` is not defined. Did you mean `name`?",
        ),
        (in_handler("if True"), 2, "syntax error: "),
        (
            format!("{head}return 1\n"),
            2,
            "the indentation is wrong: expected an indented block",
        ),
        (
            format!(
                "def greet(name):\n    return name\n\n{}",
                in_handler("return greet()")
            ),
            5,
            "`greet` was called with the wrong arguments.",
        ),
        (
            "def handle():\n    return 1\n".to_owned(),
            1,
            "`handle` has the wrong parameters. Define it as `def handle(event, context):`",
        ),
        (
            in_handler("return event.query['name']"),
            2,
            "the key 'name' does not exist.",
        ),
        (in_handler("return [1][1]"), 2, "the index is out of range."),
        (
            in_handler("return 1 / 0"),
            2,
            "a number cannot be divided by zero.",
        ),
        (
            format!("import no_such_module\n{}", in_handler("return 1")),
            1,
            "the module `no_such_module` is not available.",
        ),
        (
            "def hello(event, context):\n    return 1\n".to_owned(),
            1,
            "the function `handle` is missing.",
        ),
        (
            in_handler("return {1, 2}"),
            1,
            "`handle` returned a value of type `set`, which cannot be sent",
        ),
        (
            in_handler("return 'Hello ' + event.body"),
            2,
            "a string and bytes cannot be combined.",
        ),
        (
            in_handler("raise ValueError('the pump is off')"),
            2,
            "ValueError: the pump is off.",
        ),
        (
            in_handler("open('/dev/full', 'wb', 0).write(b'x')"),
            2,
            "there is no space left for files",
        ),
        (
            in_handler("return 'x' * 10**17"),
            2,
            "there is not enough memory.",
        ),
        (
            format!(
                "import resource\n{head}    resource.setrlimit(resource.RLIMIT_DATA, (64 << 20, -1))\n    all = []\n    while True:\n        all.append(bytes(100))\n"
            ),
            6,
            "there is not enough memory.",
        ),
    ];
    assert_explained(&function, "handler.py", &cases);
}

#[test]
fn javascript_errors_report_the_line_and_an_explanation() {
    let function = UserFunction::javascript("module.exports = () => 'fine'");
    assert_eq!(function.running.get("").text(), "fine");
    let in_handler = |line: &str| format!("module.exports = async (event, context) => {{\n  {line}\n}};\n");
    let cases = [
        (
            in_handler("const name = 1; return nmae;"),
            2,
            "`nmae` is not defined. Did you mean `name`?",
        ),
        (in_handler("if (true {"), 2, "syntax error: "),
        (
            in_handler("return event.bdy.length;"),
            2,
            "the value before `.length` is undefined.",
        ),
        (
            in_handler("return event.boddy();"),
            2,
            "`event.boddy` is not a function.",
        ),
        (
            in_handler("return JSON.parse('{');"),
            2,
            "this is not valid JSON: ",
        ),
        (
            in_handler("const a = 1; a = 2;"),
            2,
            "`a` is declared with `const` and cannot be changed.",
        ),
        (
            in_handler("const f = () => f() + 1; return f();"),
            2,
            "the calls are nested too deeply. If a function keeps calling itself, check that it stops, or use a loop instead.",
        ),
        (
            in_handler("throw new Error('the pump is off');"),
            2,
            "the pump is off.",
        ),
        (
            in_handler("await kv.set('full', 1);"),
            2,
            "Too much is written; wait a moment.",
        ),
        (
            in_handler("return () => 1;"),
            1,
            "the response is a function, which cannot be sent",
        ),
        (
            "import x from 'x'".to_owned(),
            1,
            "the module `x` is not available",
        ),
        (
            "const axios = require('axios');".to_owned(),
            1,
            "the module `axios` is not available",
        ),
        (
            "exports.hello = () => 1;".to_owned(),
            1,
            "`module.exports` is not a function.",
        ),
    ];
    assert_explained(&function, "handler.js", &cases);
}

/// Saves each case as a new version, and checks the error's location and message.
fn assert_explained(function: &UserFunction, file: &str, cases: &[(String, u32, &str)]) {
    let mut failures = Vec::new();
    for (version, (code, line, message)) in (2..).zip(cases) {
        function.save(version, &[(file, code)]);
        let response = function.running.post("", b"Ada");
        let (status, location, actual) = outcome(&response);
        let expected = format!("{file}, line {line}: {message}");
        if status != 500 || location != format!("{file}:{line}") || !actual.starts_with(&expected) {
            failures.push(format!(
                "{code}\n  expected {expected}\n  found {status} {location} {actual}"
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn error_type_is_reported_in_a_header() {
    let type_of = |function: UserFunction| {
        let response = function.running.get("");
        assert_eq!(response.status, 500, "{}", response.text());
        response.headers.get("x-function-error-type").cloned()
    };
    for (code, expected) in [
        ("print(nmae)", Some("NameError")),
        ("def handle(req)", Some("SyntaxError")),
        ("raise type('a\\nb: c', (Exception,), {})()", None),
    ] {
        assert_eq!(type_of(UserFunction::python(code)).as_deref(), expected, "{code}");
    }
    for (code, expected) in [
        ("console.log(nmae);", Some("ReferenceError")),
        ("module.exports = () => {", Some("SyntaxError")),
        ("throw Object.assign(new Error(), { name: 'a\\nb: c' });", None),
    ] {
        assert_eq!(
            type_of(UserFunction::javascript(code)).as_deref(),
            expected,
            "{code}"
        );
    }
}
