//! The timeline that *Run* shows, with nested calls in every language.

use serde_json::{Value, json};
use tests::browser::Screen;

use super::visit::Visit;

const OUTER: &str = r#"
import bramble
from concurrent.futures import ThreadPoolExecutor

def handle(req):
    bramble.kv.add("secret-key")
    with ThreadPoolExecutor() as pool:
        seen = list(pool.map(bramble.call, ["middle?secret-query", "middle"]))
    for name in "broken", "secret-name":
        try:
            bramble.call(name)
        except bramble.Error:
            pass
    return seen[0], 200, {"Server-Timing": 'db;dur=12;desc="<i>slow</i>"'}
"#;

const MIDDLE: &str = "module.exports = () => require('bramble').call('inner');";

const TRACE_ID: &str = "0af7651916cd43dd8448eb211c80319c";

/// Deploys a chain of Python, JavaScript and shell functions. The first runs on `remote`, and the others on `local`.
fn deploy(visit: &Visit, local: &str, remote: &str) {
    for (name, runtime, file, code) in [
        ("outer", "python", "handler.py", OUTER),
        ("middle", "javascript", "handler.js", MIDDLE),
        ("inner", "shell", "handler.sh", "call leaf ''"),
        (
            "leaf",
            "shell",
            "handler.sh",
            "echo $Http_Traceparent $Http_Tracestate",
        ),
        ("broken", "shell", "handler.sh", "exit 1"),
    ] {
        let node = if name == "outer" { remote } else { local };
        visit.demo.deploy(json!({
            "service": name,
            "constraints": [format!("node={node}")],
            "source": {"runtime": runtime, "files": {file: code}},
        }));
    }
}

/// Returns the labels of the timeline steps at nesting level `depth`.
fn steps(visit: &Visit, depth: usize) -> Value {
    let selector = format!(".timeline{} > div .what", " > ol > li".repeat(depth + 1));
    visit.browser.value(&format!(
        "[...document.querySelectorAll('{selector}')].map((step) => step.textContent)"
    ))
}

#[test]
fn timeline_shows_forwarding_between_nodes_and_nested_calls() {
    let visit = Visit::signed_in_with_nodes(2);
    let (browser, nodes) = (&visit.browser, visit.demo.node_names());
    let (local, remote) = (&nodes[0], &nodes[1]);
    deploy(&visit, local, remote);

    let client = visit.demo.node_visitor(local);
    assert_eq!(
        client.get("/function/outer").header("server-timing"),
        r#"db;dur=12;desc="<i>slow</i>""#
    );
    let client = client.with("traceparent", &format!("00-{TRACE_ID}-b7ad6b7169203331-01"));
    let traced = client.with("tracestate", "a=1").get("/function/outer");
    let (body, timing) = (traced.text(), traced.header("server-timing"));
    assert!(
        body.starts_with(&format!("00-{TRACE_ID}-")) && body.trim().ends_with("-01 a=1"),
        "{body}"
    );
    assert!(timing.contains(&format!("desc=\"hop to {remote}\"")), "{timing}");
    assert!(!timing.contains("secret"), "{timing}");

    visit.open("/ui/functions/openfaas-fn/outer");
    visit.invoke();
    let text = browser.text(".timeline");
    for expected in [
        "received the call",
        &format!("outer ran on {remote}"),
        "<i>slow</i> 12 ms",
    ] {
        assert!(text.contains(expected), "{text}");
    }
    let called = |name: &str| format!("Called {name} on {local}");
    let direct = json!([
        "Used the key-value store",
        called("middle"),
        called("middle"),
        called("broken") + " failed",
        "Tried to call a function not found",
    ]);
    assert_eq!(steps(&visit, 1), direct);
    assert_eq!(steps(&visit, 2), json!([called("inner"), called("inner")]));
    assert_eq!(steps(&visit, 3), json!([called("leaf"), called("leaf")]));
    browser.screen(Screen::phone(true));
    assert_eq!(browser.accessibility_violations(), Vec::<String>::new());
    assert_eq!(
        browser.value("document.documentElement.scrollWidth <= innerWidth"),
        true
    );

    browser.set_language("de");
    visit.open("/ui/functions/openfaas-fn/broken");
    visit.invoke();
    let text = browser.text(".timeline");
    assert!(
        text.contains(&format!("broken lief auf {local}")) && text.contains("fehlgeschlagen"),
        "{text}"
    );
    assert!(!browser.text("[data-kind=total]").contains("fehlgeschlagen"));
}
