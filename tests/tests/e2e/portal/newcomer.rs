//! A new user's first minute in the portal.

use std::time::Instant;

use serde_json::json;
use tests::browser::Screen;

use super::visit::Visit;

/// Maximum transfer size of the first page, including its assets.
const FIRST_PAGE_BYTES: u64 = 60_000;

/// Maximum number of clicks from opening the portal to watching replicas, including signing in.
const MOST_CLICKS: u32 = 6;

fn path_of_a_newcomer(screen: Screen, language: &str) {
    let visit = Visit::from_the_network();
    let browser = &visit.browser;
    browser.screen(screen);
    browser.speak(language);
    browser.requests();

    let began = Instant::now();
    visit.open("/");
    visit.sign_in();
    let whole = || {
        let word = "document.querySelector('#newcomer').checkVisibility()";
        browser.wait("the word for newcomers", word);
        browser.requests()
    };
    let at_the_door = whole();
    // Clear the cache, so that files shared with the sign-in page are counted too.
    browser.cdp("Network.clearBrowserCache", json!({}));
    browser.reload();
    let sent = whole();
    let weight: u64 = sent.iter().map(|request| request.bytes).sum();

    browser.click("#newcomer a[href$=store]");
    browser.click("[data-name=figlet] button.primary");
    browser.wait("the answer", "!!document.querySelector('#answer pre')");
    let node = browser.text("#answer .node");
    let answer = browser.text("#answer pre");
    browser.click("#more");
    browser.wait(
        "two replicas",
        "document.querySelectorAll('#where .dot.ready').length === 2",
    );
    let took = began.elapsed();

    let clicks = browser.clicks();
    println!(
        "newcomer ({}, {language}): {clicks} clicks, {:.1} s; first page {weight} bytes in {} requests",
        screen.name,
        took.as_secs_f32(),
        sent.len()
    );
    assert!(
        visit.demo.node_names().contains(&node),
        "{node} is one of the Pis"
    );
    assert!(answer.lines().count() > 2, "big letters: {answer}");
    assert!(clicks <= MOST_CLICKS, "{clicks} clicks");
    assert!(
        weight < FIRST_PAGE_BYTES,
        "the first page costs {weight} bytes: {sent:#?}"
    );
    assert!(weight > 10_000, "it was really counted: {weight}");

    let elsewhere: Vec<_> = sent
        .into_iter()
        .chain(at_the_door)
        .chain(browser.requests())
        .map(|request| request.url)
        .filter(|url| {
            !url.starts_with(&visit.origin) && !url.starts_with("data:") && !url.starts_with("blob:")
        })
        .collect();
    assert!(
        elsewhere.is_empty(),
        "nothing comes from elsewhere: {elsewhere:?}"
    );
    visit.no_complaints("a newcomer's path", &[]);
}

#[test]
fn new_user_deploys_calls_and_scales_a_function_on_a_projector() {
    path_of_a_newcomer(Screen::projector(false), "en");
}

#[test]
fn new_user_deploys_calls_and_scales_a_function_on_a_phone() {
    path_of_a_newcomer(Screen::phone(true), "de");
}

#[test]
fn a_newcomer_gets_the_first_response_with_only_the_keyboard() {
    let visit = Visit::start();
    let browser = &visit.browser;
    browser.screen(Screen::TABLET);
    let go_to = |selector: &str| {
        let seen = format!("document.querySelector('{selector}')?.checkVisibility()");
        browser.wait(selector, &seen);
        let is_there = format!("document.activeElement.matches('{selector}')");
        let reached = (0..40).any(|_| {
            browser.press("\t");
            browser.value(&is_there) == true
        });
        assert!(reached, "the tabulator leads to {selector}");
        assert_ne!(
            browser.value("getComputedStyle(document.activeElement).outlineStyle"),
            "none"
        );
        browser.press("\n");
    };
    visit.open("/ui/");
    browser.wait("the cursor", "document.activeElement.name === 'password'");
    browser.press(&format!("{}\n", visit.demo.password));
    a_second_visit_uses_cached_files(&visit);
    go_to("#newcomer a[href$=store]");
    go_to("#cards > li:first-child button.primary");
    browser.wait("the answer", "!!document.querySelector('#answer .node')");
    go_to("#menu summary");
    go_to("#menu a[href$=settings]");
    browser.wait("the settings", "location.pathname === '/ui/settings'");
}

fn a_second_visit_uses_cached_files(visit: &Visit) {
    let browser = &visit.browser;
    browser.wait("nodes", "document.querySelectorAll('.board').length === 1");
    let look_around = || {
        visit.open("/ui/functions");
        browser.wait("the page", "document.body.innerText.includes('No functions yet')");
        visit.open("/ui/");
        browser.wait("nodes", "document.querySelectorAll('.board').length === 1");
    };
    look_around();
    browser.requests();
    look_around();
    let files: Vec<_> = browser
        .requests()
        .into_iter()
        .filter(|request| request.bytes > 0 && request.url.contains("/ui/static/"))
        .collect();
    assert!(files.is_empty(), "{files:#?}");
}
