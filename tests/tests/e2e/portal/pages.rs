//! Layout, accessibility and links of every page.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    portal::{PAGES, populate},
};

use super::visit::Visit;

/// A script that lists fields, buttons and links without an accessible name. Hidden, empty buttons and links are
/// skipped, because they may get their text when shown.
const UNLABELLED_CONTROLS: &str = "
    const named = (e) => e.getAttribute('aria-label') || e.getAttribute('aria-labelledby') || e.textContent.trim() || e.labels?.length || e.title;
    return [...document.querySelectorAll('a, button, input:not([type=hidden]), select, textarea')]
        .filter((e) => !named(e) && (e.checkVisibility() || !e.matches(':is(a, button):empty'))).map((e) => e.outerHTML);";

const DARK_LAPTOP: Screen = Screen {
    dark: true,
    ..Screen::LAPTOP
};

/// Returns the page's problems that the axe accessibility checker does not detect.
pub(super) fn faults(browser: &Browser) -> Vec<Value> {
    let mut faults = browser
        .run(UNLABELLED_CONTROLS, Vec::new())
        .as_array()
        .unwrap()
        .clone();
    if browser.value("document.documentElement.scrollWidth > document.documentElement.clientWidth") == true {
        faults.push(json!("the page scrolls horizontally"));
    }
    if browser.value("document.querySelector('header.top')?.offsetHeight > 80") == true {
        faults.push(json!("the menu takes more than a line"));
    }
    faults
}

mod long {
    use super::*;

    #[test]
    fn every_page_fits_the_screen_and_is_accessible_in_english() {
        check_pages(
            "en",
            &[(Screen::phone(false), true), (DARK_LAPTOP, true)],
            "Page not found",
        );
    }

    #[test]
    fn every_page_fits_the_screen_and_is_accessible_in_german() {
        // German has the longer texts, so it also gets the tablet.
        let screens = [
            (Screen::phone(true), false),
            (Screen::TABLET, true),
            (Screen::projector(false), false),
        ];
        check_pages("de", &screens, "Hier ist nichts");
    }

    #[test]
    fn chosen_theme_persists_and_has_enough_contrast() {
        let visit = Visit::start();
        let browser = &visit.browser;
        // The content security policy would block the test script's import.
        browser.cdp("Page.setBypassCSP", json!({"enabled": true}));
        visit.open("/ui/");
        visit.sign_in();
        browser.screen(Screen::projector(false));
        let is_dark = "getComputedStyle(document.documentElement).colorScheme === 'dark'";
        assert_eq!(browser.value(is_dark), false);
        let min_contrast = || browser.run(MIN_FUNCTION_CONTRAST, Vec::new()).as_f64().unwrap();
        assert!(min_contrast() >= 4.5, "{}", min_contrast());
        browser.click("#theme");
        assert!(min_contrast() >= 4.5, "{}", min_contrast());
        assert_eq!(browser.value(is_dark), true, "one click selects the dark theme");
        visit.open("/ui/store");
        assert_eq!(browser.value(is_dark), true, "the theme persists across pages");

        browser.wait(
            "the store",
            "document.querySelectorAll('#cards > li').length >= 20",
        );
        browser.type_into("#search", "qr");
        browser.wait(
            "the search result",
            "document.querySelectorAll('#cards > li').length === 1",
        );
        assert!(browser.address().ends_with("/ui/store?search=qr"));
        browser.reload();
        browser.wait(
            "the same result after a reload",
            "document.querySelectorAll('#cards > li').length === 1",
        );
        browser.fill("#search", "nothing of the kind");
        browser.wait(
            "the no-results message",
            "document.querySelector('#count').textContent.includes('No results for')",
        );

        browser.fill("#search", " ");
        browser.click("#categories [value=pictures]");
        browser.wait(
            "one category",
            "document.querySelectorAll('#cards > li').length < 15",
        );
        visit.assert_no_errors("colours and search", &[]);
    }
}

/// Checks every page on each screen. A screen's flag says whether to run axe, the slow accessibility checker.
fn check_pages(language: &str, screens: &[(Screen, bool)], not_found_title: &str) {
    let visit = Visit::signed_in_with_nodes(4);
    let browser = &visit.browser;
    populate(&visit.demo);

    let mut links = BTreeSet::new();
    let mut found = Vec::new();
    browser.set_language(language);
    for page in PAGES {
        browser.open("about:blank");
        visit.open(page.path);
        browser.wait(page.path, page.ready_when);
        if page.name == "settings" {
            // Check all its pages in one pass, because axe is slow to start.
            let show_all =
                "for (const page of document.querySelector('.settings').children) page.hidden = false";
            browser.run(show_all, Vec::new());
        }
        assert_eq!(browser.value("document.documentElement.lang"), language);
        for &(screen, with_axe) in screens {
            browser.screen(screen);
            let mut faults = faults(browser);
            if with_axe {
                faults.extend(browser.accessibility_violations().into_iter().map(Value::from));
            }
            let context = format!("{} ({language}, {})", page.path, screen.name);
            found.extend(faults.iter().map(|fault| format!("{context}: {fault}")));
            let dark = "parseInt(getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0]) < 128";
            assert_eq!(browser.value(dark), screen.dark, "{context}");
        }
        visit.assert_no_errors(page.path, &[]);
        let page_links =
            browser.value("[...document.querySelectorAll('a[href]')].map((a) => a.href.split('#')[0])");
        links.extend(serde_json::from_value::<Vec<String>>(page_links).unwrap());
    }
    assert!(found.is_empty(), "{found:#?}");

    assert!(links.len() > 10, "{links:?}");
    // Skip the settings page's HTTPS link to itself, because this browser does not trust the certificate.
    links.retain(|link| !(link.starts_with("https://127.0.0.1:") && link.ends_with("/ui/settings")));
    // Skip the settings page's link to the bramble's `.local` name, because the demo does not publish that name.
    links.retain(|link| !link.contains(".local:"));
    for link in links {
        let script = "return fetch(arguments[0], { headers: { accept: 'text/html' } }).then((answer) => answer.status);";
        let status = browser.run(script, vec![json!(link)]);
        assert_eq!(status, 200, "{link} is a broken link");
    }
    visit.open("/ui/nowhere");
    assert_eq!(browser.text("h1"), not_found_title);
    assert_eq!(browser.accessibility_violations(), [""; 0]);
}

/// A script that compares each colour used to mark a function with the text on that colour and with the page
/// background. It returns the lowest contrast ratio.
const MIN_FUNCTION_CONTRAST: &str = r"
    const light = (colour) => colour.match(/[\d.]+/g).slice(0, 3).map((v) => (v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4)
        .reduce((sum, v, at) => sum + v * [0.2126, 0.7152, 0.0722][at], 0.05);
    const { src } = document.querySelector('script[type=module]');
    return import(new URL('../format.js', src)).then(({ paint }) => {
        const ratios = Array.from({ length: 400 }, (_, number) => {
            const dot = paint(Object.assign(document.createElement('span'), { className: 'dot' }), { name: `function-${number}` });
            const { color, backgroundColor } = getComputedStyle(document.body.appendChild(dot));
            const grounds = [color, getComputedStyle(document.body).backgroundColor].map(light);
            return grounds.map((ground) => Math.max(ground, light(backgroundColor)) / Math.min(ground, light(backgroundColor)));
        });
        return Math.min(...ratios.flat());
    });";
