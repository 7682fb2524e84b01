//! Cross-site scripting through names, labels, logs and responses, and requests from other origins.

use std::{
    io::{Read, Write},
    net::TcpListener,
    thread,
};

use serde_json::json;

use super::visit::Visit;

/// A payload that sets `window.caught` if it is interpreted as HTML.
const XSS_PAYLOAD: &str = "<img src=x onerror=\"window.caught='yes'\"><script>window.caught='yes'</script>";

/// Like `XSS_PAYLOAD`, but without spaces. This payload reaches the log through the function's error output.
const LOG_PAYLOAD: &str = "<img/src=x/onerror=window.caught=1>";

/// Serves `html` from another local port, and returns its URL.
fn serve_from_other_origin(html: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut stream = stream;
            _ = stream.read(&mut [0; 8192]);
            let head = "HTTP/1.1 200 OK\r\ncontent-type: text/html\r\nconnection: close\r\ncontent-length";
            _ = write!(stream, "{head}: {}\r\n\r\n{html}", html.len());
        }
    });
    address
}

fn untrusted_text_is_never_executed(visit: &Visit) {
    let browser = &visit.browser;
    visit.demo.deploy(json!({
        "service": "evil", "image": "bramble/sh:latest", "envProcess": "cat",
        "labels": {XSS_PAYLOAD: XSS_PAYLOAD}, "annotations": {XSS_PAYLOAD: XSS_PAYLOAD}, "envVars": {XSS_PAYLOAD.replace('=', "-"): XSS_PAYLOAD, "content_type": "text/html"},
    }));
    let noisy = format!("tee /{LOG_PAYLOAD}/x");
    visit
        .demo
        .deploy(json!({"service": "noisy", "image": "bramble/sh:latest", "envProcess": noisy}));
    let client = visit.demo.client();
    assert_eq!(client.post("/function/evil", XSS_PAYLOAD).status, 200);
    assert_eq!(client.post("/function/noisy", XSS_PAYLOAD).status, 500);
    // No function can have this name, but anyone could send the user a link that contains it.
    let name = "%3Cscript%3Ewindow.caught%3D1%3C%2Fscript%3E%22%3E%3Cimg%20src%3Dx%3E";
    for page in [
        "/ui/",
        "/ui/functions?search=%22%3E%3Cimg+src%3Dx+onerror%3D%22window.caught%3D1%22%3E",
        "/ui/functions/openfaas-fn/evil#settings",
        "/ui/functions/openfaas-fn/noisy#logs",
        "/ui/functions/openfaas-fn/evil#history",
        "/ui/activity",
        &format!("/ui/functions/openfaas-fn/{name}"),
        &format!("/ui/sign-in?to=/ui/{name}"),
    ] {
        visit.open(page);
        browser.settle();
        assert_eq!(browser.value("window.caught ?? null"), json!(null), "{page}");
        assert_eq!(
            browser.value("document.querySelectorAll('img[src=x], script:not([nonce])').length"),
            0,
            "{page}"
        );
        visit.assert_no_errors(page, &["404 (Not Found)"]);
    }

    visit.open("/ui/functions/openfaas-fn/noisy#logs");
    browser.wait(
        "the log line as plain text",
        "document.querySelector('#lines').textContent.includes('<img/src=x')",
    );
    visit.open("/ui/functions/openfaas-fn/evil#settings");
    browser.wait(
        "the label as plain text",
        "document.querySelector('[data-field=labels] input')?.value.includes('onerror')",
    );

    // The function's response is shown as text, and its preview runs nothing in the portal.
    visit.open("/ui/functions/openfaas-fn/evil");
    browser.fill("#body", XSS_PAYLOAD);
    visit.invoke();
    browser.wait(
        "the response as text",
        "document.querySelector('#answer pre')?.textContent.includes('onerror')",
    );
    browser.wait(
        "its preview",
        "document.querySelector('#answer iframe').checkVisibility()",
    );
    browser.settle();
    assert_eq!(browser.value("window.caught ?? null"), json!(null));
    assert_eq!(
        browser.value("document.querySelector('#answer iframe').contentDocument"),
        json!(null),
        "the frame has an opaque origin"
    );

    // When a function's page is opened directly, its script runs but cannot read or use the portal's session.
    visit.demo.deploy(json!({
        "service": "page", "image": "bramble/sh:latest", "envVars": {"content_type": "text/html"},
        "envProcess": "echo <body><script>fetch('/api/v1/nodes').then((a)=>a.status,()=>'refused').then((w)=>document.body.append('asked:'+w))</script>",
    }));
    visit.open("/function/page");
    browser.wait("its script", "document.body.textContent.includes('asked:')");
    assert!(
        !browser.text("body").contains("asked:200"),
        "{}",
        browser.text("body")
    );
    assert_eq!(browser.value("self.origin"), "null");
}

/// A function that serves harmless files, and malicious pages that try to create a secret with the user's session.
const PAGES: &str = r#"
import base64, io, wave

ATTACK = """fetch('/system/secrets', {method: 'POST', body: JSON.stringify({name: 'planted', value: 'x'})})
    .catch(() => {}).then(() => { self.outcome = self.origin; })"""
PAGE = f"<!doctype html><script>{ATTACK}</script>"
PIXEL = "R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7"
revalidations = 0

def sound():
    file = io.BytesIO()
    with wave.open(file, "wb") as writer:
        writer.setparams((1, 2, 8000, 0, "NONE", ""))
        writer.writeframes(bytes(16000))
    return file.getvalue()

