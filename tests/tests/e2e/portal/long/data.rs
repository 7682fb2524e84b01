//! Tests a function's Data tab, and the description, options and URL shown for a function from the function store.

use serde_json::json;
use tests::{
    browser::{Browser, UNTRUSTED_HOST},
    demo::Demo,
};

use crate::portal::visit::Visit;

const API: &str = "/api/v1/functions/openfaas-fn/counter";

const COUNTER: &str = "from bramble import kv

def handle(event, context):
    if event.body:
        import sqlite3
        sqlite3.connect('x.db')
    return repr([kv.add('visits'), kv.get('..')])
";

#[test]
fn key_value_data_can_be_edited_on_the_function_page() {
    // Use an insecure origin, because browsers provide no Clipboard API over plain HTTP and the page must work without
    // it.
    let visit = Visit::of(Demo::builder().nodes(1).start());
    let origin = visit.origin.replace("127.0.0.1", UNTRUSTED_HOST);
    let visit = Visit { origin, ..visit };
    visit.open("/ui/");
    visit.sign_in();

    the_tab_loads_when_the_function_appears(&visit);
    an_edited_counter_still_counts(&visit);
    a_concurrent_change_is_not_overwritten(&visit);
    any_key_can_be_added_and_deleted(&visit);
    a_large_store_is_searched_exported_and_cleared(&visit);
    a_sqlite_error_suggests_the_kv_store(&visit);
    a_store_function_has_options_and_an_address(&visit);
    visit.assert_no_errors("at the end", &["status of 412", "Cross-Origin-Opener-Policy"]);
}

fn wait_for_text(browser: &Browser, selector: &str, text: &str) {
    let element = format!("document.querySelector({})", json!(selector));
    browser.wait(
        text,
        &format!(
            "{element}?.checkVisibility() && {element}.textContent.includes({})",
            json!(text)
        ),
    );
}

fn wait_for_rows(browser: &Browser, count: usize) {
    browser.wait(
        &format!("{count} rows"),
        &format!("document.querySelectorAll('#data-rows tr').length === {count}"),
    );
}

fn edit(browser: &Browser, key: &str) {
    browser.click(&format!("[data-key='{key}'] .open"));
    browser.wait("the dialog", "document.querySelector('#data-dialog').open");
}

fn save(browser: &Browser, button: &str) {
    browser.click(button);
    browser.wait("the saved value", "!document.querySelector('#data-dialog').open");
}

fn call(visit: &Visit) -> String {
    visit.demo.client().get("/function/counter").text()
}

/// Right after a deployment, the first list that a page receives may still lack the function.
fn the_tab_loads_when_the_function_appears(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/functions/openfaas-fn/counter");
    wait_for_text(browser, "#gone", "counter");
    browser.watch_network();
    browser.value("location.hash = 'data'");
    browser.settle();
    let source = json!({"runtime": "python", "files": {"handler.py": COUNTER}});
    visit.demo.deploy(json!({"service": "counter", "source": source}));
    wait_for_text(browser, "#data-empty", "has not stored anything");
}

fn an_edited_counter_still_counts(visit: &Visit) {
    let browser = &visit.browser;
    assert_eq!(call(visit), "[1, None]");
    wait_for_text(browser, "#data-usage", "1 key · 71 B of 1.0 MiB used");

    edit(browser, "visits");
    browser.fill("#data-value", "1,5");
    browser.click("#data-save");
    wait_for_text(browser, "#data-problem", "not a number");
    // This integer would be rounded if the page parsed it as a JavaScript number.
    browser.fill("#data-value", "9007199254740993");
    save(browser, "#data-save");
    assert_eq!(call(visit), "[9007199254740994, None]");
}

fn a_concurrent_change_is_not_overwritten(visit: &Visit) {
    let browser = &visit.browser;
    edit(browser, "visits");
    browser.fill("#data-value", "10");
    call(visit);
    browser.click("#data-save");
    wait_for_text(browser, "#data-current", "9007199254740995");
    assert_eq!(browser.field_value("#data-value"), "10");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    save(browser, "#data-overwrite");
    assert_eq!(call(visit), "[11, None]");
}

