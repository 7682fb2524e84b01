//! The projector view.

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
};

use super::visit::Visit;

/// Notes in `seen` on which Pis something was lit up, and where a replica flew to.
const WATCH: &str = "window.seen = { answers: [], flies: [] };
    new MutationObserver((changes) => changes.forEach(({ target, attributeName }) => {
        if (target.hasAttribute(attributeName)) seen[attributeName.slice(5)].push(target.closest('.pi').querySelector('h2').textContent);
    })).observe(document.body, { subtree: true, attributeFilter: ['data-answers', 'data-flies'] })";

fn count(browser: &Browser, selector: &str, wanted: usize) {
    let script = format!("document.querySelectorAll({selector:?}).length === {wanted}");
    browser.wait(selector, &script);
}

#[test]
fn the_projector_shows_calls_and_failover_and_its_link_can_be_revoked() {
    let visit = Visit::of(Demo::builder().nodes(4).controllers(1).engine("process").start());
    let (browser, demo) = (&visit.browser, &visit.demo);
    visit.open("/ui/");
    visit.sign_in();
    visit.deploy("env", "env");
    demo.scale("env", 4);
    visit.open("/ui/show");
    count(browser, ".pi.on .dot.ready", 4);
    for screen in Screen::SIZES {
        browser.screen(screen);
        browser.wait(
            &format!("all Pis without scrolling on a {}", screen.name),
            "[document.documentElement, document.querySelector('#pis')].every((it) => it.scrollHeight <= it.clientHeight && it.scrollWidth <= it.clientWidth)",
        );
    }

    browser.run(WATCH, vec![]);
    let answered = demo
        .client()
        .get("/function/env")
        .header("x-bramble-node")
        .to_owned();
    browser.wait("a flash", "seen.answers.length > 0");
    assert_eq!(browser.value("[...new Set(seen.answers)]"), json!([answered]));
    browser.wait(
        "the counter",
        "document.querySelector('#counters').textContent.includes('1 call')",
    );

    let moves = json!({"features": [{"name": "prefers-reduced-motion", "value": "no-preference"}]});
    browser.cdp("Emulation.setEmulatedMedia", moves);
    let leader = demo.leader();
    let mut placed = demo.function("env")["placements"].as_array().unwrap().clone();
    placed.retain(|replica| replica["node"] != leader.as_str());
    let other = placed[0]["node"].as_str().unwrap();
    browser.click(&format!("[aria-label='Pull the plug: {other}']"));
    count(browser, ".pi.off", 1);
    browser.wait("a replica to fly", "seen.flies.length > 0");
    assert_ne!(browser.value("seen.flies[0]"), other);
    count(browser, ".pi.on .dot.ready", 4);
    browser.click(&format!("[aria-label='Plug in: {other}']"));
    count(browser, ".pi.on", 4);

    let lesson = demo.client().post_json("/api/v1/lessons", &json!({})).json();
    let shows_code = format!("document.body.innerText.includes({})", lesson["code"]);
    browser.wait("the lesson's code", &shows_code);
    browser.click("#share");
    browser.click("#toggle-link");
    let link = browser.wait("the link", "document.querySelector('#link').value");
    // The page may have been served by the Pi that was unplugged.
    visit.no_complaints("on the projector", &["net::ERR_"]);

    let guest = Browser::start();
    guest.speak("de");
    guest.open(link.as_str().unwrap());
    count(&guest, ".pi.on .dot.ready", 4);
    assert_eq!(guest.text("#invited"), "Schau auf deinem Gerät zu");
    assert_eq!(guest.value(&shows_code), false);
    count(&guest, ".plug, #share", 0);
    browser.click("#toggle-link");
    count(&guest, "#closed", 1);

    browser.click("#sharing button:not([type])");
    assert_eq!(visit.demo.end(), Some(0));
    browser.wait(
        "nothing to look well any more",
        "!document.querySelector('#banner').hidden
            && ![...document.querySelectorAll('.status')].some((it) => it.checkVisibility({ visibilityProperty: true }))",
    );
}
