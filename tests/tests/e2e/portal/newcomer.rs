//! A new user's first minute in the portal.

use std::time::Instant;

use serde_json::json;
use tests::browser::Screen;

use super::visit::Visit;

/// Maximum transfer size of the first page, including its assets.
const MAX_FIRST_PAGE_BYTES: u64 = 60_000;

/// Maximum number of clicks from opening the portal to watching replicas, including signing in.
const MAX_CLICKS: u32 = 6;

fn check_first_visit(screen: Screen, language: &str) {
    let visit = Visit::with_untrusted_host();
    let browser = &visit.browser;
    browser.screen(screen);
    browser.set_language(language);
    browser.watch_network();

    let started = Instant::now();
    visit.open("/");
    visit.sign_in();
    let requests_after_load = || {
        let is_loaded = "document.querySelector('#newcomer').checkVisibility()";
        browser.wait("the first steps", is_loaded);
        browser.requests()
    };
    let sign_in_requests = requests_after_load();
    // Clear the cache, so that files shared with the sign-in page are counted too.
    browser.cdp("Network.clearBrowserCache", json!({}));
    browser.reload();
    let requests = requests_after_load();
    let total_bytes: u64 = requests.iter().map(|request| request.bytes).sum();

    browser.click("#newcomer a[href$=store]");
    browser.click("[data-name=figlet] button.primary");
    browser.wait("the response", "!!document.querySelector('#answer pre')");
    let node = browser.text("#answer .node");
    let response = browser.text("#answer pre");
    browser.click("#more");
    browser.wait(
        "two replicas",
        "document.querySelectorAll('#where .dot.ready').length === 2",
    );
    let elapsed = started.elapsed();

    let clicks = browser.clicks();
    println!(
        "newcomer ({}, {language}): {clicks} clicks, {:.1} s; first page {total_bytes} bytes in {} requests",
        screen.name,
        elapsed.as_secs_f32(),
        requests.len()
    );
    assert!(
        visit.demo.node_names().contains(&node),
        "{node} is one of the Pis"
    );
    assert!(response.lines().count() > 2, "big letters: {response}");
    assert!(clicks <= MAX_CLICKS, "{clicks} clicks");
    assert!(
        total_bytes < MAX_FIRST_PAGE_BYTES,
        "the first page costs {total_bytes} bytes: {requests:#?}"
    );
    assert!(total_bytes > 10_000, "implausibly few bytes: {total_bytes}");

    let external: Vec<_> = requests
        .into_iter()
        .chain(sign_in_requests)
        .chain(browser.requests())
        .map(|request| request.url)
        .filter(|url| {
            !url.starts_with(&visit.origin) && !url.starts_with("data:") && !url.starts_with("blob:")
        })
        .collect();
    assert!(external.is_empty(), "requests to other origins: {external:?}");
    visit.assert_no_errors("a newcomer's path", &[]);
}

#[test]
fn new_user_deploys_calls_and_scales_a_function_on_a_phone() {
    check_first_visit(Screen::phone(true), "de");
}

#[test]
fn new_user_can_call_a_function_using_only_the_keyboard() {
    let visit = Visit::start();
    visit.browser.watch_network();
    let browser = &visit.browser;
    browser.screen(Screen::TABLET);
    let go_to = |selector: &str| {
        let is_visible = format!("document.querySelector('{selector}')?.checkVisibility()");
        browser.wait(selector, &is_visible);
        let is_focused = format!("document.activeElement.matches('{selector}')");
        let reached = (0..40).any(|_| {
            browser.press("\t");
            browser.value(&is_focused) == true
        });
        assert!(reached, "the Tab key reaches {selector}");
        assert_ne!(
            browser.value("getComputedStyle(document.activeElement).outlineStyle"),
            "none"
        );
        browser.press("\n");
    };
    visit.open("/ui/");
    browser.wait(
        "the password field to have the focus",
        "document.activeElement.name === 'password'",
    );
    browser.press(&format!("{}\n", visit.demo.password));
    a_second_visit_uses_cached_files(&visit);
    go_to("#newcomer a[href$=store]");
    go_to("#cards > li:first-child button.primary");
    browser.wait("the response", "!!document.querySelector('#answer .node')");
    go_to("nav.main a[href$=settings]");
    browser.wait("the settings", "location.pathname === '/ui/settings'");
}

fn a_second_visit_uses_cached_files(visit: &Visit) {
    let browser = &visit.browser;
    browser.wait("nodes", "document.querySelectorAll('.board').length === 1");
    let visit_pages = || {
        visit.open("/ui/functions");
        browser.wait("the page", "document.body.innerText.includes('No functions yet')");
        visit.open("/ui/");
        browser.wait("nodes", "document.querySelectorAll('.board').length === 1");
    };
    visit_pages();
    browser.requests();
    visit_pages();
    let files: Vec<_> = browser
        .requests()
        .into_iter()
        .filter(|request| request.bytes > 0 && request.url.contains("/ui/static/"))
        .collect();
    assert!(files.is_empty(), "{files:#?}");
}

mod smoke {
    use super::*;

    #[test]
    fn new_user_deploys_calls_and_scales_a_function_on_a_projector() {
        check_first_visit(Screen::projector(false), "en");
    }
}
