//! Membership in the portal: the first visit, admitting a Pi, replacing an SD card and merging two brambles.

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    demo::wait_for,
    table::{KEY, PASSWORD, Pi, Table},
};

use super::pages::faults;

/// Returns a script that checks whether `count` Pis are shown as up.
fn boards(count: usize) -> String {
    format!("document.querySelectorAll('.board.up').length === {count}")
}

/// Sets the first admin password, using the code that the Pi shows.
fn first_visit(browser: &Browser, pi: &Pi) {
    let overview = format!("{}/ui/", pi.portal());
    let code = pi.code();
    browser.open(&overview);
    browser.fill("input[name=code]", &code);
    browser.fill("input[name=password]", PASSWORD);
    browser.fill("input[name=again]", PASSWORD);
    browser.click("form button");
    browser.wait("the bramble", "!!document.querySelector('nav.main')");
    browser.open(&overview);
}

/// Waits until the portal is available, and signs in.
pub(crate) fn sign_in(browser: &Browser, pi: &Pi) {
    wait_for("the Pi to respond", || {
        let response = pi.client().try_send("GET", "/ui/", "")?;
        (response.status != 503).then_some(())
    });
    let overview = format!("{}/ui/", pi.portal());
    browser.open(&overview);
    browser.fill("input[name=password]", PASSWORD);
    browser.click("form button");
    browser.wait("the bramble", "!!document.querySelector('nav.main')");
    browser.open(&overview);
}

/// Replaces the second Pi, which is called `name` and has no join key.
fn guided_replacement_resumes_and_adopts_another_board(browser: &Browser, table: &mut Table, name: &str) {
    let function =
        json!({"service": "pinned", "image": "bramble/env:latest", "constraints": [format!("node={name}")]});
    assert_eq!(
        table.pis[0]
            .admin()
            .post_json("/system/functions", &function)
            .status,
        202
    );
    browser.click(&format!("#pi-{name} .manage summary"));
    browser.select("Replace this Pi");
    browser.read("pinned");
    browser.select("Start the replacement");
    browser.wait_for_text("#step-title", "Switch off");

    table.pis[1].flash();
    table.pis[1].serial = "10000000000000ff".to_owned();
    table.pis[1].power_on();
    browser.select("Overview");
    browser.select(&format!("Continue replacing {name}"));
    let fingerprint = browser.text("#new-pis .fingerprint");
    let shown = table.pis[1].client().get("/ui/").text();
    assert!(shown.contains(&fingerprint), "{fingerprint} in {shown}");
    browser.screen(Screen::phone(false));
    assert_eq!(json!(faults(browser)), json!([]));
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    browser.screen(Screen::LAPTOP);

    browser.select(&format!("Use as {name}"));
    browser.read("has been replaced");
    browser.read("Functions ready: 1 of 1");
    browser.select("Finish");
    browser.wait("the new Pi", &boards(2));
    browser.read(name);
    assert_eq!(table.pis[0].admin().get("/api/v1/replacements").json(), json!([]));
}

mod long {
    use super::*;

    #[test]
    fn admin_admits_a_pi_again_after_its_sd_card_is_replaced() {
        let mut table = Table::new(2, KEY);
        table.pis[1].edit_settings(|card| card.replace(KEY, ""));
        table.pis[0].power_on();
        let browser = Browser::start();
        first_visit(&browser, &table.pis[0]);
        browser.wait("the first Pi", &boards(1));

        table.pis[1].power_on();
        browser.wait(
            "the second Pi to request admission",
            "!document.querySelector('#waiting').hidden",
        );
        let shown = table.pis[1].client().get("/ui/").text();
        let fingerprint = browser.text("#waiting-list .fingerprint");
        assert!(shown.contains(&fingerprint), "{fingerprint} in {shown}");
        let name = browser.text("#waiting-list b");
        for label in ["Stop", "Identify"] {
            browser.click("#waiting-list button.identify");
            browser.wait(
                "the identify button to toggle",
                &format!("document.querySelector('#waiting-list button.identify').textContent === '{label}'"),
            );
        }
        browser.click("#waiting-list button.primary:not([hidden])");
        browser.wait("both Pis", &boards(2));
        assert_eq!(browser.value("document.querySelector('#waiting').hidden"), true);

        table.pis[1].flash();
        table.pis[1].power_on();
        let offered = format!(
            "document.querySelector('#waiting-list button.primary')?.textContent === 'Admit as {name}'"
        );
        browser.wait("the board to be recognised", &offered);
        browser.click("#waiting-list button.primary");
        browser.wait("both Pis again", &boards(2));
        assert_eq!(table.pis[0].nodes().len(), 2);

        guided_replacement_resumes_and_adopts_another_board(&browser, &mut table, &name);
    }

    #[test]
    fn pi_with_a_new_sd_card_regains_its_identity_with_one_click() {
        let mut table = Table::new(2, KEY);
        table.pis[0].power_on();
        let browser = Browser::start();
        first_visit(&browser, &table.pis[0]);
        table.pis[1].power_on();
        browser.wait("both Pis", &boards(2));
        table.pis[1].flash();
        table.pis[1].power_on();
        browser.wait(
            "the offer",
            "!!document.querySelector('.board .offer:not([hidden])')",
        );
        let offer = browser.text(".board .offer:not([hidden])");
        assert!(offer.contains("with a new SD card"), "{offer}");
        browser.click(".board .offer:not([hidden]) button");
        browser.wait(
            "the Pi to take over its old identity",
            "document.querySelectorAll('.board').length === 2 && !document.querySelector('.board .offer:not([hidden])')",
        );
        browser.wait("both Pis", &boards(2));
    }

    #[test]
    fn switching_to_another_bramble_needs_confirmation() {
        let (mut one, mut other) = (Table::new(1, KEY), Table::with_other_serials(1, KEY));
        one.power_on();
        other.power_on();
        let function = json!({"service": "env", "image": "bramble/env:latest"});
        for table in [&one, &other] {
            table.pis[0].first_visit();
            let response = table.pis[0].admin().post_json("/system/functions", &function);
            assert_eq!(response.status, 202, "{}", response.text());
        }
        one.connect(&other);
        for table in [&mut one, &mut other] {
            table.pis.iter_mut().for_each(|pi| pi.unplug());
            table.power_on();
        }
        let browser = Browser::start();
        sign_in(&browser, &other.pis[0]);
        browser.wait("the other bramble", "!document.querySelector('#meeting').hidden");
        let portal = browser.value("document.querySelector('#meeting-list a').href");
        assert!(
            portal.as_str().unwrap().starts_with("http://127.0.0.1:"),
            "{portal}"
        );
        browser.click("#meeting-list button");
        browser.wait(
            "the question",
            "document.querySelector('#meeting-list button').textContent.startsWith('Delete everything')",
        );
        assert_eq!(other.pis[0].nodes().len(), 1, "one press does nothing");
        browser.click("#meeting-list button");
        wait_for("the Pi to join the other bramble", || {
            let nodes = one.pis[0].nodes();
            (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(())
        });
    }
}
