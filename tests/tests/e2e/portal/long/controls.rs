//! The controls on a function's page: its schedule, topics, public access, scaling, network access and devices.

use std::thread;

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use crate::portal::visit::Visit;

const PAGE: &str = "/ui/functions/openfaas-fn/bell";
const API: &str = "/api/v1/functions/openfaas-fn/bell";

#[test]
fn function_can_be_configured_with_the_forms_on_its_page() {
    let visit = Visit::signed_in();
    visit.demo.deploy(json!({
        "service": "bell",
        "source": {"runtime": "shell", "files": {"handler.sh": "echo ring"}},
        "envVars": {"NOTE": "two\r\nlines"},
        "labels": {"com.openfaas.scale.zero": "False", "com.openfaas.scale.min": " 1", "team": "4b"},
        "annotations": {"topic": "cron-function, door", "schedule": "0 8 * * 1-5"},
    }));
    a_schedule_is_previewed_and_saved(&visit);
    a_schedule_runs_without_a_topic(&visit);
    saving_one_control_keeps_everything_else(&visit);
    simultaneous_patches_are_all_kept(&visit);
    events_are_chosen_from_a_list(&visit);
    patch(&visit, &json!({"annotations": {"bramble.healthcheck": "true"}}));
    visit
        .browser
        .wait_for_text("#health-check-advice", "has no HEALTHCHECK");
    the_page_is_translated_and_read_only_for_viewers(&visit);
    visit.assert_no_errors("configuring", &["400 (Bad Request)"]);
}

/// Returns the selector of the input for a label, an annotation or a variable.
fn control(key: &str) -> String {
    format!("[data-setting='{key}']")
}

fn press_save(browser: &Browser, form: &str) {
    browser.click(&format!("#{form}-form button.primary"));
}

/// Saves a form, and returns the function's updated details from the API.
fn save(visit: &Visit, form: &str) -> Value {
    press_save(&visit.browser, form);
    let is_saved = format!("!document.querySelector('#{form}-form button.primary')");
    visit.browser.wait("the form to be saved", &is_saved);
    visit.function("bell")
}

fn patch(visit: &Visit, changes: &Value) {
    let response = visit.demo.client().send("PATCH", API, changes.to_string());
    assert_eq!(response.status, 204, "{}", response.text());
}

fn events_are_chosen_from_a_list(visit: &Visit) {
    patch(visit, &json!({"annotations": {"bramble.events": "app.*"}}));
    visit.open(&format!("{PAGE}#triggers"));
    let browser = &visit.browser;
    browser.wait(
        "the saved events",
        "document.querySelectorAll('#events-form [open] :checked').length === 2",
    );
    browser.click("#events-form [value='node.lost']");
    assert_eq!(
        save(visit, "events")["annotations"]["bramble.events"],
        "node.lost,app.deployed,app.removed"
    );
}

fn a_schedule_is_previewed_and_saved(visit: &Visit) {
    let browser = &visit.browser;
    let zone = json!({"zone": "Asia/Tokyo"}).to_string();
    let response = visit.demo.client().send("PUT", "/api/v1/time-zone", zone);
    assert!(response.status.is_success(), "{}", response.text());
    visit.open(&format!("{PAGE}#triggers"));
    browser.wait_for_text("#schedule-words", "Runs Monday to Friday at 08:00.");
    browser.wait_for_text("#schedule-now", "Asia/Tokyo");
    assert!(browser.text("#no-broker").contains("No MQTT broker"));
    assert_eq!(browser.field_value(&control("topic")), "door");

    browser.click(".weekdays [value='3']");
    browser.wait_for_text("#schedule-words", "every Monday, Tuesday, Thursday");
    let runs = browser
        .value("[...document.querySelectorAll('#next-runs time')].map((run) => run.dateTime.slice(10))");
    assert_eq!(runs, json!(vec!["T08:00:00+09:00"; 3]));
    browser.wait_for_text("#next-runs", "at 08:00");
    assert_eq!(visit.function("bell")["annotations"]["schedule"], "0 8 * * 1-5");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    assert_eq!(
        save(visit, "schedule")["annotations"],
        json!({"topic": "cron-function, door", "schedule": "0 8 * * MON,TUE,THU,FRI"})
    );

    browser.choose(&control("schedule"), "Custom (cron)");
    browser.fill("[data-part=cron] input", "0 0 31 2 *");
    browser.wait_for_text("#schedule-words", "never runs");
    press_save(browser, "schedule");
    browser.wait_for_text("#schedule-form .group > .problem", "never runs");

    // Removing the schedule also removes the `cron-function` topic, which is invalid without a schedule.
    browser.choose(&control("schedule"), "Never");
    assert_eq!(save(visit, "schedule")["annotations"], json!({"topic": "door"}));
    browser.fill(&control("topic"), "garden/+/moisture\ngarage/#");
    assert_eq!(
        save(visit, "topics")["annotations"]["topic"],
        "garden/+/moisture,garage/#"
    );
    browser.wait_for_text("#port-state", "closed");
    browser.click(&control("bramble.public"));
    assert_eq!(save(visit, "public")["labels"]["bramble.public"], "true");
}