fn any_key_can_be_added_and_deleted(visit: &Visit) {
    let browser = &visit.browser;
    let unusual_key = "a/../100% ä?#+";
    for (key, value) in [("..", "say \"<b>hi</b>\""), (unusual_key, "[1, 2]")] {
        browser.click("#data-add");
        browser.fill("#data-key", key);
        browser.fill("#data-value", value);
        save(browser, "#data-save");
    }
    assert_eq!(call(visit), "[12, 'say \"<b>hi</b>\"']");
    wait_for_text(browser, &format!("[data-key='{unusual_key}'] .value"), "[1, 2]");
    edit(browser, "..");
    assert_eq!(browser.field_value("#data-value"), "say \"<b>hi</b>\"");
    browser.click("#data-cancel");

    browser.click("#data-add");
    browser.fill("#data-key", "visits");
    browser.click("#data-save");
    wait_for_text(browser, "#data-conflict", "already exists");
    browser.click("#data-cancel");

    for (key, remaining) in [("..", 2), (unusual_key, 1)] {
        let delete = format!("[data-key='{key}'] .delete");
        browser.click(&delete);
        browser.click(&delete);
        wait_for_rows(browser, remaining);
    }
}

fn a_large_store_is_searched_exported_and_cleared(visit: &Visit) {
    let (browser, client) = (&visit.browser, visit.demo.client());
    let put = |key: &str, value: Vec<u8>| {
        assert_eq!(client.send("PUT", &format!("{API}/kv/{key}"), value).status, 204);
    };
    put("binary", vec![0xff, 0, 1]);
    for number in 0..50 {
        put(
            &format!("page-{number}"),
            format!("{:.>19000}", format!("end {number}!")).into(),
        );
    }
    wait_for_text(browser, "#data-range", "1–50 of 52");
    wait_for_text(browser, "#data-full", "almost full");
    wait_for_text(browser, "[data-key=binary]", "Binary data");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    edit(browser, "binary");
    wait_for_text(browser, "#data-download", "3 B");
    save(browser, "#data-save");
    browser.click("#data-next");
    wait_for_rows(browser, 2);
    browser.fill("#data-search", "END 7!");
    wait_for_rows(browser, 1);
    wait_for_text(browser, "#data-rows", "page-7");

    browser.run("URL.createObjectURL = (blob) => { blob.text().then((text) => { window.exported = JSON.parse(text); }); return '#data'; };", Vec::new());
    browser.click("#data-export");
    browser.wait(
        "the export",
        "window.exported?.length === 52 && exported[0].base64 === '/wAB'",
    );

    browser.click("#data-clear");
    browser.click("#data-clear-cancel");
    assert_eq!(call(visit), "[13, None]");
    browser.click("#data-clear");
    browser.click("#data-clear-confirm");
    wait_for_text(browser, "#data-empty", "has not stored anything");
    assert_eq!(call(visit), "[1, None]");
}

fn a_sqlite_error_suggests_the_kv_store(visit: &Visit) {
    let error = visit.demo.client().post("/function/counter", "sqlite").text();
    assert!(error.contains("from bramble import kv"), "{error}");
}

fn a_store_function_has_options_and_an_address(visit: &Visit) {
    let browser = &visit.browser;
    visit.deploy("pad", "left-pad");
    visit.open("/ui/functions/openfaas-fn/pad");
    wait_for_text(browser, "#described", "Left-pad Pads each line to a fixed width.");
    browser.wait(
        "the example's options",
        "document.querySelector('#option-width')?.value === '6'",
    );
    browser.type_into("#option-with", "\u{e003}&");
    visit.invoke();
    wait_for_text(browser, "#answer pre", "&&&&42");

    browser.run(
        "addEventListener('copy', () => { window.copied = getSelection().toString(); });",
        Vec::new(),
    );
    browser.click("#about-copy");
    assert_eq!(
        browser.value("window.copied"),
        format!("{}/function/pad", visit.origin)
    );

    visit.deploy("cows", "cows");
    browser.set_language("de");
    visit.open("/ui/functions/openfaas-fn/cows");
    wait_for_text(browser, "#options", "Tier");
    browser.choose("#option-animal", "Katze");
    browser.reload();
    browser.wait(
        "the draft's option",
        "document.querySelector('#option-animal')?.value === 'cat'",
    );
    assert_eq!(browser.field_value("#path"), "?animal=cat");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
}
