//! Tests the pages that a Pi serves when it cannot reach a controller, either because it has not joined a bramble yet
//! or because the controllers are off.

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    demo::wait_for,
    table::{PASSWORD, Pi, Table},
};

fn power_on_and_open(browser: &Browser, pi: &mut Pi) {
    pi.power_on();
    wait_for("the Pi to respond", || {
        pi.client().try_send("GET", "/healthz", "")
    });
    browser.open(&pi.portal());
}

/// Asserts that the page shows the logo and the bramble's name, and that `selector` is visible without scrolling.
fn assert_layout(browser: &Browser, selector: &str) {
    assert_eq!(browser.text("h1").trim(), "class-4b");
    browser.wait("the logo", "document.querySelector('h1 img').naturalWidth > 0");
    for screen in Screen::SIZES {
        browser.screen(screen);
        assert!(browser.is_in_view(selector), "{selector} on a {}", screen.name);
    }
}

fn choose_the_password(browser: &Browser, pi: &Pi) {
    browser.wait(
        "the welcome form, shown automatically",
        "!!document.querySelector('#welcome') && document.readyState === 'complete'",
    );
    assert_layout(browser, "#welcome button");
    assert_eq!(
        browser.value("document.querySelector('[name=code]').placeholder"),
        "for example, k7q2-m9fd"
    );
    let submit = |problem: &str, field: &str| {
        browser.click("#welcome button");
        browser.wait_for_text("#problem", problem);
        assert_eq!(browser.value("document.activeElement.name"), field);
        assert_eq!(browser.field_value("[name=password]"), PASSWORD);
    };
    browser.fill("[name=code]", "0000-0000");
    browser.fill("[name=password]", PASSWORD);
    browser.fill("[name=again]", "correct house");
    submit("The passwords do not match", "again");
    browser.fill("[name=again]", PASSWORD);
    submit("Incorrect code", "code");
    browser.fill("[name=code]", &pi.code());
    browser.click("#welcome button");
    browser.wait("the portal", "!!document.querySelector('nav.main')");
}

#[test]
fn pi_shows_a_status_page_until_it_can_reach_a_controller() {
    let mut table = Table::new(2, "bramble = \"class-4b\"\n");
    let [first, second] = &mut table.pis[..] else {
        unreachable!()
    };
    let browser = Browser::start();
    power_on_and_open(&browser, first);
    choose_the_password(&browser, first);
    let admin = first.admin();
    let leader = first.nodes()[0]["name"].as_str().unwrap().to_owned();
    let env =
        json!({"service": "env", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "2"}});

    power_on_and_open(&browser, second);
    let waiting = wait_for("the second Pi to wait", || first.waiting().pop());
    browser.wait_for_text("#fingerprint", waiting["fingerprint"].as_str().unwrap());
    browser.wait_for_text("#found h3", "Pis found: 2");
    assert_layout(&browser, "#fingerprint");
    let api_response = second.client().get("/system/info");
    assert_eq!(api_response.status, 503);
    assert!(
        api_response
            .text()
            .starts_with("This Pi is waiting to be admitted.")
    );
    let (id, name) = (waiting["id"].as_str().unwrap(), waiting["name"].as_str().unwrap());
    assert!(
        admin
            .post(&format!("/api/v1/waiting/{id}/admit"), "")
            .status
            .is_success()
    );
    browser.wait("the portal", "!!document.querySelector('nav.main')");

    let wish = json!({"wish": "excluded"}).to_string();
    let excluded = admin.send("PUT", &format!("/api/v1/nodes/{name}/controller"), wish);
    assert!(excluded.status.is_success(), "{}", excluded.text());
    assert_eq!(admin.post_json("/system/functions", &env).status, 202);
    wait_for("the second Pi to serve calls without a controller", || {
        let has_no_controller = first
            .nodes()
            .iter()
            .any(|node| node["name"] == name && node["controller"] == false);
        let response = second.client().get("/function/env");
        (has_no_controller && response.header("x-bramble-node") == name).then_some(())
    });
    first.unplug();
    browser.set_language("de");
    wait_for("its controller to have stopped", || {
        (second.admin().get("/api/v1/nodes").status == 503).then_some(())
    });
    browser.open(&format!("{}/ui/functions", second.portal()));
    browser.wait_for_text("#step", "Steck einen wieder ein");
    browser.wait_for_text(".pis .silent", &leader);
    browser.wait_for_text(".pis .answers", name);
    browser.wait_for_text("#functions", "env");
    assert_layout(&browser, "#step");

    first.power_on();
    browser.wait(
        "the requested page",
        "location.pathname === '/ui/functions' && !!document.querySelector('nav.main')",
    );
}
