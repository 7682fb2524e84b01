//! Writing functions in the portal.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::{Client, Demo},
};

use super::{
    console::{STARTER, greet},
    visit::Visit,
};

/// Console errors that these tests cause on purpose.
const EXPECTED_ERRORS: [&str; 2] = ["409 (Conflict)", "500 (Internal Server Error)"];

// WebDriver key codes.
const RELEASE: char = '\u{e000}';
const BACKSPACE: char = '\u{e003}';
const TAB: char = '\u{e004}';
const CONTROL: char = '\u{e009}';
const ESCAPE: char = '\u{e00c}';

/// Replaces the contents of the editor, which indents automatically.
pub(crate) fn write(browser: &Browser, code: &str) {
    browser.type_into(".cm-content", &format!("{CONTROL}a{RELEASE}{BACKSPACE}"));
    browser.type_into(".cm-content", code);
}

/// Waits until the editor contains `text`.
pub(crate) fn wait_for_code(browser: &Browser, text: &str) {
    let code = "document.querySelector('.cm-content')?.textContent";
    browser.wait(text, &format!("{code}.includes({})", json!(text)));
}

/// Presses *Run*, and waits for a response that contains `text`.
pub(crate) fn run(visit: &Visit, text: &str) {
    visit.invoke();
    let response = "document.querySelector('#answer pre')?.textContent";
    visit
        .browser
        .wait(text, &format!("{response}.includes({})", json!(text)));
}

/// Saves `code` as the source of the function `hello`, from a client other than the browser.
fn save_from_other_client(visit: &Visit, code: &str) {
    let path = "/api/v1/functions/openfaas-fn/hello/source";
    let body = json!({"files": {"handler.py": code}});
    let saved = visit.demo.client().send("PUT", path, body.to_string());
    assert_eq!(saved.status, 200, "{}", saved.text());
}

/// Two handlers in one language. `wrong` has a mistake in line 3, and `right` returns `Ada` and logs `Lovelace`.
struct Lesson {
    language: &'static str,
    wrong: &'static str,
    right: &'static str,
}

const LESSONS: [Lesson; 2] = [
    Lesson {
        language: "Python",
        wrong: "def handle(event, context):\nname = 'Ada'\nreturn nmae",
        right: "def handle(event, context):\nname = 'Ada'\nprint('Lovelace')\nreturn name",
    },
    Lesson {
        language: "JavaScript",
        wrong: "module.exports = async (event, context) => {\nconst name = 'Ada';\nreturn nmae;\n};",
        right: "module.exports = async (event, context) => {\nconst name = 'Ada';\nconsole.log('Lovelace');\nreturn name;\n};",
    },
];

/// Writes, debugs and runs a new function, then checks that its URL shows the saved code.
fn lesson(visit: &Visit, lesson: &Lesson, screen: Screen, name: &str) {
    let browser = &visit.browser;
    browser.screen(screen);
    visit.open("/ui/new");
    wait_for_code(browser, STARTER);
    let run_button = "document.querySelector('#send')";
    let is_visible = format!(
        "{run_button}?.checkVisibility() && {run_button}.getBoundingClientRect().bottom < innerHeight"
    );
    browser.wait("Run, without scrolling", &is_visible);
    browser.choose("#language", lesson.language);
    greet(browser);

    write(browser, lesson.wrong);
    run(visit, "nmae");
    let marked = browser.text(".cm-line.wrong");
    assert!(marked.contains("return nmae"), "{marked}");
    let explanation = browser.text(".cm-editor .why-wrong");
    assert!(explanation.contains("nmae"), "{explanation}");
    let heading = browser.text("#answer .status");
    assert!(heading.ends_with("line 3"), "{heading}");

    write(browser, lesson.right);
    run(visit, "Ada");
    assert_eq!(
        browser.value("document.querySelector('.cm-line.wrong')"),
        Value::Null
    );

    browser.wait(
        "its log",
        "document.querySelector('#lines').textContent.includes('Lovelace')",
    );

    let link = browser.address();
    assert!(
        link.ends_with(&format!("/ui/functions/openfaas-fn/{name}/code")),
        "{link}"
    );
    browser.reload();
    wait_for_code(browser, "return name");
    visit.assert_no_errors(lesson.language, &EXPECTED_ERRORS);
}

/// Checks that undoing, running and leaving the editor all work from the keyboard, even though Tab on its own indents
/// instead of moving the focus.
fn editor_works_with_only_the_keyboard(browser: &Browser) {
    browser.wait("Run", "document.querySelector('#send')?.checkVisibility()");
    browser.type_into(".cm-content", "?");
    wait_for_code(browser, "?");
    browser.type_into(".cm-content", &format!("{CONTROL}z{RELEASE}{CONTROL}\n{RELEASE}"));
    browser.wait(
        "the response",
        "document.querySelector('#answer pre')?.textContent === 'Ada'",
    );
    browser.type_into(".cm-content", &format!("{ESCAPE}{TAB}"));
    assert_eq!(
        browser.value("!!document.activeElement.closest('.cm-content')"),
        false
    );
}

