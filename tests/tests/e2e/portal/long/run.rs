//! Running a function from its page, and reviewing calls, logs and events afterwards.

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    demo::Client,
};

use crate::portal::visit::Visit;

const FIGLET: &str = "/ui/functions/openfaas-fn/figlet";

// WebDriver key codes.
const RELEASE: char = '\u{e000}';
const CONTROL: char = '\u{e009}';

/// A script that records the vertical position of the *Run* button in every animation frame, starting with the first.
const WATCH_RUN: &str = "window.places = new Set();
    (function look() {
        const run = document.querySelector('#send');
        if (run) places.add(Math.round(run.getBoundingClientRect().top));
        requestAnimationFrame(look);
    })();";

/// A script that briefly shows the notices for a slow network or a failed request, and records the position of *Run*.
const FLASH_NOTICES: &str = "const parts = ['loading', 'failed', 'banner', 'request-problem'].map((id) => document.getElementById(id));
    const copies = parts.map((part) => Object.assign(part.cloneNode(), { hidden: false, textContent: 'Trouble' }));
    parts.forEach((part, index) => part.after(copies[index]));
    places.add(Math.round(document.querySelector('#send').getBoundingClientRect().top));
    copies.forEach((copy) => copy.remove());";

/// Waits until exactly `count` matching elements are visible.
fn wait_for_visible(browser: &Browser, selector: &str, count: usize) {
    let all = format!("[...document.querySelectorAll({})]", json!(selector));
    browser.wait(
        &format!("{count} of {selector}"),
        &format!("{all}.filter((one) => one.checkVisibility()).length === {count}"),
    );
}

/// Returns how many function calls the browser has made since its request log was last read.
fn calls(visit: &Visit) -> usize {
    let functions = format!("{}/function/", visit.origin);
    let requests = visit.browser.requests();
    let calls = requests
        .iter()
        .filter(|request| request.url.starts_with(&functions));
    calls.count()
}

fn the_example_runs_once_after_deploy(visit: &Visit) {
    let browser = &visit.browser;
    browser.screen(Screen::phone(false));
    visit.open("/ui/store");
    browser.click("[data-name=figlet] button.primary");
    browser.wait_for_text("#answer pre", "|____/");
    assert!(browser.is_in_view("#answer pre"));
    assert_eq!(calls(visit), 1);

    browser.reload();
    wait_for_visible(browser, "#where .dot.ready", 1);
    browser.wait(
        "the example",
        "document.querySelector('#body').value === 'Bramble'",
    );
    wait_for_visible(browser, "#earlier-calls li", 1);
    assert_eq!(calls(visit), 0, "neither a reload nor a link makes a call");
}

fn run_button_is_visible_and_does_not_move(visit: &Visit) {
    let browser = &visit.browser;
    visit.demo.scale("figlet", 12);
    browser.cdp(
        "Page.addScriptToEvaluateOnNewDocument",
        json!({"source": WATCH_RUN}),
    );
    for (screen, language) in Screen::SIZES.into_iter().zip(["de", "de", "en"]) {
        browser.screen(screen);
        browser.set_language(language);
        for (page, loaded) in [("/ui/new", ".cm-line span"), (FIGLET, "#where li + li .dot")] {
            visit.open(page);
            browser.wait(page, &format!("!!document.querySelector('{loaded}')"));
            let context = format!("{page} on a {}", screen.name);
            browser.run(FLASH_NOTICES, Vec::new());
            wait_for_visible(browser, "#banners > *", 0);
            assert!(browser.is_in_view("#send"), "{context}");
            let input = if page == FIGLET { "#body" } else { "#over-http" };
            assert!(browser.is_in_view(input), "{context}");
            assert_eq!(browser.value("places.size"), 1, "{context}");
            wait_for_visible(browser, "#method, #path, #type, #headers", 0);
        }
        visit.invoke();
        assert!(browser.is_in_view("#answer pre"), "{}", screen.name);
    }
    browser.wait_for_text("#invoke .keys", "Ctrl + Enter");
    visit.demo.scale("figlet", 2);
    wait_for_visible(browser, "#where .dot", 2);
}

