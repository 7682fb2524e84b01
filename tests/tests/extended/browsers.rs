//! Tests of a pupil's typical workflow in Firefox and WebKit. All other portal tests use Chromium.

use serde_json::json;
use tests::{browser::Browser, classroom::change, demo::Demo};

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

    join(browser, &demo, code);
    run_the_starter(browser);
    find_the_draft_after_a_reload(browser);
    hand_out_a_task(&demo, code);
    solve_the_task(browser);
}

fn join(browser: &Browser, demo: &Demo, code: &str) {
    browser.open(&format!("{}/join?code={code}", demo.portal));
    browser.fill("#join [name=name]", "Zoë");
    browser.click("#join [name=send]");
    tests::classroom::choose_pictures(browser);
    browser.wait_for_text("#no-tasks:not([hidden])", "Tasks appear here");
    browser.click("#new-program");
    browser.wait_for_text(".cm-content", "What is your name?");
}

fn run_the_starter(browser: &Browser) {
    browser.click("#send");
    browser.wait_for_text("#console:has(input)", "What is your name?");
    browser.type_into("#console-input", "Ada\n");
    browser.wait_for_text("#console", "Hello, Ada!");
    browser.wait("the run to finish", "!document.querySelector('#send[aria-busy]')");
    assert_no_script_failed(browser);
}

fn find_the_draft_after_a_reload(browser: &Browser) {
    append(browser, "# next week");
    browser.wait_for_text("#state", "Draft saved on the bramble");
    // Clear the browser's local copy of the draft, so that the page must load the draft from the bramble.
    let clear_storage = "Object.keys(localStorage).filter((key) => key !== 'bramble-key').forEach((key) => localStorage.removeItem(key));
        Storage.prototype.setItem = () => {};";
    browser.run(clear_storage, Vec::new());
    browser.reload();
    browser.wait_for_text(".cm-content", "# next week");
    assert_no_script_failed(browser);
}

fn hand_out_a_task(demo: &Demo, code: &str) {
    let files = json!({
        "README.md": "# Double\n\nPrint twice the number.",
        "handler.py": "number = int(input())\n",
        "teacher/checks.toml": "[[check]]\nname = 'Doubles 4'\ninput = '4'\noutput = '8'\n",
    });
    let task = json!({
        "service": "double",
        "annotations": {"bramble.task": "true"},
        "source": {"runtime": "python", "files": files},
    });
    let teacher = demo.client();
    change(&teacher, "POST", "/system/functions", &task);
    let handout = json!({"function": "double.openfaas-fn"});
    change(
        &teacher,
        "POST",
        &format!("/api/v1/lessons/{code}/copy"),
        &handout,
    );
}

fn solve_the_task(browser: &Browser) {
    browser.click("#open-handout");
    browser.wait_for_text("#instructions", "twice the number");
    browser.click("#check");
    browser.wait_for_text("#check-summary", "0 of 1");
    append(browser, "print(number * 2)");
    browser.click("#check");
    browser.wait_for_text("#check-summary", "1 of 1");
    assert_no_script_failed(browser);
}

/// Types at the end of the last line of code.
fn append(browser: &Browser, text: &str) {
    browser.click(".cm-line:last-child");
    browser.press(text);
}

/// Asserts that the banner for uncaught script errors is hidden.
#[track_caller]
fn assert_no_script_failed(browser: &Browser) {
    assert_eq!(browser.value("document.querySelector('#failed').hidden"), true);
}