fn a_schedule_runs_without_a_topic(visit: &Visit) {
    let browser = &visit.browser;
    patch(visit, &json!({"annotations": {"topic": null}}));
    browser.choose(&control("schedule"), "Every few minutes or hours");
    browser.fill("[data-part=every] input", "2");
    browser.choose("[data-part=every] select", "seconds");
    browser.wait_for_text("#schedule-words", "Runs every 2 seconds.");
    assert_eq!(
        save(visit, "schedule")["annotations"],
        json!({"schedule": "@every 2s"})
    );
    visit.demo.wait("a scheduled run", || {
        visit.function("bell")["invocations_by_code"]["200"].as_u64()
    });
    browser.wait_for_text("#trigger-status", "Last run");
    patch(visit, &json!({"annotations": {"schedule": "30 7 * * *"}}));
    browser.wait_for_text("#schedule-words", "Runs every day at 07:30.");
}

fn saving_one_control_keeps_everything_else(visit: &Visit) {
    let browser = &visit.browser;
    visit.demo.scale("bell", 2);
    browser.click("#tab-settings");
    browser.choose(&control("bramble.egress"), "The Internet");
    browser.fill("#network-form input", "printer");
    press_save(browser, "network");
    browser.wait_for_text("#network-form .group > .problem", "Invalid destination printer");
    browser.fill("#network-form input", "192.168.1.20");
    let saved = save(visit, "network");
    assert_eq!(saved["annotations"]["bramble.egress"], "internet,192.168.1.20");
    assert_eq!(saved["replicas"], 2);

    // Leave unsaved edits in the label list and in a form field while another user saves a change.
    browser.click("[data-field=labels] > button");
    browser.press("room");
    let max = control("com.openfaas.scale.max");
    browser.fill(&max, "many");
    press_save(browser, "scaling");
    browser.wait_for_text(&format!("{max} + .problem"), "“Maximum replicas” is many");
    assert_eq!(
        browser.value("document.activeElement.dataset.setting"),
        "com.openfaas.scale.max"
    );
    browser.fill(&max, "3");
    patch(visit, &json!({"labels": {"team": "5a"}}));
    save(visit, "scaling");
    browser.click("#spec button.primary");
    browser.wait(
        "the labels to be saved",
        "!document.querySelector('#spec[data-typed]')",
    );

    browser.fill(&control("exec_timeout"), "90");
    browser.fill(&control("com.openfaas.retry.attempts"), "3");
    save(visit, "calls");
    browser.wait_for_text("#device-gpio", "Not found on any Pi");
    browser.click("#devices-form [value=gpio]");
    browser.wait_for_text("#devices-form .control-note", "will wait");
    let saved = save(visit, "devices");
    assert_eq!(
        saved["labels"],
        json!({
            "com.openfaas.scale.zero": "False", "com.openfaas.scale.min": " 1", "com.openfaas.scale.max": "3",
            "bramble.public": "true", "team": "5a", "room": "",
        })
    );
    assert_eq!(
        saved["annotations"],
        json!({
            "schedule": "30 7 * * *", "bramble.egress": "internet,192.168.1.20", "bramble.devices": "gpio",
            "com.openfaas.retry.attempts": "3",
        })
    );
    assert_eq!(
        saved["envVars"],
        json!({"NOTE": "two\r\nlines", "exec_timeout": "90s"})
    );
    let source = visit.demo.client().get(&format!("{API}/source")).json();
    assert_eq!(source["files"], json!({"handler.sh": "echo ring"}));
    assert_eq!(browser.accessibility_violations(), [""; 0]);
}

fn simultaneous_patches_are_all_kept(visit: &Visit) {
    let keys = ["a", "b", "c", "d", "e", "f"];
    thread::scope(|scope| {
        for key in keys {
            let client = visit.demo.client();
            scope.spawn(move || client.send("PATCH", API, json!({"labels": {key: "set"}}).to_string()));
        }
    });
    let labels = &visit.function("bell")["labels"];
    assert!(keys.iter().all(|key| labels[key] == "set"), "{labels}");
}

fn the_page_is_translated_and_read_only_for_viewers(visit: &Visit) {
    let browser = &visit.browser;
    let viewer = json!({"name": "vera", "role": "viewer", "password": "a long password"});
    let response = visit.demo.client().post_json("/api/v1/users", &viewer);
    assert!(response.status.is_success(), "{}", response.text());
    // Leave the admin's page before signing in as a viewer. Otherwise the page would keep sending requests that a
    // viewer is not allowed to make.
    visit.open("/ui/help");
    let sign_in = "const body = new URLSearchParams({ user: 'vera', password: 'a long password' });
        return fetch('/ui/sign-in', { method: 'POST', body }).then(() => true);";
    browser.run(sign_in, Vec::new());
    browser.set_language("de");
    browser.screen(Screen::phone(true));
    visit.open(&format!("{PAGE}#triggers"));
    browser.wait_for_text("#schedule-words", "Läuft täglich um 07:30 Uhr.");
    browser.wait_for_text("#triggers > .control-note", "nicht ändern");
    let editable = "document.querySelectorAll('[data-setting]:enabled, #spec input:enabled').length";
    assert_eq!(browser.value(editable), 0);
    assert_eq!(
        browser.value("document.documentElement.scrollWidth <= innerWidth"),
        true
    );
}