fn scaling_beyond_capacity_needs_confirmation(visit: &Visit) {
    let browser = &visit.browser;
    browser.type_into("#wanted", &format!("{CONTROL}a{RELEASE}5000"));
    browser.wait_for_text("#fit-words", "do not fit");
    browser.type_into("#wanted", "\n");
    browser.click("#fit-cancel");
    assert_eq!(browser.field_value("#wanted"), "2");
    assert_eq!(visit.function("figlet")["replicas"], 2);
}

fn an_unschedulable_function_shows_the_reason(visit: &Visit) {
    let big = json!({"service": "big", "image": "bramble/env:latest", "requests": {"memory": "64Gi"}});
    assert_eq!(
        visit.demo.client().post_json("/system/functions", &big).status,
        202
    );
    visit.open("/ui/functions/openfaas-fn/big");
    visit.browser.wait_for_text("#hindrance", "memory");
    visit.invoke();
    visit.browser.wait_for_text("#answer pre", "memory");
    wait_for_visible(&visit.browser, ".result .status.bad, #earlier .status.bad", 2);
}

#[test]
fn one_click_runs_a_function_at_every_screen_size() {
    let visit = Visit::signed_in_with_nodes(4);
    visit.browser.watch_network();
    the_example_runs_once_after_deploy(&visit);
    run_button_is_visible_and_does_not_move(&visit);
    scaling_beyond_capacity_needs_confirmation(&visit);
    an_unschedulable_function_shows_the_reason(&visit);
    visit.assert_no_errors("running", &["503 (Service Unavailable)"]);
}

fn earlier_calls_open_again_after_a_reload(visit: &Visit) {
    let browser = &visit.browser;
    let picture = "document.querySelector('#answer img')?.naturalWidth";
    visit.open("/ui/functions/openfaas-fn/qrcode");
    browser.wait("the example", "document.querySelector('#body').value !== ''");
    browser.fill("#body", "first");
    visit.invoke();
    let first = browser.wait("a picture", picture);
    browser.fill("#body", &"long ".repeat(20));
    browser.type_into("#body", &format!("{CONTROL}\n{RELEASE}"));
    browser.wait("a larger picture", &format!("{picture} > {first}"));

    browser.reload();
    wait_for_visible(browser, "#earlier-calls li", 2);
    browser.fill("#body", "not sent yet");
    browser.click("#earlier-calls li:last-child button");
    browser.wait("the first picture", &format!("{picture} === {first}"));
    assert_eq!(browser.field_value("#body"), "first");
    browser.click("#unsent");
    assert_eq!(browser.field_value("#body"), "not sent yet");
}

fn call_history_is_limited_in_count_and_size(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/functions/openfaas-fn/echo");
    browser.wait("the example", "document.querySelector('#body').value !== ''");
    wait_for_visible(browser, "#earlier-calls li", 0);
    let send = |times: usize, bytes: usize| {
        let script = "document.querySelector('#body').value = 'word '.repeat(arguments[0] / 5);
            document.querySelector('#send').click();";
        for _ in 0..times {
            browser.run(script, vec![json!(bytes)]);
            browser.wait(
                "the call to finish",
                "!document.querySelector('#send[aria-busy]')",
            );
        }
    };
    send(21, 5);
    wait_for_visible(browser, "#earlier-calls li", 20);
    send(4, 120_000);
    let stored_size = browser.value("Object.values(localStorage).join('').length");
    assert!(
        (700_000..1_010_000).contains(&stored_size.as_u64().unwrap()),
        "{stored_size}"
    );
    send(1, 140_000);
    browser.click("#earlier-calls button");
    browser.wait_for_text("#answer", "too large to store");
    browser.wait_for_text("#request-problem", "larger than 128 KiB");
}

