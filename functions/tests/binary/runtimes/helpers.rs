//! Tests `call`, `publish` and `kv` in all three languages, against a mock of the node.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::UserFunction;

const PYTHON: &str = r#"
import bramble
from bramble import call, kv, publish

def caught(attempt):
    try:
        attempt()
    except bramble.Error as error:
        return [error.function, error.status, error.message]

def handle(event, context):
    if event.path == "/broken":
        call("broken")
    if event.path == "/forbidden":
        publish("forbidden", "on")
    if event.path == "/fraction":
        kv.add("total", 0.5)
    publish("a/grün &", {"on": True})
    return [
        call("Zoë B./dice?a=1&b"), call("x", "ü"), call("x", b"\xff"), call("x", 0),
        call("echo", "ü"), list(call("echo", b"\xff\x00")), call("echo", {"a": [1, None]}),
        caught(lambda: call("broken")), caught(lambda: call("loop")),
        kv.add("total", "5\n"), kv.add("total", 2.0), bramble.kv.add("total", b"+1"),
    ]
"#;

const JAVASCRIPT: &str = r#"
const bramble = require("bramble");
const { call, publish } = bramble;
const caught = (promise) => promise.catch((error) => error instanceof bramble.Error && [error.function, error.status, error.message]);

module.exports = async (event) => {
  if (event.path === "/broken") await call("broken");
  if (event.path === "/forbidden") await publish("forbidden", "on");
  if (event.path === "/fraction") await kv.add("total", 0.5);
  await publish("a/grün &", { on: true });
  return [
    await call("Zoë B./dice?a=1&b"), await call("x", "ü"), await call("x", Buffer.from([255])), await call("x", 0),
    await call("echo", "ü"), [...await call("echo", new Uint8Array([255, 0]))], await call("echo", { a: [1, null] }),
    await caught(call("broken")), await caught(call("loop")),
    await kv.add("total", "5\n"), await kv.add("total", 2.0), await bramble.kv.add("total", Buffer.from("+1")),
  ];
};
"#;

const CALL_ERROR: &str = "the call to `broken` failed with status 418: out of tea";

#[test]
fn python_and_javascript_have_the_same_helpers() {
    let loop_error =
        "the call to `loop` failed with status 508: functions have called or triggered each other 10 times";
    let expected = json!([
        "GET Zoë B./dice?a=1&b none 3", "POST x text/plain 3", "POST x application/octet-stream 3", "POST x application/json 3",
        "ü", [255, 0], {"a": [1, null]}, ["broken", 418, CALL_ERROR], ["loop", 508, loop_error], 5, 7, 8,
    ]);
    for function in [UserFunction::python(PYTHON), UserFunction::javascript(JAVASCRIPT)] {
        let response = function
            .running
            .request("GET", "/", &[("X-Bramble-Depth", "3")], b"");
        assert_eq!(
            serde_json::from_slice::<Value>(&response.body).ok().as_ref(),
            Some(&expected),
            "{}",
            response.text()
        );
        assert_eq!(
            function.stored.lock()["a/grün &"].replace(": ", ":"),
            r#"{"on":true} 3"#
        );
        for (path, text, id) in [
            ("/broken", CALL_ERROR, "helpers.call-failed"),
            ("/forbidden", "not allowed", "helpers.no-grant"),
            (
                "/fraction",
                "cannot add `0.5`: only whole numbers",
                "helpers.not-a-whole-number",
            ),
        ] {
            let response = function.running.get(path);
            assert!(
                response.status == 500 && response.text().contains(&format!(": {text}")),
                "{}",
                response.text()
            );
            assert!(response.text().starts_with("handler."), "{}", response.text());
            let translation: Value =
                serde_json::from_str(&response.headers["x-function-error-i18n"]).unwrap();
            assert_eq!(translation["id"], id);
        }
    }
}

#[test]
fn outage_error_has_no_source_location() {
    for helper in ["call", "publish"] {
        for function in [
            UserFunction::python(&format!("import bramble\nbramble.{helper}('outage')")),
            UserFunction::javascript(&format!(
                "module.exports = () => require('bramble').{helper}('outage');"
            )),
        ] {
            let response = function.running.get("/");
            assert_eq!(response.text(), "there is currently no leader.\n");
            assert_eq!(response.headers["x-function-error-type"], "BrambleUnavailable");
            assert!(!response.headers.contains_key("x-function-error"));
        }
    }
}

#[test]
fn scripts_and_es_modules_propagate_call_depth() {
    for (runtime, file, code) in [
        ("python", "handler.py", "import bramble\nprint(bramble.call('x'))"),
        (
            "javascript",
            "handler.js",
            "import bramble from 'bramble';\nconsole.log(await bramble.call('x'));",
        ),
        (
            "javascript",
            "handler.js",
            "import { call } from 'bramble';\nexport default () => call('x');",
        ),
        ("shell", "handler.sh", "call x"),
    ] {
        let function = UserFunction::start(runtime, "60s", &[(file, code)]);
        let response = function
            .running
            .request("GET", "/", &[("X-Bramble-Depth", "7")], b"");
        assert_eq!(response.text().trim(), "GET x none 7", "{code}");
    }
}

#[test]
fn shell_provides_call_publish_and_kv_commands() {
    let script = r#"
        call echo; echo
        call -t application/json "Zoë/dice" '{}'; echo
        publish garden/pump turn on
        kv add total; kv add total -3
        printf Ada | kv set "a/b"; kv get a/b; echo; kv get nobody none; echo
        kv keys a; kv delete a/b; kv get a/b 2>/dev/null || echo missing
        publish forbidden on 2>&1 || call broken
    "#;
    let start = |script| UserFunction::start("shell", "60s", &[("handler.sh", script)]);
    let failure = start(script).running.get("/");
    assert!(
        failure.status == 500 && failure.text().contains(CALL_ERROR),
        "{}",
        failure.text()
    );
    let script = format!("{script} true");
    let function = start(&script);
    assert_eq!(
        function.running.post("/", b"request").text(),
        "request\nPOST Zoë/dice application/json none\n1\n-2\nAda\nnone\na/b\nmissing\npublish: not allowed\n"
    );
    assert_eq!(function.stored.lock()["garden/pump"], "turn on none");
}

#[test]
fn every_helper_error_is_translated() {
    let ids = |text: &'static str| -> BTreeSet<_> {
        let quoted = text.split("\"helpers.").skip(1);
        quoted
            .filter_map(|rest| rest.split('"').next())
            .filter(|id| !id.is_empty())
            .collect()
    };
    let german = ids(include_str!("../../../../web/texts/de/runtime/helpers.toml"));
    assert_eq!(
        ids(include_str!("../../../src/runtime/python/bramble.py")),
        german
    );
    assert_eq!(
        ids(include_str!("../../../src/runtime/javascript/bramble.js")),
        german
    );
}
