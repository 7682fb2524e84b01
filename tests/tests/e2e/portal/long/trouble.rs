//! Tests that the portal marks a failing function, and can retry and delete the function's queued calls.

use serde_json::{Value, json};
use tests::{classroom::python, demo::Client};

use crate::portal::visit::Visit;

/// A handler that raises an exception, returns an error response or succeeds, depending on the request body.
const FLAKY: &str = "def handle(event, context):
    if event.body == b'crash':
        return nmae
    if event.body == b'refuse':
        return 'no <b>database</b>', 503
    return 'fine'
";

#[test]
fn queued_calls_that_fail_can_be_retried_and_deleted_in_bulk() {
    let visit = Visit::signed_in();
    let mut flaky = python("flaky", "openfaas-fn", FLAKY);
    flaky["annotations"] = json!({"com.openfaas.retry.attempts": "2", "com.openfaas.retry.min_wait": "1h"});
    visit.demo.deploy(flaky);
    failure_and_recovery_are_shown(&visit);
    queued_calls_show_their_errors(&visit);
    a_pupil_can_neither_read_the_responses_nor_change_the_calls(&visit);
    queued_calls_are_retried_and_deleted(&visit);
    visit.assert_no_errors("managing the queue", &[]);
}

fn failure_and_recovery_are_shown(visit: &Visit) {
    let client = visit.demo.client();
    assert_eq!(client.post("/function/flaky", "crash").status, 500);
    for page in ["/ui/", "/ui/functions", "/ui/functions/openfaas-fn/flaky"] {
        visit.open(page);
        visit.browser.wait_for_text("main .status.bad", "error");
        visit.browser.wait_for_text("main", "nmae");
    }
    visit.open("/ui/activity");
    visit.browser.wait_for_text(
        "#events",
        "The function flaky reported an error: handler.py, line 3",
    );
    assert_eq!(client.post("/function/flaky", "").status, 200);
    visit
        .browser
        .wait_for_text("#events", "Calls to flaky are succeeding again.");
    assert_eq!(client.get("/api/v1/functions").json()[0]["status"], "ready");
}

fn queued_calls_show_their_errors(visit: &Visit) {
    visit.open("/ui/functions/openfaas-fn/flaky#queued");
    visit
        .browser
        .wait("an empty queue", "!document.querySelector('#queue-empty').hidden");
    let client = visit.demo.client();
    for body in ["crash"].into_iter().chain(["refuse"; 29]) {
        assert_eq!(client.post("/async-function/flaky", body).status, 202);
    }
    visit.demo.wait("the first attempts", || {
        let calls = client.get("/api/v1/calls").json();
        let is_delayed = |call: &Value| call["next_attempt_seconds"].is_u64();
        calls.as_array()?.iter().all(is_delayed).then_some(())
    });
    visit.browser.wait_for_text("#queue-range", "1–25 of 30");
    visit
        .browser
        .wait_for_text("#queue-rows tr:first-child .queue-error", "handler.py, line 3");
    visit
        .browser
        .wait_for_text("#queue-rows tr:last-child .queue-error", "no <b>database</b>");
    visit
        .browser
        .wait_for_text("#queue-rows tr:last-child .queue-next", "min");
    assert_eq!(visit.browser.text("#queue-rows .queue-attempts"), "1");
    assert_eq!(visit.browser.accessibility_violations(), [""; 0]);
}

fn a_pupil_can_neither_read_the_responses_nor_change_the_calls(visit: &Visit) {
    let admin = visit.demo.client();
    let lesson = admin.post_json("/api/v1/lessons", &json!({"title": "7b"})).json();
    let join = json!({"code": lesson["code"], "name": "Ben"});
    let joined = Client::new(&visit.demo.portal).post_json("/api/v1/join", &join);
    let cookie = joined.header("set-cookie").split(';').next().unwrap();
    let ben = Client::new(&visit.demo.portal)
        .with("cookie", cookie)
        .with("sec-fetch-site", "same-origin");
    let details = "/api/v1/functions/openfaas-fn/flaky";
    visit.demo.wait("the response in the details", || {
        admin.get(details).text().contains("database").then_some(())
    });
    for (path, status) in [
        (details, 403),
        ("/api/v1/functions", 200),
        ("/api/v1/calls", 200),
        ("/api/v1/calls/1", 404),
        ("/api/v1/activity", 200),
    ] {
        let response = ben.get(path);
        assert_eq!(response.status, status, "{path}");
        assert!(!response.text().contains("database"), "{path}");
    }
    for (path, count) in [
        ("/api/v1/calls/retry", "retried"),
        ("/api/v1/calls/delete", "deleted"),
    ] {
        for selection in [json!({"numbers": [1]}), json!({"function": "flaky"})] {
            let response = ben.post_json(path, &selection);
            assert!(
                response.status == 403 || response.json()[count] == 0,
                "{selection}"
            );
        }
        assert_eq!(ben.post_json(path, &json!({"all": true})).json()[count], 0);
        assert_eq!(admin.post_json(path, &json!({"numbers": []})).json()[count], 0);
        for invalid in [json!({}), json!({"fuction": "flaky", "all": true})] {
            assert!(
                admin.post_json(path, &invalid).status.is_client_error(),
                "{invalid}"
            );
        }
    }
}

fn queued_calls_are_retried_and_deleted(visit: &Visit) {
    let browser = &visit.browser;
    // Only two attempts are allowed, so the calls fail permanently after this retry.
    browser.click("#queue-page");
    browser.click("#queue-retry");
    visit.browser.wait_for_text("#queue-state", "Failed (25)");
    visit.browser.wait_for_text("#queue-rows .queue-attempts", "2");
    visit
        .browser
        .wait_for_text("#queue-rows .queue-error", "handler.py, line 3");

    browser.click("#queue-rows input");
    browser.click("#queue-retry");
    visit.browser.wait_for_text("#queue-state", "Waiting (6)");

    browser.click("#queue-next");
    visit.browser.wait_for_text("#queue-range", "26–30 of 30");
    browser.click("#queue-rows input");
    (0..2).for_each(|_| browser.click("#queue-delete"));
    visit.browser.wait_for_text("#queue-range", "26–29 of 29");

    browser.click("#queue-page");
    browser.click("#queue-everything");
    assert_eq!(browser.text("#queue-selected"), "29 selected");
    (0..2).for_each(|_| browser.click("#queue-delete"));
    browser.wait("an empty queue", "!document.querySelector('#queue-empty').hidden");
    assert_eq!(visit.demo.client().get("/api/v1/calls").json(), json!([]));
}