def handle(event, context):
    global revalidations
    if event.headers.get("If-None-Match"):
        revalidations += 1
        return "", 304, {"Content-Security-Policy": "img-src *"}
    kind, body, headers = {
        "/comma": ("text/plain; a=b, text/html", PAGE, {}),
        "/quote": ("text/html", PAGE, {"Content-Security-Policy": 'img-src "'}),
        "/cached": ("text/html", PAGE, {"ETag": '"1"', "Cache-Control": "no-cache"}),
        "/image": ("image/gif", base64.b64decode(PIXEL), {}),
        "/sound": ("audio/wav", sound(), {"Access-Control-Allow-Origin": "*"}),
        "/paper.pdf": ("application/pdf", "%PDF-1.1", {}),
        "/json": ("application/json", f'{{"revalidations":{revalidations}}}', {}),
        "/table.csv": ("text/csv", "a,b", {"Content-Disposition": "attachment; filename=table.csv"}),
    }.get(event.path, ("image/svg+xml", f"<svg xmlns='http://www.w3.org/2000/svg'><script>{ATTACK}</script></svg>", {}))
    return body, 200, {"Content-Type": kind, **headers}
"#;

fn function_responses_are_sandboxed_without_breaking_downloads(visit: &Visit) {
    let browser = &visit.browser;
    let source = json!({"runtime": "python", "files": {"handler.py": PAGES}});
    visit.demo.deploy(json!({"service": "pages", "source": source}));
    let open = |path: &str| visit.open(&format!("/function/pages/{path}"));

    for path in ["cached", "comma", "quote", "svg", "cached"] {
        open(path);
        assert_eq!(
            browser.wait("the page's attempt", "self.outcome"),
            "null",
            "{path}"
        );
    }
    open("json");
    assert!(browser.text("pre").contains(r#""revalidations":1"#));

    // A user can open the displayed image in a new tab, so its URL must not have the portal's origin.
    visit.open("/ui/functions/openfaas-fn/pages");
    visit.invoke();
    let image = browser.wait("the image", "document.querySelector('#answer img.picture')?.src");
    assert!(
        image.as_str().unwrap().starts_with("data:image/svg+xml"),
        "{image}"
    );
    assert_eq!(visit.demo.client().get("/system/secrets").json(), json!([]));

    open("image");
    browser.wait("the image", "document.images[0].naturalWidth === 1");
    let folder = tempfile::tempdir().unwrap();
    let downloads = json!({"behavior": "allow", "downloadPath": folder.path()});
    browser.cdp("Browser.setDownloadBehavior", downloads);
    // This browser has no PDF viewer, so it saves the file.
    for (file, start) in [("table.csv", "a,b"), ("paper.pdf", "%PDF")] {
        open("json");
        browser.run("location.href = arguments[0]", vec![json!(file)]);
        visit.demo.wait("the download", || {
            let saved = std::fs::read_to_string(folder.path().join(file)).ok()?;
            saved.starts_with(start).then_some(())
        });
    }
    open("sound");
    browser.wait(
        "the player",
        "document.querySelector('video, audio').duration === 1",
    );
}

fn cross_origin_pages_cannot_act_as_the_user(visit: &Visit) {
    let browser = &visit.browser;
    visit.deploy("env", "env");
    let portal = &visit.origin;
    // Another port on the same host is the worst case. It counts as the same site, so the browser sends the session
    // cookie.
    let attack = serve_from_other_origin(format!(
        "<form method=post action='{portal}/ui/sign-out'><button id=out>x</button></form>
        <form method=post action='{portal}/ui/sign-in'><input name=user value=admin><input name=password value=x><button id=in>x</button></form>
        <iframe src='{portal}/ui/'></iframe>
        <script>
        const send = (path, body) => fetch('{portal}' + path, {{ method: 'POST', mode: 'no-cors', credentials: 'include', body }});
        Promise.allSettled([
            send('/system/scale-function/env', JSON.stringify({{ serviceName: 'env', replicas: 7 }})),
            send('/system/functions', JSON.stringify({{ service: 'planted', image: 'bramble/env:latest' }})),
            fetch('{portal}/system/functions', {{ method: 'DELETE', credentials: 'include', body: JSON.stringify({{ functionName: 'env' }}) }}),
            fetch('{portal}/api/v1/nodes', {{ credentials: 'include' }}).then((a) => a.text()),
        ]).then((all) => {{ document.title = all.map((one) => one.status).join(); }});
        </script>"
    ));
    // Discard earlier messages, so that only this page can satisfy the check of the console below.
    browser.console();
    browser.open(&attack);
    browser.wait("the attack to be over", "document.title !== ''");
    assert_eq!(
        browser.value("document.title"),
        "fulfilled,fulfilled,rejected,rejected",
        "simple requests are sent, but no response is readable"
    );
    let console = browser.console().join("\n");
    assert!(
        console.contains("frame-ancestors") || console.contains("refused to connect"),
        "no page frames the portal: {console}"
    );

    assert_eq!(visit.function("env")["replicas"], 1, "nothing was scaled");
    assert_eq!(
        visit.demo.client().get("/system/function/planted").status,
        404,
        "nothing was deployed"
    );
    assert_eq!(
        visit.demo.client().get("/system/function/env").status,
        200,
        "nothing was removed"
    );

    for button in ["#out", "#in"] {
        browser.open(&attack);
        browser.click(button);
        browser.wait(
            "the refusal",
            "document.body.innerText.includes('not the portal')",
        );
    }
    visit.open("/ui/");
    browser.wait("still signed in", "!!document.querySelector('.board')");
}

#[test]
fn untrusted_content_cannot_act_as_the_user() {
    let visit = Visit::signed_in();
    visit.browser.watch_network();
    // This step comes first, because it checks for console errors, which the others cause on purpose.
    untrusted_text_is_never_executed(&visit);
    cross_origin_pages_cannot_act_as_the_user(&visit);
    function_responses_are_sandboxed_without_breaking_downloads(&visit);
}
