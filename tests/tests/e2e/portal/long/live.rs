//! Pages update without being reloaded.

use serde_json::json;
use tests::demo::{Client, wait_for};

use crate::portal::visit::Visit;

#[test]
fn pages_update_without_being_reloaded() {
    let visit = Visit::signed_in_with_nodes(4);
    visit.deploy("env", "env");
    scaling_and_an_unplugged_pi_are_shown(&visit);
    logs_are_followed_and_can_be_paused(&visit);
    a_lost_leader_is_reported_and_signing_in_again_returns_to_the_same_page(&visit);
    visit.open("/ui/");
    visit.sign_in();
    tabs_of_one_browser_do_not_block_each_other(&visit);
}

fn scaling_and_an_unplugged_pi_are_shown(visit: &Visit) {
    let browser = &visit.browser;
    browser.run("window.sameAsBefore = true;", Vec::new());
    browser.wait(
        "the first replica",
        "document.querySelectorAll('.board .dot.ready').length === 1",
    );
    visit.demo.scale("env", 8);
    browser.wait(
        "eight replicas",
        "document.querySelectorAll('.board .dot.ready').length === 8",
    );

    let leader = visit.demo.leader();
    let victim = visit
        .demo
        .node_names()
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    visit.demo.plug("unplug", &victim);
    let down = "document.querySelector('.board.down h3')?.textContent";
    assert_eq!(browser.wait("the Pi to be shown as down", down), victim.as_str());
    browser.wait(
        "the replicas to move",
        "document.querySelectorAll('.board.up .dot.ready').length === 8 && !document.querySelector('.board.down .dot')",
    );
    assert!(browser.text(".numbers").contains("3 of 4"));
    visit.demo.plug("plug", &victim);
    browser.wait(
        "the Pi to return",
        "document.querySelectorAll('.board.up').length === 4",
    );
    assert_eq!(
        browser.value("window.sameAsBefore"),
        true,
        "the page must not reload"
    );

    // Scale from the function's page, with the buttons and by typing a number.
    visit.open("/ui/functions/openfaas-fn/env");
    browser.wait(
        "eight replicas",
        "document.querySelectorAll('#where .dot.ready').length === 8",
    );
    browser.click("#more");
    browser.wait(
        "nine replicas",
        "document.querySelectorAll('#where .dot.ready').length === 9",
    );
    browser.fill("#wanted", "2\u{e007}");
    browser.wait(
        "two replicas",
        "document.querySelectorAll('#where .dot').length === 2",
    );
    browser.click("#fewer");
    browser.wait(
        "one replica",
        "document.querySelectorAll('#where .dot').length === 1",
    );
    visit.assert_no_errors("scaling", &[]);
}

fn logs_are_followed_and_can_be_paused(visit: &Visit) {
    let browser = &visit.browser;
    // Leave the function's page first, so that opening its `#logs` URL loads the page again.
    visit.open("/ui/");
    let invoke = |text: &str| {
        let response = visit.demo.client().get(&format!("/function/env/{text}"));
        assert_eq!(response.status, 200);
    };
    let shown = |text: &str| format!("document.querySelector('#lines').textContent.includes('{text}')");
    visit.open("/ui/functions/openfaas-fn/env#logs");
    invoke("first-words");
    browser.wait("a line", &shown("first-words"));
    invoke("second");
    browser.wait("the second line", &shown("second"));
    browser.click("#pause");
    invoke("third");
    browser.wait(
        "the third line to be buffered",
        "document.querySelector('#log-state').textContent.includes('wait')",
    );
    assert_eq!(browser.value(&shown("third")), false);
    browser.click("#pause");
    browser.wait("the third line", &shown("third"));
    visit.assert_no_errors("logs", &[]);
}

fn a_lost_leader_is_reported_and_signing_in_again_returns_to_the_same_page(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/functions?search=env");
    browser.wait("the list", "document.querySelectorAll('#list > li').length === 1");

    let leader = visit.demo.leader();
    visit.demo.plug("unplug", &leader);
    browser.wait(
        "the reason",
        "document.querySelector('#banner').textContent.startsWith('Too many Pis are offline')",
    );
    assert!(
        browser.text("#banner").contains(&leader),
        "the banner names the offline Pi"
    );
    visit.demo.plug("plug", &leader);
    browser.wait(
        "the banner to disappear",
        "document.querySelector('#banner').hidden",
    );
    assert_eq!(browser.value("document.querySelectorAll('#list > li').length"), 1);

    // Another client ends the session.
    let session = |visit: &Visit| {
        let cookie = visit
            .browser
            .cdp("Network.getCookies", json!({"urls": [visit.origin]}));
        let value = cookie["cookies"][0]["value"].as_str().unwrap();
        Client::new(&visit.origin).with("cookie", &format!("bramble_session={value}"))
    };
    let other_client = session(visit).with("sec-fetch-site", "same-origin");
    assert_eq!(other_client.post("/ui/sign-out", "").status, 303);
    browser.wait(
        "the sign-in page",
        "!!document.querySelector('input[name=password]')",
    );
    visit.sign_in();
    assert!(
        browser.address().ends_with("/ui/functions?search=env"),
        "{}",
        browser.address()
    );
    browser.wait("the list", "document.querySelectorAll('#list > li').length === 1");

    // Signing out invalidates the session.
    let client = session(visit);
    let api_status = || client.get("/api/v1/nodes").status;
    assert_eq!(api_status(), 200);
    browser.click("[aria-label^='Sign out']");
    browser.wait(
        "the sign-in page",
        "!!document.querySelector('input[name=password]')",
    );
    wait_for("the session to end", || (api_status() == 401).then_some(()));
    browser.fill("input[name=password]", "not the password");
    browser.click("form button");
    browser.wait(
        "the error message",
        "document.querySelector('main [role=alert]')?.textContent.includes('Incorrect username or password')",
    );
}

fn tabs_of_one_browser_do_not_block_each_other(visit: &Visit) {
    let browser = &visit.browser;
    // Open more tabs than the browser's connection limit per host.
    for tab in 2..=9 {
        browser.new_tab();
        visit.open("/ui/");
        browser.wait(
            &format!("the nodes in tab {tab}"),
            "document.querySelectorAll('.board.up').length === 4",
        );
    }
    visit.demo.plug("unplug", &visit.demo.leader());
    browser.wait("a live update", "!document.querySelector('#banner').hidden");
}
