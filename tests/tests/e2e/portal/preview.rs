//! The preview of a function's web page.

use serde_json::json;

use super::visit::Visit;

/// Deploys `code` as the Python function `name`, and opens it in the editor.
fn open(visit: &Visit, name: &str, code: &str) {
    let source = json!({"runtime": "python", "files": {"handler.py": code}});
    visit.demo.deploy(json!({"service": name, "source": source}));
    visit.open(&format!("/ui/functions/openfaas-fn/{name}/code"));
    visit
        .browser
        .wait("the code", "!!document.querySelector('.cm-line span')");
    // The test cannot inspect the preview iframe, so each previewed page reports its state in a message.
    let listen = "addEventListener('message', ({ data }) => { if (data.seen) window.seen = data.seen; });";
    visit.browser.run(listen, Vec::new());
}

fn wait_for_report(visit: &Visit, expected: &str) {
    visit
        .browser
        .wait(expected, &format!("window.seen === {}", json!(expected)));
}

/// A function that returns an HTML fragment with a style, a script and a form. The form's button fills the preview
/// iframe, so any click on the iframe submits the form.
const FORM: &str = r#"
from bramble import kv

def handle(event, context):
    text = f"call {kv.add('calls')}: {event.method} {event.form.get('pet', 'nothing')}"
    print(text)
    return f"""<h1>{text}</h1>
<style>h1 {{ color: rgb(1, 2, 3) }} button {{ position: fixed; inset: 0; width: 100%; height: 100% }}</style>
<form method="post"><input name="pet" value="Möwe"><button>OK</button></form>
<script>
const heading = document.querySelector("h1");
const report = () => parent.postMessage({{ seen: heading.textContent + " in " + getComputedStyle(heading).color }}, "*");
requestAnimationFrame(() => requestAnimationFrame(report));
</script>"""
"#;

fn html_preview_supports_styles_scripts_and_forms(visit: &Visit) {
    let browser = &visit.browser;
    open(visit, "form", FORM);

    browser.wait(
        "the default style",
        "document.querySelector('#style').value === 'bramble'",
    );

    browser.fill("#body", "anything");
    visit.invoke();
    wait_for_report(visit, "call 1: POST nothing in rgb(1, 2, 3)");
    browser.wait(
        "the author",
        "document.querySelector('#answer .author').textContent === 'Page by admin (function form)'",
    );
    assert_eq!(
        browser.value("document.querySelector('#open').pathname"),
        "/function/form"
    );
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    browser.click("#answer iframe");
    wait_for_report(visit, "call 2: POST Möwe in rgb(1, 2, 3)");
    browser.wait(
        "the output of the form's call",
        "document.querySelector('#printed pre')?.textContent === 'call 2: POST Möwe\\n'",
    );
    assert_eq!(browser.field_value("#body"), "anything");

    browser.click("#style-label");
    browser.choose("#style", "Compatible with python3-http");
    browser.wait(
        "the new style",
        "document.querySelector('#notices').textContent.includes('has been changed')",
    );
    assert_eq!(
        visit.function("form")["envVars"]["handler_template"],
        "python3-http"
    );
    visit.assert_no_errors("the preview", &[]);
}

/// A page that tries to leave its sandbox when it is clicked.
const SANDBOX_PROBE: &str = r#"
def handle(event, context):
    return """<!doctype html>
<button style="position: fixed; inset: 0; width: 100%; height: 100%">OK</button>
<script>
const works = async (action) => { try { return Boolean(await action()); } catch { return false; } };
const secret = { method: "POST", credentials: "include", mode: "no-cors", body: '{"name": "planted", "value": "x"}' };
document.querySelector("button").onclick = async () => {
  for (const path of ["/function/other", "/function/page-2", "/function/page/../../system/secrets"]) {
    parent.postMessage({ kind: "submit", method: "POST", url: location.origin + path, body: secret.body }, "*");
  }
  await works(() => fetch("/system/secrets", secret));
  const results = await Promise.all([
    () => parent.document.title,
    () => localStorage,
    () => { top.location = "/ui/store"; return true; },
    () => open("/ui/store"),
    async () => (await fetch("/api/v1/nodes", { credentials: "include" })).ok,
  ].map(works));
  parent.postMessage({ seen: self.origin + " " + results }, "*");
};
requestAnimationFrame(() => requestAnimationFrame(() => parent.postMessage({ seen: "ready" }, "*")));
</script>"""
"#;

fn a_previewed_page_stays_inside_its_sandbox(visit: &Visit) {
    let browser = &visit.browser;
    open(visit, "page", SANDBOX_PROBE);
    visit.invoke();
    wait_for_report(visit, "ready");
    browser.click("#answer iframe");
    wait_for_report(visit, "null false,false,false,false,false");
    assert!(browser.address().ends_with("/page/code"));
    let calls = "document.querySelectorAll('#earlier-calls li, #send[aria-busy]').length";
    assert_eq!(browser.value(calls), 1, "the portal made no call for the page");
    assert_eq!(visit.demo.client().get("/system/secrets").json(), json!([]));

    visit.open("/ui/preview");
    assert_eq!(browser.value("self.origin"), "null");
}

#[test]
fn previewed_pages_work_inside_a_sandbox() {
    let visit = Visit::signed_in();
    html_preview_supports_styles_scripts_and_forms(&visit);
    a_previewed_page_stays_inside_its_sandbox(&visit);
}
