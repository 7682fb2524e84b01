//! The `load-page` function, which generates load from the browser.

use serde_json::Value;

use crate::portal::visit::Visit;

/// Returns the value of a counter on the page.
fn counter(visit: &Visit, id: &str) -> u64 {
    visit.browser.text(id).parse().unwrap()
}

fn invocations(visit: &Visit, function: &str) -> f64 {
    let response = visit.demo.client().get(&format!("/system/function/{function}"));
    response.json()["invocationCount"].as_f64().unwrap_or_default()
}

/// A script that counts the page's in-flight calls in `window.calling`.
const COUNT_CALLS: &str = "window.calling = 0; const original = call;
    call = () => { calling += 1; return original().finally(() => { calling -= 1; }); };";

/// Waits until all calls have finished and the page shows the final count. Press Stop first, or the page keeps sending
/// calls.
fn wait_for_calls(visit: &Visit) {
    let is_shown = "calling === 0 && document.querySelector('#answered').textContent === String(answered)";
    visit.browser.wait("the last calls", is_shown);
}

/// Presses Start, waits for `calls` responses, and presses Stop.
fn generate_load(visit: &Visit, calls: u64) {
    let browser = &visit.browser;
    browser.click("#start");
    browser.wait(
        "the responses",
        // Check the script's variable too, because the page briefly shows the previous run's figures.
        &format!("answered >= {calls} && Number(document.querySelector('#answered').textContent) >= {calls}"),
    );
    assert_eq!(browser.value("document.querySelector('#start').disabled"), true);
    browser.click("#stop");
}

#[test]
fn load_generator_page_sends_and_counts_calls() {
    let visit = Visit::start();
    let browser = &visit.browser;
    visit.deploy("load-page", "load-page");
    visit.deploy("env", "env");
    visit.open("/function/load-page");
    browser.run(COUNT_CALLS, Vec::new());
    browser.fill("#work", "100");
    generate_load(&visit, 40);

    // Calls that were in progress when Stop was pressed are still counted.
    wait_for_calls(&visit);
    let completed = counter(&visit, "#answered");
    assert_eq!(counter(&visit, "#failed"), 0, "{:?}", browser.console());
    let node_total: Value = browser.value(
        "[...document.querySelectorAll('#who td.n')].reduce((sum, td) => sum + Number(td.textContent), 0)",
    );
    assert_eq!(node_total, completed, "each call is attributed to a node");
    visit.demo.wait("the calls to be counted", || {
        // Loading the page counts as one more call.
        (invocations(&visit, "load-page") >= completed as f64 + 1.0).then_some(())
    });

    browser.fill("#target", "env");
    generate_load(&visit, 20);
    wait_for_calls(&visit);
    visit.demo.wait("the other function to have been called", || {
        (invocations(&visit, "env") >= 20.0).then_some(())
    });

    // Failed calls are not counted as completed.
    browser.fill("#target", "nobody-deployed-this");
    browser.click("#start");
    browser.wait(
        "failures",
        "Number(document.querySelector('#failed').textContent) >= 3",
    );
    assert_eq!(counter(&visit, "#answered"), 0);
    browser.click("#stop");
}
