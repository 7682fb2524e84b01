//! The settings pages.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
};

use super::{backup, lights, updates, visit::Visit};

/// Waits until every section of the page has loaded its values.
pub(super) fn wait_until_loaded(browser: &Browser) {
    browser.wait(
        "the settings",
        "document.querySelector('#power') && !document.querySelector('fieldset:disabled')",
    );
}

fn wait_until_shown(browser: &Browser, id: &str) {
    browser.wait(id, &format!("document.getElementById('{id}').checkVisibility()"));
}

/// Opens a section from the list of pages.
fn choose(browser: &Browser, section: &str) {
    if browser.value("document.querySelector('#index').hidden") == true {
        browser.click("#back");
        wait_until_shown(browser, "index");
    }
    browser.click(&format!("#index [href='#{section}']"));
    wait_until_shown(browser, section);
}

/// Bookmarks and notifications contain these anchors.
fn every_anchor_opens_a_short_page(visit: &Visit) {
    let browser = &visit.browser;
    browser.screen(Screen::LAPTOP);
    let first = "[...document.querySelectorAll('#index a')].slice(0, 2).map((link) => link.text)";
    assert_eq!(browser.value(first), json!(["Backup", "Updates"]));
    let anchors =
        "general sleep account mqtt jobs lights runs https packages notifications backup updates power";
    for anchor in anchors.split(' ') {
        visit.open(&format!("/ui/settings#{anchor}"));
        wait_until_shown(browser, anchor);
        let top = format!("document.getElementById('{anchor}').getBoundingClientRect().top");
        browser.wait(anchor, &format!("{top} > 0 && {top} < innerHeight"));
        assert_eq!(
            browser.value("document.body.offsetHeight < 1400"),
            true,
            "{anchor}"
        );
    }
    visit.open("/ui/settings#unknown");
    wait_until_shown(browser, "index");
}

fn name_time_zone_sleep_and_broker_are_saved(visit: &Visit) {
    let browser = &visit.browser;
    let wait_for_setting = |path: &str, field: &str, value: Value| {
        visit.demo.wait(path, || {
            (visit.demo.client().get(path).json()[field] == value).then_some(())
        });
    };
    for (screen, name) in Screen::SIZES.into_iter().zip(["Class 4b", "Class 5a", "Robots"]) {
        browser.screen(screen);
        browser.fill("#portal-name input", name);
        browser.click("#portal-name button");
        browser.wait_for_text(".brand", name);
    }
    browser.fill("#local-name input", "Shed");
    browser.click("#local-name button");
    browser.wait_for_text("#local-address", "http://shed.local:");
    browser.fill("#local-name input", "bramble");
    browser.click("#local-name button");
    browser.wait_for_text("#local-address", "http://bramble.local:");
    choose(browser, "sleep");
    browser.choose("#sleep-form select", "after 30 minutes");
    browser.click("#sleep-form button");
    wait_for_setting("/api/v1/sleep", "after_seconds", json!(1800));
    choose(browser, "mqtt");
    browser.fill("#mqtt [name=broker]", "127.0.0.1:1883");
    browser.fill("#mqtt [name=user]", "ada");
    browser.fill("#mqtt [name=secret]", "hunter2");
    browser.click("#mqtt-form button");
    browser.wait_for_text("#mqtt-state", "will connect to mqtt://127.0.0.1:1883 when");

    choose(browser, "general");
    browser.cdp(
        "Emulation.setTimezoneOverride",
        json!({"timezoneId": "Pacific/Auckland"}),
    );
    browser.cdp("Network.setBlockedURLs", json!({"urls": ["*/api/v1/time-zone"]}));
    browser.reload();
    browser.wait_for_text("#time-zone .problem", "is not responding");
    assert_eq!(
        browser.value("document.querySelector('#time-zone select').matches(':disabled')"),
        true
    );
    browser.cdp("Network.setBlockedURLs", json!({"urls": []}));
    wait_until_loaded(browser);
    assert_eq!(browser.field_value("#portal-name input"), "Robots");
    browser.click("#own-zone");
    wait_for_setting("/api/v1/time-zone", "zone", json!("Pacific/Auckland"));
    browser.click("#set-clocks");
    browser.wait_for_text("#clock-results", "is a virtual Pi");
    visit.assert_no_errors("settings", &["ERR_BLOCKED"]);
}

fn https_only_is_offered_over_https_and_can_be_turned_off(visit: &Visit) {
    let browser = &visit.browser;
    assert_eq!(browser.text("#fingerprint").split(':').count(), 32);
    assert_eq!(
        browser.value("document.querySelector('#https-only input').disabled"),
        true
    );
    // Ignore certificate errors instead of installing the certificate authority. In-process tests verify the
    // certificates.
    browser.cdp("Security.setIgnoreCertificateErrors", json!({"ignore": true}));
    browser.click("#https-address a");
    browser.wait(
        "the HTTPS sign-in page",
        "location.protocol === 'https:' && !!document.querySelector('.door [action$=https]')",
    );
    visit.sign_in();
    wait_until_loaded(browser);
    for status in ["HTTPS only", "HTTP and HTTPS"] {
        browser.click("#https-only input");
        browser.click("#https-only button");
        browser.wait_for_text("#https-status", status);
    }

    // Delete the session cookie that was set over HTTPS, because the browser does not let an HTTP page replace it.
    browser.cdp(
        "Network.deleteCookies",
        json!({"name": "bramble_session", "domain": "127.0.0.1"}),
    );
    visit.open("/ui/settings");
    visit.sign_in();
    wait_until_loaded(browser);
}

mod long {
    use super::*;

    #[test]
    fn every_section_of_the_settings_page_works() {
        let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
        visit.browser.watch_network();
        visit.open("/ui/");
        visit.sign_in();
        visit.open("/ui/settings");
        wait_until_loaded(&visit.browser);
        every_anchor_opens_a_short_page(&visit);
        let step = |section: &str, check: fn(&Visit)| {
            visit.browser.screen(Screen::projector(false));
            visit.open("/ui/settings");
            wait_until_loaded(&visit.browser);
            choose(&visit.browser, section);
            check(&visit);
        };
        step(
            "backup",
            backup::a_backup_is_downloaded_and_restored_and_usb_backups_are_enabled,
        );
        step(
            "updates",
            updates::versions_are_shown_and_an_invalid_file_is_rejected,
        );
        step("lights", lights::brightness_and_quiet_hours_are_saved);
        step("general", name_time_zone_sleep_and_broker_are_saved);
        step("https", https_only_is_offered_over_https_and_can_be_turned_off);
    }
}
