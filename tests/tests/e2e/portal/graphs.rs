//! Tests the portal's graphs, which cover the last hour.

use serde_json::json;
use tests::browser::Screen;

use super::visit::Visit;

/// WebDriver's code for the End key.
const END: &str = "\u{e010}";

pub(super) fn the_last_hour_is_drawn_for_a_function_and_a_pi(visit: &Visit) {
    let browser = &visit.browser;
    visit.deploy("env", "env");
    let client = visit.demo.client();
    assert_eq!(client.get("/function/env").status, 200);
    visit.demo.wait("the call to be in a sample", || {
        let history = client.get("/api/v1/functions/openfaas-fn/env/history").json();
        let mut samples = history["samples"].as_array()?.iter();
        let has_call = samples.any(|sample| sample["rate"].as_f64().is_some_and(|rate| rate > 0.0));
        has_call.then_some(())
    });

    browser.screen(Screen::phone(true));
    visit.open("/ui/functions/openfaas-fn/env");
    browser.click("#tab-graphs");
    browser.wait(
        "two lines in each of three graphs",
        "document.querySelectorAll('#graphs figure:not([hidden]) path[d^=M]').length === 6",
    );
    let text = browser.text("#graphs");
    for part in ["Calls", "failed 0/s", "median", "ready 1", "desired 1"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let axis = "[...document.querySelector('#graphs .y-axis').children].map((it) => it.textContent)";
    assert_eq!(browser.value(axis), json!(["1.0/s", "0.5/s", "0/s"]));
    let durations = "return import(new URL('../graphs.js', document.querySelector('script[type=module]').src))
        .then(({ duration }) => [[500, 900], [500, 8500], [10000, 8500], [10000, 10000]].map((it) => duration(...it)));";
    assert_eq!(
        browser.run(durations, Vec::new()),
        json!(["500 ms", "0.5 s", "10 s", "over 10 s"])
    );
    browser.click("#graphs .plot");
    let middle_tooltip = browser.text("#graphs .tip");
    assert!(middle_tooltip.contains("total: "), "{middle_tooltip}");
    browser.press(END);
    let latest_tooltip = browser.text("#graphs .tip");
    assert!(
        latest_tooltip != middle_tooltip && latest_tooltip.contains("failed: 0/s"),
        "{latest_tooltip}"
    );
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    let fits = "document.documentElement.scrollWidth <= innerWidth";
    assert_eq!(browser.value(fits), true);

    visit.open("/ui/");
    browser.click(".board .about summary");
    browser.wait(
        "load, memory and replicas",
        "document.querySelectorAll('.board .graphs figure:not([hidden]) path[d^=M]').length >= 3",
    );
    assert_eq!(browser.value(fits), true);
    visit.assert_no_errors("graphs", &[]);
}