fn the_log_is_sorted_and_can_be_filtered(visit: &Visit) {
    let (browser, client) = (&visit.browser, visit.demo.client());
    visit.deploy("env", "env");
    visit.demo.scale("env", 2);
    visit.demo.wait_for_ready("env", 2);
    for number in 0..20 {
        assert_eq!(client.get(&format!("/function/env/page-{number}-")).status, 200);
    }
    visit.open("/ui/functions/openfaas-fn/env#logs");
    browser.fill("#search", "page-");
    wait_for_visible(browser, ".logline", 20);
    let times = browser
        .value("[...document.querySelectorAll('.logline time')].map((time) => Date.parse(time.dateTime))");
    let times = times.as_array().unwrap();
    assert!(times.iter().map(|time| time.as_f64().unwrap()).is_sorted());
    let line = browser.text(".logline");
    assert_eq!(
        line.matches(':').count() - line.matches(": ").count(),
        2,
        "expected one timestamp: {line}"
    );

    let replica = browser.text(".logline .instance");
    let option = format!("#log-replica [value={replica}]");
    browser.wait_for_text(&option, " on pi-");
    browser.choose("#log-replica", &browser.text(&option));
    let shown = "[...new Set([...document.querySelectorAll('.logline:not([hidden]) .instance')].map((one) => one.textContent))]";
    browser.type_into("#search", &"\u{e003}".repeat(5));
    assert_eq!(browser.value(shown), json!([replica]));
    browser.fill("#search", "nothing of the kind");
    browser.wait_for_text("#log-empty", "No matching lines");
    browser.click("#clear");
    browser.wait_for_text("#log-empty", "No logs yet");
}

fn the_activity_page_links_to_functions_and_pis(visit: &Visit) {
    let browser = &visit.browser;
    let function = visit
        .demo
        .client()
        .get("/api/v1/functions/openfaas-fn/qrcode")
        .json();
    let events = function["events"].as_array().unwrap().len();
    let node = function["placements"][0]["node"].as_str().unwrap();
    visit.open("/ui/activity?search=qrcode");
    wait_for_visible(browser, "#events a.function[href$='/openfaas-fn/qrcode']", events);
    wait_for_visible(browser, "#events li", events);
    browser.wait_for_text("#events li", "is ready on");
    browser.click("#events a.node");
    assert!(browser.address().ends_with(&format!("/ui/#pi-{node}")));
    wait_for_visible(browser, &format!("#pi-{node}"), 1);
}

fn a_draft_request_survives_session_expiry_but_not_sign_out(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/functions/openfaas-fn/env");
    browser.fill("#body", "my own words");
    browser.click("#request summary");
    browser.fill("#path", "?mine=1");
    let cookie = browser.cdp("Network.getCookies", json!({"urls": [visit.origin]}));
    let value = cookie["cookies"][0]["value"].as_str().unwrap();
    let other_client = Client::new(&visit.origin)
        .with("cookie", &format!("bramble_session={value}"))
        .with("sec-fetch-site", "same-origin");
    assert_eq!(other_client.post("/ui/sign-out", "").status, 303);
    browser.wait_for_text("#banner", "session has ended");
    browser.reload();
    visit.sign_in();
    visit.invoke();
    browser.wait_for_text("#answer pre", "Http_Query=mine=1");
    assert_eq!(browser.field_value("#body"), "my own words");

    let has_stored_data = "Object.keys(localStorage).some((key) => key.includes('openfaas-fn'))";
    assert_eq!(browser.value(has_stored_data), true);
    browser.click("header form button");
    wait_for_visible(browser, "input[name=password]", 1);
    assert_eq!(browser.value(has_stored_data), false);
}

#[test]
fn earlier_calls_logs_and_events_can_be_reviewed() {
    let visit = Visit::signed_in();
    let [phone, tablet, laptop] = Screen::SIZES;
    visit.deploy("qrcode", "qrcode");
    visit.deploy("echo", "echo");
    visit.browser.screen(phone);
    earlier_calls_open_again_after_a_reload(&visit);
    the_log_is_sorted_and_can_be_filtered(&visit);
    visit.browser.screen(tablet);
    the_activity_page_links_to_functions_and_pis(&visit);
    visit.browser.screen(laptop);
    call_history_is_limited_in_count_and_size(&visit);
    visit.assert_no_errors("reviewing earlier calls", &[]);
    a_draft_request_survives_session_expiry_but_not_sign_out(&visit);
}
