//! The portal during a loss of quorum.

use serde_json::json;
use tests::demo::Demo;

use super::visit::Visit;

const TOLD: &str = "!document.querySelector('#banner').hidden
    && document.querySelector('#banner').textContent.includes('Too many Pis are offline to make changes.')";

#[test]
fn pages_report_a_loss_of_quorum_and_recover_afterwards() {
    let demo = Demo::builder().controllers(3).engine("process").start();
    let visit = Visit::of(demo);
    visit.open("/ui/");
    visit.sign_in();
    visit.deploy("env", "env");
    visit.demo.scale("env", 4);
    visit.demo.wait_for_ready("env", 4);
    let browser = &visit.browser;
    visit.open("/ui/functions/openfaas-fn/env");
    browser.wait(
        "the function",
        "document.querySelectorAll('#where .dot').length > 0",
    );
    browser.fill("#body", "typed before");
    let off = |button: &str| format!("document.querySelector('{button}').inert");
    assert_eq!(browser.value(&off("#more")), json!(false));

    let leader = visit.demo.leader();
    let mut controllers = visit.demo.nodes();
    controllers.retain(|node| node["controller"] == true && node["name"] != leader.as_str());
    let unplugged = [leader.as_str(), controllers[0]["name"].as_str().unwrap()];
    unplugged.iter().for_each(|node| visit.demo.plug("unplug", node));
    browser.wait("the open page to say so", TOLD);
    let banner = browser.text("#banner");
    assert!(unplugged.iter().all(|node| banner.contains(node)), "{banner}");
    browser.wait("what changes things to be off", &off("#more"));
    browser.requests();
    browser.fill("#wanted", "3\u{e007}");
    assert_eq!(
        browser.value(&off("#send")),
        json!(false),
        "functions keep running"
    );
    visit.invoke();
    assert_eq!(browser.typed("#body"), "typed before");
    let sent = browser.requests();
    assert!(
        !sent.iter().any(|request| request.url.contains("/scale-")),
        "not by Enter either"
    );

    browser.new_tab();
    visit.open("/ui/");
    browser.wait("a new page to say so", TOLD);
    browser.wait(
        "the boards as they are",
        "document.querySelectorAll('.board.down').length === 2 && document.querySelectorAll('.board.up').length === 2",
    );

    visit.demo.plug("plug", &leader);
    browser.wait("the banner to go", "document.querySelector('#banner').hidden");
    browser.wait("the board", "document.querySelectorAll('.board.up').length === 3");
    browser.wait(
        "what changes things to be on",
        "!document.querySelector('.manage button').inert",
    );
}
