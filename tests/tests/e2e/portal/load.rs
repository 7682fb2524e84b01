//! The `load-page` function, which generates load from the browser.

use std::{thread::sleep, time::Duration};

use serde_json::Value;

use super::visit::Visit;

/// Returns the value of a counter on the page.
fn counter(visit: &Visit, id: &str) -> u64 {
    visit.browser.text(id).parse().unwrap()
}

fn invocations(visit: &Visit, function: &str) -> f64 {
    let answer = visit.demo.client().get(&format!("/system/function/{function}"));
    answer.json()["invocationCount"].as_f64().unwrap_or_default()
}

/// Presses start, waits for this many responses, and presses stop.
fn make_load(visit: &Visit, calls: u64) {
    let browser = &visit.browser;
    browser.click("#start");
    browser.wait(
        "calls to be answered",
        // The page briefly shows the figures of the previous run.
        &format!("answered >= {calls} && Number(document.querySelector('#answered').textContent) >= {calls}"),
    );
    assert_eq!(browser.value("document.querySelector('#start').disabled"), true);
    browser.click("#stop");
}

#[test]
fn the_load_page_starts_stops_and_counts_calls() {
    let visit = Visit::start();
    let browser = &visit.browser;
    visit.deploy("load-page", "load-page");
    visit.deploy("env", "env");
    visit.open("/function/load-page");
    browser.fill("#work", "100");
    make_load(&visit, 40);

    // Calls that were in progress at the stop are still counted.
    sleep(Duration::from_secs(1));
    let answered = counter(&visit, "#answered");
    sleep(Duration::from_secs(1));
    assert_eq!(counter(&visit, "#answered"), answered, "it has stopped");
    assert_eq!(counter(&visit, "#failed"), 0, "{:?}", browser.console());
    let by: Value = browser.value(
        "[...document.querySelectorAll('#who td.n')].reduce((sum, td) => sum + Number(td.textContent), 0)",
    );
    assert_eq!(by, answered, "each is attributed to a node");
    visit.demo.wait("the bramble to have counted them", || {
        // And the page itself.
        (invocations(&visit, "load-page") >= answered as f64 + 1.0).then_some(())
    });

    browser.fill("#target", "env");
    make_load(&visit, 20);
    visit.demo.wait("the other function to have been called", || {
        (invocations(&visit, "env") >= 20.0).then_some(())
    });

    // Failed calls are not counted as answered.
    browser.fill("#target", "nobody-deployed-this");
    browser.click("#start");
    browser.wait(
        "failures",
        "Number(document.querySelector('#failed').textContent) >= 3",
    );
    assert_eq!(counter(&visit, "#answered"), 0);
    browser.click("#stop");
}
