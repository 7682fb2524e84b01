//! Tests the portal editor's examples in Bramble's runtimes and in the OpenFaaS templates.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use super::UserFunction;

/// Returns the source code of an editor example.
fn example(file: &str) -> String {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../web/examples");
    fs::read_to_string(examples.join(file)).unwrap()
}

/// Covers the examples that return text and call no other function.
#[test]
fn editor_examples_return_the_expected_text() {
    let expected = [
        ("weather", "It is 17.5 °C."),
        // Each language formats the two dice differently, so only check for the space between them.
        ("dice", " "),
        ("page", "<h1>Hello"),
        ("form", "<h1>Hello, world!"),
        ("counter", "number 1."),
    ];
    for (runtime, extension) in [("python", "py"), ("javascript", "js")] {
        for (name, fragment) in expected {
            let handler = format!("handler.{extension}");
            let text = example(&format!("{runtime}/{name}.{extension}"));
            let function = UserFunction::start(runtime, "60s", &[(&handler, &text)]);
            let response = function.running.get("");
            let text = response.text();
            assert!(
                response.status == 200 && text.contains(fragment),
                "{runtime}, {name}: {text}"
            );
        }
    }
}

#[test]
fn hello_example_greets_the_name_in_the_input() {
    for (runtime, extension) in [("python", "py"), ("javascript", "js"), ("shell", "sh")] {
        let text = example(&format!("{runtime}/hello.{extension}"));
        let function = UserFunction::start(runtime, "60s", &[(&format!("handler.{extension}"), &text)]);
        let response = function.running.post("", "Zoë".as_bytes());
        let text = response.text();
        assert!(text.ends_with("Hello, Zoë!\n"), "{runtime}: {text}");
    }
}

#[test]
fn drawing_examples_return_svg() {
    for (runtime, name, extension) in [
        ("python", "drawing", "py"),
        ("javascript", "picture", "js"),
        ("javascript", "chart", "js"),
        ("shell", "picture", "sh"),
    ] {
        let text = example(&format!("{runtime}/{name}.{extension}"));
        // The editor sets this variable for new functions. Without it, a shell script's output is served as plain text.
        let variables = [("handler_template", "bramble")];
        let function = UserFunction::start_with(
            runtime,
            "60s",
            &variables,
            &[(&format!("handler.{extension}"), &text)],
        );
        let response = function.running.get("");
        let is_picture = response.headers["content-type"].starts_with("image/svg+xml");
        assert!(is_picture, "{runtime}, {name}: {}", response.text());
    }
}

/// Runs a handler as OpenFaaS's python3-http template does, without its web server.
const PYTHON_TEMPLATE: &str = r#"
import sys
from types import SimpleNamespace

sys.path.insert(0, sys.argv[1])
from function import handler

event = SimpleNamespace(body=b"", headers={}, method="GET", query={}, path="/")
answer = handler.handle(event, SimpleNamespace(hostname="localhost"))
print(answer["statusCode"], answer["body"])
"#;

/// Runs a handler as OpenFaaS's node22 template does, but in Bramble's JavaScript engine and without the template's web
/// server.
const NODE_TEMPLATE: &str = r#"
const handler = require("./function");

class FunctionContext {
  constructor(answer) {
    this.value = 200;
    this.headerValues = {};
    this.answer = answer;
  }
  status(value) {
    if (!value) return this.value;
    this.value = value;
    return this;
  }
  headers(values) {
    if (!values) return this.headerValues;
    this.headerValues = values;
    return this;
  }
  succeed(value) {
    this.answer(`${this.value} ${value}`);
  }
}

module.exports = () => new Promise((answer) => {
  handler({ body: "", headers: {}, method: "GET", query: {}, path: "/" }, new FunctionContext(answer), () => {});
});
"#;

#[test]
fn handlers_respond_identically_in_openfaas_templates() {
    for name in ["page", "weather"] {
        // The page's colour is random.
        let example =
            |file: &str| example(file).replace(r#""gold", "skyblue", "lightgreen", "pink""#, r#""gold""#);
        let text = example(&format!("javascript/{name}.js"));
        let native = UserFunction::javascript(&text).running.get("");
        let files = [("handler.js", NODE_TEMPLATE), ("function.js", text.as_str())];
        let in_template = UserFunction::start("javascript", "60s", &files).running.get("");
        assert_eq!(in_template.text(), format!("{} {}", native.status, native.text()));

        let text = example(&format!("python/{name}.py"));
        let function = UserFunction::python(&text);
        let native = function.running.get("");
        symlink("1", function.folder.path().join("function")).unwrap();
        let in_template = Command::new("python3")
            .args(["-B", "-X", "utf8", "-c", PYTHON_TEMPLATE])
            .arg(function.folder.path())
            .output()
            .unwrap();
        let in_template = String::from_utf8(in_template.stdout).unwrap();
        assert_eq!(in_template, format!("{} {}\n", native.status, native.text()));
    }
}