fn error_page_links_to_the_cause(visit: &Visit) {
    let browser = &visit.browser;
    let source = json!({"runtime": "python", "files": {"handler.py": "def handle(req):\n    raise ValueError('no dice')\n"}});
    visit.demo.deploy(json!({"service": "raises", "source": source}));
    visit.open("/function/raises");
    browser.wait_for_text("h1", "raises failed");
    assert!(!browser.text("body").contains("no dice"));
    browser.click("a");
    browser.wait_for_visible_text("#call-error", "no dice");
}

fn json_is_indented_without_changing_its_numbers(visit: &Visit) {
    let handler = r#"print('{"id":12345678901234567890,"a":1.0,"a":1e400,"1":[]}')"#;
    visit.demo.deploy(
        json!({"service": "numbers", "source": {"runtime": "python", "files": {"handler.py": handler}}}),
    );
    visit.open("/ui/functions/openfaas-fn/numbers");
    run(
        visit,
        "{\n  \"id\": 12345678901234567890,\n  \"a\": 1.0,\n  \"a\": 1e400,\n  \"1\": []\n}",
    );
}

/// Simulates a read-only user by replacing the page's permissions before its modules run.
fn a_viewer_reads_and_runs(visit: &Visit) {
    let browser = &visit.browser;
    let script = "document.addEventListener('readystatechange', () => {
        document.body.dataset.may = 'view_functions view_nodes view_info';
    }, { once: true });";
    let viewer = browser.cdp("Page.addScriptToEvaluateOnNewDocument", json!({"source": script}));
    visit.open("/ui/functions/openfaas-fn/hello/code");
    wait_for_code(browser, "return name");
    browser.type_into(".cm-content", "more");
    run(visit, "Ada");
    let text = browser.text(".cm-content");
    assert!(!text.contains("more"), "{text}");
    assert!(browser.text("#state").contains("not change it"));
    browser.cdp("Page.removeScriptToEvaluateOnNewDocument", viewer);
}

/// When two users edit the same function, the user who saves second chooses which version to keep. The other version
/// stays available.
fn the_second_editor_resolves_the_conflict(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/functions/openfaas-fn/hello");
    browser.click("#source a");
    wait_for_code(browser, "return name");
    for (button, expected) in [
        ("Save my version", "mine"),
        ("Use the version by admin", "theirs"),
    ] {
        write(
            browser,
            &format!("def handle(event, context):\nreturn 'mine'  # {button}"),
        );
        let other_line = format!("    return 'theirs'  # {button}");
        save_from_other_client(visit, &format!("def handle(event, context):\n{other_line}\n"));
        visit.invoke();
        browser.wait("the choice", "!document.querySelector('#clash').hidden");
        let notice = browser.value("document.querySelector('#clash').textContent");
        let notice = notice.as_str().unwrap();
        assert!(notice.contains("admin saved a new version"), "{notice}");
        assert!(notice.contains(&format!("+{other_line}")), "{notice}");
        let added = browser.value("document.querySelector('#clash .added').textContent");
        assert!(!added.as_str().unwrap().starts_with("+++"), "{added}");
        wait_for_code(browser, "'mine'");
        let position = if expected == "mine" {
            "first-child"
        } else {
            "last-child"
        };
        assert_eq!(browser.text(&format!("#clash .line > :{position}")), button);
        browser.click(&format!("#clash .line > :{position}"));
        wait_for_code(browser, expected);
        run(visit, expected);
    }
    // The rejected edit is offered as a draft, and the overwritten code is in the version history.
    browser.click("#offers button:last-child");
    browser.wait(
        "the draft to be discarded",
        "!document.querySelector('#offers button')",
    );
    browser.click("#saved > summary");
    browser.click("#versions > li:nth-child(2) button");
    wait_for_code(browser, "'mine'");
    run(visit, "mine");
}

