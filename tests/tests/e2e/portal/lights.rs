//! Status light controls on the settings page and the overview.

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use super::{settings::wait_until_loaded, visit::Visit};

/// Sets the value of a control and fires its `input` event.
fn set_value(browser: &Browser, selector: &str, value: &str) {
    let script = "const control = document.querySelector(arguments[0]); control.value = arguments[1]; \
                  control.dispatchEvent(new Event('input', { bubbles: true }));";
    browser.run(script, vec![json!(selector), json!(value)]);
}

fn lights(visit: &Visit) -> Value {
    visit.demo.client().get("/api/v1/lights").json()
}

pub(super) fn brightness_and_quiet_hours_are_saved(visit: &Visit) {
    let browser = &visit.browser;
    browser.screen(Screen::phone(true));
    browser.wait(
        "the current brightness",
        "document.querySelector('#brightness-words').textContent === '50 %'",
    );
    set_value(browser, "#brightness", "20");
    assert_eq!(browser.text("#brightness-words"), "20 %");
    browser.click("#lights-form button");
    visit.demo.wait("the brightness to be saved", || {
        (lights(visit) == json!({"brightness": 20})).then_some(())
    });

    browser.click("#quiet");
    set_value(browser, "#quiet-from", "21:30");
    set_value(browser, "#quiet-until", "06:45");
    browser.click("#lights-form button");
    let night = json!({"brightness": 20, "quiet": "21:30-06:45"});
    visit.demo.wait("the quiet hours to be saved", || {
        (lights(visit) == night).then_some(())
    });

    // The quiet hours are still shown after a reload, and can be turned off.
    browser.reload();
    wait_until_loaded(browser);
    browser.wait(
        "the hours",
        "document.querySelector('#quiet-until').value === '06:45'",
    );
    browser.click("#quiet");
    browser.click("#lights-form button");
    visit.demo.wait("the quiet hours to be removed", || {
        (lights(visit) == json!({"brightness": 20})).then_some(())
    });
    visit.assert_no_errors("lights", &[]);
}

pub(super) fn a_pi_is_identified_by_its_light(visit: &Visit) {
    let browser = &visit.browser;
    let count_lights = |state: &str| {
        visit
            .demo
            .nodes()
            .iter()
            .filter(|node| node["light"]["says"] == state)
            .count()
    };
    browser.click(".board .light button");
    visit.demo.wait("identification to start", || {
        (count_lights("identify") == 1).then_some(())
    });
    browser.wait(
        "the Stop button",
        "document.querySelector('.board .light button').textContent === 'Stop'",
    );
    browser.click(".board .light button");
    visit.demo.wait("identification to stop", || {
        (count_lights("identify") == 0).then_some(())
    });
    visit.assert_no_errors("identify", &[]);
}
