//! The editor's layout, its suggestions, and how it shows errors.

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use crate::portal::{
    beginner::{code, paste, wait_for_printed},
    code::{run, wait_for_code},
    visit::Visit,
};

// WebDriver key codes.
const ESCAPE: &str = "\u{e00c}";
const DOWN: &str = "\u{e015}";

const SUGGESTED: &str =
    "[...document.querySelectorAll('.cm-tooltip-autocomplete:not([class*=disabled]) .cm-completionLabel')]
    .map((label) => label.textContent).sort().join(' ')";

/// Screen sizes of phones (portrait, with the keyboard open, and landscape) and a laptop.
const SIZES: [(u32, u32); 5] = [(390, 844), (360, 640), (360, 330), (640, 360), (1366, 768)];

/// Deploys the function `name`, and opens it in the editor.
fn open(visit: &Visit, name: &str, runtime: &str, file: &str, code: &str) {
    let source = json!({"runtime": runtime, "files": {file: code}});
    visit.demo.deploy(json!({"service": name, "source": source}));
    visit.open(&format!("/ui/functions/openfaas-fn/{name}/code"));
    wait_for_code(&visit.browser, code.lines().next().unwrap());
}

/// Pastes all of `code` except the last character, types that character, and waits until the editor suggests exactly
/// `names`.
fn assert_suggestions(browser: &Browser, code: &str, names: &str) {
    let (pasted, typed) = code.split_at(code.len() - 1);
    paste(browser, pasted);
    browser.press(typed);
    browser.wait(code, &format!("{SUGGESTED} === {}", json!(names)));
}

/// A handler that lists the public names of the object named in the request. It adds `map` and `Executor`, which
/// `__all__` deliberately omits.
const PYTHON_NAMES: &str = r#"import bramble

def handle(event, context):
    value = eval(event.body)
    names = [*bramble.__all__, "map", "Executor"] if value is bramble else dir(value)
    return " ".join(sorted(name for name in names if name[0] != "_" and hasattr(value, name)))
"#;

/// The JavaScript equivalent of `PYTHON_NAMES`. It skips the context's own fields, which are internal state.
const JAVASCRIPT_NAMES: &str = r#"const bramble = require("bramble");

module.exports = async (event, context) => {
  const value = eval(event.body);
  const names = Object.getOwnPropertyNames(value === context ? Object.getPrototypeOf(value) : value);
  return names.filter((name) => name !== "constructor").sort().join(" ");
};
"#;

fn suggestions_match_the_runtimes(visit: &Visit) {
    let browser = &visit.browser;
    for (runtime, file, program, start) in [
        (
            "javascript",
            "handler.js",
            JAVASCRIPT_NAMES,
            "const bramble = require('bramble');\nmodule.exports = async (event, context) => {\n  ",
        ),
        (
            "python",
            "handler.py",
            PYTHON_NAMES,
            "import bramble\ndef handle(event, context):\n    ",
        ),
    ] {
        let name = format!("names-{runtime}");
        open(visit, &name, runtime, file, program);
        let real = |path: &str| {
            let client = visit.demo.client().with("content-type", "text/plain");
            let response = client.post(&format!("/function/{name}"), path.to_owned());
            assert_eq!(response.status, 200, "{path}: {}", response.text());
            response.text()
        };
        for path in ["bramble", "bramble.kv", "event", "context"] {
            assert_suggestions(browser, &format!("{start}{path}."), &real(path));
        }
        if runtime == "python" {
            // Only the most useful methods of these objects are suggested.
            for member in ["body", "query", "form", "files", "headers"] {
                let names = if member == "body" {
                    "decode"
                } else {
                    "get getlist items"
                };
                assert_suggestions(browser, &format!("{start}event.{member}."), names);
                let real = real(&format!("event.{member}"));
                assert!(
                    names
                        .split(' ')
                        .all(|name| real.split(' ').any(|other| other == name))
                );
            }
        }
    }
}

fn suggestions_resolve_aliases_and_parameter_names(visit: &Visit) {
    let browser = &visit.browser;
    for (code, names) in [
        ("from bramble import call, p", "publish"),
        (
            "from bramble import (\n    call,\n    kv as store,\n)\nstore.k",
            "keys",
        ),
        ("import os, bramble as b\nb.m", "map"),
        (
            "def handle(request: dict[str, str], where):\n    request.q",
            "query",
        ),
        ("def handle(request, where):\n    print(f'{where.h", "hostname"),
    ] {
        assert_suggestions(browser, code, names);
    }
    visit.open("/ui/functions/openfaas-fn/names-javascript/code");
    wait_for_code(browser, "require");
    for (code, names) in [
        ("kv.a", "add"),
        ("const { kv: store } = require('bramble');\nstore.d", "delete"),
        ("import * as b from 'bramble';\nb.p", "publish"),
        ("require('bramble').c", "call"),
        ("export default async function (req, res) {\n  req.m", "method"),
        ("exports.handler = (req, res) => res.status(201).su", "succeed"),
    ] {
        assert_suggestions(browser, code, names);
    }
}