/// Unsaved text survives a lost connection, a reload and the end of the session.
fn unsaved_text_is_kept(visit: &Visit) {
    let browser = &visit.browser;
    write(browser, "def handle(event, context):\nreturn 'unsaved'");
    browser.watch_network();
    let offline = |offline: bool| {
        let conditions =
            json!({"offline": offline, "latency": 0, "downloadThroughput": -1, "uploadThroughput": -1});
        browser.cdp("Network.emulateNetworkConditions", conditions);
    };
    offline(true);
    browser.click("#send");
    browser.wait(
        "saving to fail",
        "!document.querySelector('#send').hasAttribute('aria-busy')",
    );
    wait_for_code(browser, "'unsaved'");
    browser.wait_for_visible_text("#refused", "Your text is kept as a draft");
    offline(false);
    browser.reload();
    wait_for_code(browser, "'mine'");
    browser.click("#offers button:first-child");
    wait_for_code(browser, "'unsaved'");

    let cookie = browser.cdp("Network.getCookies", json!({"urls": [visit.origin]}));
    let value = cookie["cookies"][0]["value"].as_str().unwrap();
    let elsewhere = Client::new(&visit.origin)
        .with("cookie", &format!("bramble_session={value}"))
        .with("sec-fetch-site", "same-origin");
    assert_eq!(elsewhere.post("/ui/sign-out", "").status, 303);
    browser.wait(
        "the end of the session",
        "document.querySelector('#banner').textContent.includes('session has ended')",
    );
    wait_for_code(browser, "'unsaved'");
    browser.reload();
    visit.sign_in();
    browser.click("#offers button:first-child");
    wait_for_code(browser, "'unsaved'");
    run(visit, "unsaved");
}

/// Signing out warns about unsaved text. The text is then discarded, regardless of who signs in next.
fn signing_out_discards_unsaved_text(visit: &Visit) {
    let browser = &visit.browser;
    write(browser, "def handle(event, context):\nreturn 'private'");
    let is_stored = "Object.keys(localStorage).some((key) => key.startsWith('bramble-text'))";
    browser.wait("the text to be stored", is_stored);
    browser.click("header form button");
    browser.wait(
        "the warning",
        "document.querySelector('#notices').textContent.includes('will be lost if you sign out')",
    );
    wait_for_code(browser, "'private'");
    browser.click("header form button");
    browser.wait(
        "the sign-in page",
        "!!document.querySelector('input[name=password]')",
    );
    assert_eq!(browser.value(is_stored), false);
    visit.sign_in();
    visit.open("/ui/functions/openfaas-fn/hello/code");
    wait_for_code(browser, "'unsaved'");
    assert_eq!(browser.value("document.querySelector('#offers').textContent"), "");
}

mod long {
    use super::*;

    #[test]
    fn editor_supports_writing_debugging_and_concurrent_editing() {
        let visit = Visit::signed_in();
        let [python, javascript] = &LESSONS;
        lesson(&visit, python, Screen::phone(false), "hello");
        lesson(&visit, javascript, Screen::projector(true), "hello-2");
        editor_works_with_only_the_keyboard(&visit.browser);
        a_viewer_reads_and_runs(&visit);
        the_second_editor_resolves_the_conflict(&visit);
        visit.assert_no_errors("two people", &EXPECTED_ERRORS);
        unsaved_text_is_kept(&visit);
        signing_out_discards_unsaved_text(&visit);
        error_page_links_to_the_cause(&visit);
        json_is_indented_without_changing_its_numbers(&visit);
    }

    #[test]
    fn every_editor_example_runs_successfully() {
        let demo = Demo::start();
        let client = demo.client();
        let examples = Client::new(&demo.portal).get("/ui/examples.json").json();
        let examples = examples.as_array().unwrap();
        let name_of = |example: &Value| {
            let part = |value: &Value| value.as_str().unwrap().to_owned();
            format!(
                "{}-{}",
                part(&example["source"]["runtime"]),
                part(&example["name"])
            )
        };
        for name in ["figlet", "blink"] {
            demo.deploy(json!({"service": name, "image": format!("bramble/{name}:latest")}));
        }
        for example in examples {
            // Some examples compute for seconds, which takes much longer on a busy machine.
            let mut variables = example["envVars"].clone();
            variables["exec_timeout"] = json!("10m");
            let deployment =
                json!({"service": name_of(example), "envVars": variables, "source": example["source"]});
            let response = client.post_json("/system/functions", &deployment);
            assert_eq!(response.status, 202, "{}", response.text());
        }
        for example in examples {
            let name = name_of(example);
            let response = client.post(&format!("/function/{name}"), "Ada");
            assert_eq!(response.status, 200, "{name}: {}", response.text());
            let expected = match example["name"].as_str() {
                Some("hello") => "Hello, Ada!",
                Some("weather") => "It is 17.5 °C.",
                Some("page") => "<h1>Hello",
                Some("form") => "<form",
                Some("counter") => "visitor number 1.",
                Some("pi") => "about 3.14",
                Some("primes") => "60238 primes",
                Some("password") => "is: secret",
                Some("amdahl") => "24 biscuits",
                Some("letters") => "_",
                Some("light") => "GPIO 17",
                _ => "",
            };
            if let Some("drawing" | "picture" | "chart" | "mandelbrot") = example["name"].as_str() {
                assert!(response.header("content-type").starts_with("image/"), "{name}");
                continue;
            }
            let text = response.text();
            assert!(!text.is_empty() && text.contains(expected), "{name}: {text}");
        }
        assert!(examples.len() > 10);
    }
}
