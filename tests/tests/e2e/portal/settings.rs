//! The page of settings. Its lights, backups and updates have tests of their own.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
};

use super::visit::Visit;

/// Waits until every part of the page knows how things are.
pub(crate) fn wait_until_loaded(browser: &Browser) {
    browser.wait(
        "the settings",
        "document.querySelector('#power') && !document.querySelector('fieldset:disabled')",
    );
}

fn says(browser: &Browser, selector: &str, words: &str) {
    browser.wait(
        words,
        &format!("document.querySelector('{selector}')?.textContent.includes('{words}')"),
    );
}

fn at_the_settings() -> Visit {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    visit.open("/ui/settings");
    visit.sign_in();
    wait_until_loaded(&visit.browser);
    visit
}

#[test]
fn name_zone_sleep_and_broker_are_set_on_every_screen_and_not_before_they_are_loaded() {
    let visit = at_the_settings();
    let browser = &visit.browser;
    let told = |path: &str, field: &str, value: Value| {
        visit.demo.wait(path, || {
            (visit.demo.client().get(path).json()[field] == value).then_some(())
        });
    };
    for (screen, name) in Screen::SIZES.into_iter().zip(["Class 4b", "Class 5a", "Robots"]) {
        browser.screen(screen);
        browser.run("scrollTo(0, 0)", vec![]);
        assert!(
            browser.is_in_view("#power-shutdown") && browser.is_in_view("#power-reboot"),
            "{name}"
        );
        browser.fill("#portal-name input", name);
        browser.click("#portal-name button");
        says(browser, ".brand", name);
    }
    browser.choose("#sleep-form select", "after 30 minutes");
    browser.click("#sleep-form button");
    told("/api/v1/sleep", "after_seconds", json!(1800));
    browser.fill("#mqtt [name=broker]", "127.0.0.1:1883");
    browser.fill("#mqtt [name=user]", "ada");
    browser.fill("#mqtt [name=secret]", "hunter2");
    browser.click("#mqtt-form button");
    says(
        browser,
        "#mqtt-state",
        "connects to mqtt://127.0.0.1:1883 as soon as",
    );

    browser.cdp(
        "Emulation.setTimezoneOverride",
        json!({"timezoneId": "Pacific/Auckland"}),
    );
    browser.cdp("Network.setBlockedURLs", json!({"urls": ["*/api/v1/time-zone"]}));
    browser.reload();
    says(browser, "#time-zone .problem", "does not answer");
    assert_eq!(
        browser.value("document.querySelector('#time-zone select').matches(':disabled')"),
        true
    );
    browser.cdp("Network.setBlockedURLs", json!({"urls": []}));
    wait_until_loaded(browser);
    assert_eq!(browser.typed("#portal-name input"), "Robots");
    browser.click("#own-zone");
    told("/api/v1/time-zone", "zone", json!("Pacific/Auckland"));
    visit.no_complaints("settings", &["ERR_BLOCKED"]);
}

#[test]
fn https_only_is_offered_once_the_page_is_encrypted_and_http_works_afterwards() {
    let visit = at_the_settings();
    let browser = &visit.browser;
    assert_eq!(browser.text("#fingerprint").split(':').count(), 32);
    assert_eq!(
        browser.value("document.querySelector('#https-only input').disabled"),
        true
    );
    // In place of installing the authority; the tests in a process check the certificates.
    browser.cdp("Security.setIgnoreCertificateErrors", json!({"ignore": true}));
    browser.click("#https-address a");
    browser.wait(
        "to sign in again",
        "location.protocol === 'https:' && !!document.querySelector('.door')",
    );
    visit.sign_in();
    wait_until_loaded(browser);
    for words in ["HTTPS only", "beside HTTP"] {
        browser.click("#https-only input");
        browser.click("#https-only button");
        says(browser, "#https-status", words);
    }

    // The browser keeps its cookie from HTTPS, which no page over HTTP may replace.
    browser.cdp(
        "Network.deleteCookies",
        json!({"name": "bramble_session", "domain": "127.0.0.1"}),
    );
    visit.open("/ui/settings");
    visit.sign_in();
    wait_until_loaded(browser);
}
