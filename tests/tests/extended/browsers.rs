//! A pupil's path through the portal in Firefox and WebKit. All other tests of the portal use Chromium.

use serde_json::json;
use tests::{browser::Browser, demo::Demo};

#[test]
fn a_pupil_can_work_in_firefox() {
    follow_the_pupils_path(&Browser::firefox());
}

#[test]
fn a_pupil_can_work_in_webkit() {
    follow_the_pupils_path(&Browser::webkit());
}

fn follow_the_pupils_path(browser: &Browser) {
    let demo = Demo::builder().nodes(1).engine("process").start();
    let class = json!({"title": "7b", "private": true});
    let class = demo.client().post_json("/api/v1/lessons", &class).json();
    let code = class["code"].as_str().unwrap();

    browser.open(&format!("{}/join?code={code}", demo.portal));
    browser.fill("#join [name=name]", "Zoë");
    browser.click("#join [name=send]");
    browser.wait_for_text(".cm-content", "What is your name?");

    browser.click("#send");
    browser.wait_for_text("#console:has(input)", "What is your name?");
    browser.type_into("#console-input", "Ada\n");
    browser.wait_for_text("#console", "Hello, Ada!");
    browser.wait("the run's end", "!document.querySelector('#send[aria-busy]')");
    assert_no_script_failed(browser);
}

/// The portal shows this banner after any uncaught error.
#[track_caller]
fn assert_no_script_failed(browser: &Browser) {
    assert_eq!(browser.value("document.querySelector('#failed').hidden"), true);
}
