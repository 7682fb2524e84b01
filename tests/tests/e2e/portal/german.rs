//! What the API says in English, a German browser shows in German.

use serde_json::json;
use tests::{browser::Screen, demo::Demo};

use super::visit::Visit;

/// Texts that are put together of several sentences, lists and reasons, with what becomes of them.
const READINGS: [(&str, &str); 7] = [
    (
        "0 of 2 replicas are ready. pi-1: runs Bramble 0.4.0, which is too old for this function; update it; pi-2: is cordoned.",
        "0 von 2 Repliken sind bereit. pi-1: hat Bramble 0.4.0, das für diese Funktion zu alt ist; aktualisiere ihn; pi-2: ist pausiert.",
    ),
    (
        "Replica r1 fails on pi-1: exits with code 1 after 3 min (2 times); last words: <b>{name}</b> was removed",
        "Replik r1 ist auf pi-1 gestört: endet nach 3 min mit Code 1 (2-mal); letzte Ausgabe: <b>{name}</b> was removed",
    ),
    (
        "Zoë B. joined the lesson 7. Klasse.",
        "Zoë B. macht bei der Unterrichtsstunde 7. Klasse mit.",
    ),
    (
        "1 GiB fitted, 900 MiB usable, 500 MiB free",
        "1 GiB verbaut, 900 MiB nutzbar, 500 MiB frei",
    ),
    ("Missing: pi-1, pi-2.", "Es fehlen: pi-1, pi-2."),
    (
        "pi-1 is back. Nobody wrote this.",
        "pi-1 ist wieder da. Nobody wrote this.",
    ),
    ("nobody knows these functions", "nobody knows these functions"),
];

#[test]
fn events_refusals_and_reasons_are_german_and_nothing_typed_is_lost() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    let browser = &visit.browser;
    browser.speak("de");
    visit.deploy("env", "env");
    visit.open("/ui/images");
    visit.sign_in();
    let says = |place: &str, words: &str| {
        browser.wait(
            words,
            &format!("document.querySelector('{place}').textContent.includes('{words}')"),
        );
    };
    says("#list", "Verwendet von env");

    let choose = "const chosen = new DataTransfer();
        chosen.items.add(new File(['no image'], 'wrong.tar'));
        document.querySelector('#push input').files = chosen.files;";
    browser.run(choose, Vec::new());
    browser.click("#push button");
    says("#push ~ .problem", "Auf keinem Pi läuft Docker");
    assert!(browser.typed("#push input").ends_with("wrong.tar"));

    // The page's policy lets a test import only what the page has loaded: the refusal has brought the translations.
    let translate = "const files = document.querySelector('link[rel=icon]').href;
        return import(new URL('api/status.js', files)).then(({ translate }) => arguments[0].map(translate));";
    let (english, german): (Vec<_>, Vec<_>) = READINGS.into_iter().unzip();
    assert_eq!(browser.run(translate, vec![json!(english)]), json!(german));
    let events = browser.value(
        "fetch('/api/v1/functions/openfaas-fn/env').then((answer) => answer.json())
            .then(({ events, why }) => [...events.map(({ text }) => text), ...why])",
    );
    let translated = browser.run(translate, vec![events.clone()]);
    let (events, translated) = (events.as_array().unwrap(), translated.as_array().unwrap());
    assert!(events.len() > 3, "{events:?}");
    assert!(
        events.iter().all(|it| !translated.contains(it)),
        "{translated:#?}"
    );

    // By keyboard alone: the cursor begins in the code, and goes back to it when it is wrong.
    for screen in Screen::SIZES {
        browser.screen(screen);
        visit.open("/ui/join");
        browser.wait("the cursor", "document.activeElement.name === 'code'");
        browser.press("wrong words\tTom\n");
        says("#problem", "Gib die zwei Wörter ein");
        assert!(browser.is_in_view("#problem"), "{}", screen.name);
        assert_eq!(browser.value("document.activeElement.value"), "wrong words");
        assert_eq!(browser.typed("[name=name]"), "Tom");
    }
    visit.no_complaints("German pages", &["404 (Not Found)", "507 (Insufficient Storage)"]);
}
