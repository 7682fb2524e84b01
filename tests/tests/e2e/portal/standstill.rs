//! The portal during a loss of quorum.

use serde_json::json;
use tests::demo::Demo;

use super::visit::Visit;

const QUORUM_BANNER_SHOWN: &str = "!document.querySelector('#banner').hidden
    && document.querySelector('#banner').textContent.includes('Too many Pis are offline to make changes.')";

#[test]
fn signed_out_admin_recovers_a_bramble_from_its_last_pi() {
    let visit = Visit::of(Demo::builder().nodes(3).controllers(3).engine("process").start());
    let browser = &visit.browser;
    let wait_for_step =
        |id: &str| browser.wait(id, &format!("document.querySelector('#{id}')?.hidden === false"));
    visit.open("/ui/recover");
    wait_for_step("healthy");

    let leader = visit.demo.leader();
    let follower = visit
        .demo
        .node_names()
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    visit.demo.plug("unplug", &leader);
    visit.demo.plug("unplug", &follower);
    browser.wait_for_text("#status", "Too many Pis are offline");
    visit.open("/ui/");
    browser.click("a[href$='/ui/recover']");
    wait_for_step("credentials");
    browser.fill("[name=password]", "not the password");
    browser.click("#credentials button");
    browser.wait_for_text("#refusal", "Incorrect username or password");
    browser.fill("[name=password]", &visit.demo.password);
    browser.click("#credentials button");

    wait_for_step("confirm");
    browser.wait_for_text("#missing", &leader);
    browser.fill("[name=bramble]", "another");
    browser.click("#confirm button");
    browser.wait_for_text("#confirm .problem", "type that exact name");
    browser.fill("[name=bramble]", &browser.text("#name"));
    browser.click("#confirm button");

    wait_for_step("done");
    browser.click("#next button");
    browser.wait(
        "the page for replacing a Pi, with a session",
        "location.pathname === '/ui/replace' && !!document.querySelector('nav.main')",
    );
}

mod long {
    use super::*;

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
        let is_disabled = |button: &str| format!("document.querySelector('{button}').inert");
        assert_eq!(browser.value(&is_disabled("#more")), json!(false));

        let leader = visit.demo.leader();
        let mut controllers = visit.demo.nodes();
        controllers.retain(|node| node["controller"] == true && node["name"] != leader.as_str());
        let unplugged = [leader.as_str(), controllers[0]["name"].as_str().unwrap()];
        unplugged.iter().for_each(|node| visit.demo.plug("unplug", node));
        browser.wait("the banner on the open page", QUORUM_BANNER_SHOWN);
        let banner = browser.text("#banner");
        assert!(unplugged.iter().all(|node| banner.contains(node)), "{banner}");
        assert_eq!(browser.text("#banner a"), "Recover the bramble");
        browser.wait("the controls to be disabled", &is_disabled("#more"));
        browser.watch_network();
        browser.fill("#wanted", "3\u{e007}");
        assert_eq!(
            browser.value(&is_disabled("#send")),
            json!(false),
            "functions keep running"
        );
        visit.invoke();
        assert_eq!(browser.field_value("#body"), "typed before");
        let sent = browser.requests();
        assert!(sent.iter().any(|request| request.url.contains("/function/env")));
        assert!(
            !sent.iter().any(|request| request.url.contains("/scale-")),
            "pressing Enter must not scale either"
        );

        browser.new_tab();
        visit.open("/ui/");
        browser.wait("the banner on a new page", QUORUM_BANNER_SHOWN);
        browser.wait(
            "two Pis up and two down",
            "document.querySelectorAll('.board.down').length === 2 && document.querySelectorAll('.board.up').length === 2",
        );

        visit.demo.plug("plug", &leader);
        browser.wait(
            "the banner to disappear",
            "document.querySelector('#banner').hidden",
        );
        browser.wait("the board", "document.querySelectorAll('.board.up').length === 3");
        browser.wait(
            "the controls to be enabled",
            "!document.querySelector('.manage button').inert",
        );
    }
}