fn keys_and_touch_accept_suggestions_but_enter_starts_a_line(visit: &Visit) {
    let browser = &visit.browser;
    browser.set_language("de");
    visit.open("/ui/functions/openfaas-fn/names-python/code");
    wait_for_code(browser, "import bramble");
    assert_suggestions(browser, "x = k", "kv");
    browser.wait_for_visible_text("[role=option]", "Speichert Werte");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    browser.press("\n");
    assert_eq!(code(browser), "x = k\n");

    assert_suggestions(browser, "kv.g", "get");
    browser.press("\t");
    assert_eq!(code(browser), "from bramble import kv\nkv.get");
    assert_suggestions(browser, "import bramble\nbramble.c", "call");
    browser.press(&format!("{DOWN}\n"));
    assert_eq!(code(browser), "import bramble\nbramble.call");

    assert_suggestions(browser, "import bramble\nbramble.p", "publish");
    let middle = "(({ x, y, width, height }) => ({ x: x + width / 2, y: y + height / 2 }))";
    let point = browser.value(&format!(
        "{middle}(document.querySelector('[role=option]').getBoundingClientRect())"
    ));
    for (kind, points) in [("touchStart", json!([point])), ("touchEnd", json!([]))] {
        browser.cdp(
            "Input.dispatchTouchEvent",
            json!({"type": kind, "touchPoints": points}),
        );
    }
    wait_for_code(browser, "bramble.publish");

    assert_suggestions(browser, "x = k", "kv");
    browser.press(&format!("{ESCAPE}\t"));
    assert_eq!(
        browser.value("!!document.activeElement.closest('.cm-content')"),
        false
    );
    assert_eq!(code(browser), "x = k");
}

fn editor_autocompletes_the_runtime_apis(visit: &Visit) {
    visit.browser.screen(Screen::projector(false));
    suggestions_match_the_runtimes(visit);
    suggestions_resolve_aliases_and_parameter_names(visit);
    keys_and_touch_accept_suggestions_but_enter_starts_a_line(visit);
    visit.assert_no_errors("suggestions", &[]);
}

fn code_and_output_are_visible_together(visit: &Visit, input: &str) {
    let browser = &visit.browser;
    for (width, height) in SIZES {
        browser.screen(Screen {
            width,
            height,
            ..Screen::LAPTOP
        });
        browser.wait(
            "the page to fit",
            "Math.abs(document.body.offsetHeight - innerHeight) < 2",
        );
        run(visit, "Hello");
        for part in [".cm-line", input, "#send", "#answer pre", "#page"] {
            assert!(browser.is_in_view(part), "{part} at {width}×{height}");
        }
        let text = browser.text("main");
        assert_eq!(text.contains("Ctrl"), width > 1000, "{text}");
        assert!(!text.contains("200 OK") && !text.contains("/function/"), "{text}");
    }
}

/// Runs `code`, and checks the error heading and error type that the editor shows.
fn assert_fails(visit: &Visit, code: &str, location: &str, kind: Option<&str>) {
    let browser = &visit.browser;
    paste(browser, code);
    visit.invoke();
    assert_eq!(
        browser.text("#answer .status"),
        format!("Error in the program{location}")
    );
    let shown = browser.value("document.querySelector('#answer .kind')?.textContent ?? null");
    assert_eq!(shown, kind.map_or(Value::Null, Value::from), "{code}");
    assert!(!browser.text("main").contains("Internal Server Error"), "{code}");
}

fn errors_on_the_function_page_link_to_their_line(visit: &Visit) {
    let browser = &visit.browser;
    let location = ": handler.py, line 2";
    assert_fails(visit, "print('so far')\nprint(nmae)", location, Some("NameError"));
    wait_for_printed(browser, "so far\n");

    visit.open("/ui/functions/openfaas-fn/python");
    browser.wait_for_visible_text("#earlier-calls .status", "Error");
    browser.click("#earlier-calls button");
    browser.wait_for_visible_text("#answer .failure", "NameError");
    wait_for_printed(browser, "so far\n");
    browser.wait_for_visible_text("#error-place", "line 2");
    visit.invoke();
    wait_for_printed(browser, "so far\n");
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    browser.click("#error-place");
    browser.wait_for_visible_text(".cm-line.wrong", "print(nmae)");
    visit.invoke();
    browser.click("#error-place");
    browser.press("#");
    wait_for_code(browser, "print(nmae)#");
}

fn editor_shows_output_and_errors_without_http_details(visit: &Visit) {
    let browser = &visit.browser;
    open(visit, "python", "python", "handler.py", "print('Hello')");
    code_and_output_are_visible_together(visit, "#over-http");
    assert_fails(
        visit,
        "if True\n    pass",
        ": handler.py, line 1",
        Some("SyntaxError"),
    );
    paste(browser, "print('Hello')");
    browser.click("#over-http");
    code_and_output_are_visible_together(visit, "#body");
    browser.click("#answer .http summary");
    browser.wait_for_visible_text("#answer .http", "200 OK");
    errors_on_the_function_page_link_to_their_line(visit);
    assert_fails(
        visit,
        "raise MemoryError",
        ": handler.py, line 1",
        Some("Out of memory"),
    );
    let killed = "import os\ndef handle(req):\n    os.kill(os.getpid(), 9)";
    assert_fails(visit, killed, "", Some("Crash"));

    open(visit, "javascript", "javascript", "handler.js", "console.log(1);");
    assert_fails(visit, "\nnull.size;", ": handler.js, line 2", Some("TypeError"));
    open(visit, "shell", "shell", "handler.sh", "echo 1");
    assert_fails(visit, "shout", ": handler.sh, line 1", None);
    browser.click("#over-http");
    browser.click("#request summary");
    browser.fill("#headers", "X-Timeout: 1s");
    assert_fails(visit, "sleep 100", "", Some("Time limit exceeded"));
    visit.assert_no_errors("errors", &["500 (Internal", "504 (Gateway"]);
}

#[test]
fn editor_shows_output_errors_and_suggestions() {
    let visit = Visit::signed_in();
    editor_shows_output_and_errors_without_http_details(&visit);
    editor_autocompletes_the_runtime_apis(&visit);
}
