//! Tests that the portal shows the API's messages in German if that is the browser's language.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
};

use crate::portal::visit::Visit;

/// Injects `events` into the activity page as older entries, and waits for each expected text.
fn assert_events_are_shown(browser: &Browser, events: &[(Value, &str)]) {
    let add = "const older = arguments[0].map((event) => ({ ...event, time: '2026-03-01T10:00:00Z', actor: 'admin' }));
        const send = fetch;
        window.fetch = async (path, request) => {
            const response = await send(path, request);
            return path.startsWith('/api/v1/activity') ? Response.json([...await response.json(), ...older]) : response;
        };";
    let (events, expected): (Vec<_>, Vec<_>) = events.iter().cloned().unzip();
    browser.run(add, vec![json!(events)]);
    browser.click("#more");
    let shown = "[...document.querySelectorAll('#events .text')].map((it) => it.textContent)";
    for text in expected {
        browser.wait(text, &format!("{shown}.includes({})", json!(text)));
    }
}

#[test]
fn portal_shows_events_and_errors_in_german() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    let browser = &visit.browser;
    browser.set_language("de");
    visit.deploy("env", "env");
    visit.open("/ui/images");
    visit.sign_in();
    browser.wait_for_text("#list", "Verwendet von env");

    let choose = "const chosen = new DataTransfer();
        chosen.items.add(new File(['no image'], 'wrong.tar'));
        document.querySelector('#push input').files = chosen.files;";
    browser.run(choose, Vec::new());
    browser.click("#push button");
    browser.wait_for_text("#push ~ .problem", "keinem Pi läuft Docker");
    assert!(browser.field_value("#push input").ends_with("wrong.tar"));

    // On the function's page, the status sentence, details, events and store description must all be in German.
    visit.open("/ui/functions/openfaas-fn/env");
    browser.wait_for_text("#sentence", "bereit");
    browser.wait_for_text("#why", "bereit");
    browser.wait_for_text("#events", "bereitgestellt");
    browser.wait_for_text("#described", "Umgebungsvariablen");
    let function = visit
        .demo
        .client()
        .get("/api/v1/functions/openfaas-fn/env")
        .json();
    let events = function["events"].as_array().unwrap();
    assert!(events.len() > 2, "{events:?}");
    let shown = browser.value("document.querySelector('#events').textContent");
    for event in events {
        assert!(event["text_i18n"]["id"].is_string(), "{event}");
        let english = event["text"].as_str().unwrap().replace(".openfaas-fn", "");
        assert!(!shown.as_str().unwrap().contains(&english), "{shown}");
    }

    visit.open("/ui/activity");
    browser.wait_for_text("#events", "bereitgestellt");
    let list = |text: &str, last: Value| {
        let sentence = json!({"id": "sentence", "args": {"clause": {"id": "examples.hello"}}});
        json!({"text": text, "text_i18n": {"id": "list", "args": {"separator": " ", "items": [sentence, last]}}})
    };
    let events = [
        (
            list("Nested.", json!("<b>{name}</b>")),
            "Hallo sagen. <b>{name}</b>",
        ),
        // If part of a message has an unknown id from a newer Bramble version, the whole message stays in English.
        (
            list("Partly unknown.", json!({"id": "examples.newer"})),
            "Partly unknown.",
        ),
        (json!({"text": "This has no id."}), "This has no id."),
    ];
    assert_events_are_shown(browser, &events);

    // The join code field has the focus initially, and gets it back after an incorrect code is entered.
    for screen in Screen::SIZES {
        browser.screen(screen);
        visit.open("/ui/join");
        browser.wait(
            "the code field to have the focus",
            "document.activeElement.name === 'code'",
        );
        browser.press("wrong words\n");
        browser.wait_for_text("#problem", "zwei Wörter");
        assert!(browser.is_in_view("#problem"), "{}", screen.name);
        assert_eq!(browser.value("document.activeElement.value"), "wrong words");
    }
    visit.assert_no_errors("German pages", &["404 (Not Found)", "507 (Insufficient Storage)"]);
}
