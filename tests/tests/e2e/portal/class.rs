//! Tests how a class of thirty pupils appears on the Classes page, in the function list and on the projector.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
    portal::{PUPILS, fill_class},
};

use super::visit::Visit;

/// The browser viewport on a 1366×768 screen.
const LAPTOP: Screen = Screen {
    name: "laptop",
    width: 1366,
    height: 650,
    dark: false,
};

/// The pupils whose `hello` function has a bug, in alphabetical order.
const FAILING: [&str; 4] = ["Ben", "Jörg", "Rosa", "Zoë"];

/// A script that returns the texts of all elements that match `selector`.
fn texts(selector: &str) -> String {
    format!("[...document.querySelectorAll({selector:?})].map((it) => it.textContent)")
}

fn wait_for_texts(browser: &Browser, selector: &str, wanted: &[&str]) {
    let script = format!("String({}) === String({})", texts(selector), json!(wanted));
    browser.wait(&format!("{wanted:?} in {selector}"), &script);
}

/// Repeatedly calls a buggy function until the bramble reports it as failing.
fn make_failing(visit: &Visit, name: &str, namespace: &str) {
    let client = visit.demo.client();
    visit.demo.wait("the function to fail", || {
        client.get(&format!("/function/{name}.{namespace}"));
        let is_target = |function: &Value| function["name"] == name && function["namespace"] == namespace;
        let all = client.get("/api/v1/functions").json();
        (all.as_array()?.iter().find(|function| is_target(function))?["status"] == "failing").then_some(())
    });
}

#[test]
fn class_of_thirty_pupils_fits_on_one_screen() {
    let visit = Visit::of(Demo::builder().nodes(4).controllers(1).engine("process").start());
    let code = fill_class(&visit.demo);
    for namespace in ["ben", "jorg", "rosa", "zoe"] {
        make_failing(&visit, "hello", namespace);
    }
    visit.browser.screen(LAPTOP);
    visit.open("/ui/");
    visit.sign_in();

    results_are_hidden_until_the_teacher_asks(&visit);
    the_projector_names_pupils_and_hides_their_errors(&visit, &code);
    users_are_found_by_their_typed_names(&visit);
    a_pupil_sees_their_own_functions_first_and_can_filter_and_sort(&visit, &code);
    visit.assert_no_errors("with a class", &["401 (Unauthorized)", "409 (Conflict)"]);
}

fn results_are_hidden_until_the_teacher_asks(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/lessons");
    let assert_hidden = || {
        wait_for_texts(
            browser,
            "#pupils > :nth-child(-n + 4)",
            &["Anna", "Anna B.", "Annika", "Ben"],
        );
        browser.click("#pupils [data-namespace=ben] button");
        let page = browser.value("document.body.textContent").to_string();
        assert!(!page.contains("nmae") && !page.contains("need help"), "{page}");
        browser.click("#pupil-close");
    };
    let show_results = || {
        browser.click("#show-results");
        wait_for_texts(browser, "#grid tr:has(.failing) th", &FAILING);
    };
    browser.wait_for_text("#task-list", "Say hello");
    for selector in ["#pupils > :nth-child(30)", "#code", "#pause", "#export", ".give"] {
        assert!(browser.is_in_view(selector), "{selector}");
    }
    assert_hidden();

    show_results();
    assert!(browser.text("#grid .failing").contains("nmae"));
    assert_eq!(browser.text("#need-help"), "May need help: Ben, Jörg, Rosa, Zoë");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    browser.click("#grid [data-namespace=ben] button");
    wait_for_texts(browser, "#pupil-work a", &["dice", "hello"]);
    assert!(browser.text("#pupil-work").contains("handler.py, line 2"));
    browser.reload();
    assert_hidden();

    show_results();
    browser.click("#grid .failing a");
    browser.wait_for_text(".cm-content", "nmae");
    browser.back();
    assert_hidden();
}

fn the_projector_names_pupils_and_hides_their_errors(visit: &Visit, class: &str) {
    let browser = &visit.browser;
    let link = visit.demo.client().post("/api/v1/show-link", "").json();
    let code = link["classes"][class].as_str().unwrap();
    visit.open(&format!("/ui/show?code={code}"));
    browser.wait_for_text(".pis", "Zoë");
    assert_eq!(browser.value(&texts(".failing, .problem:not(:empty)")), json!([]));
    let names = browser.value(&format!("[...new Set({})]", texts(".replicas bdi")));
    let names = names.as_array().unwrap();
    assert_eq!(names.len(), PUPILS.len() - 3, "three have no functions");
    for name in ["Anna", "Anna B.", "Annika"] {
        assert!(names.contains(&json!(name)), "{name} in {names:?}");
    }
    browser.wait(
        "large, whole names",
        "[...document.querySelectorAll('.replicas bdi')].every((it) => parseFloat(getComputedStyle(it).fontSize) >= 14 && it.scrollWidth <= it.clientWidth)",
    );
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    let scene = browser.value(&format!(
        "new Promise((done) => new EventSource('/api/v1/show/{code}').addEventListener('scene', (event) => {{ event.target.close(); done(event.data); }}))"
    ));
    let scene = scene.as_str().unwrap();
    assert!(
        scene.contains("hello.zoe") && !scene.contains(r#""failing":true"#) && !scene.contains("nmae"),
        "{scene}"
    );
}

fn users_are_found_by_their_typed_names(visit: &Visit) {
    visit.open("/ui/people");
    visit.browser.fill("#search", "jörg");
    for list in ["#users", "#namespaces"] {
        wait_for_texts(&visit.browser, &format!("{list} bdi"), &["Jörg, Class 7b"]);
    }
}

fn a_pupil_sees_their_own_functions_first_and_can_filter_and_sort(visit: &Visit, code: &str) {
    let browser = &visit.browser;
    browser.click("[aria-label^='Sign out']");
    browser.wait(
        "the sign-in page",
        "!!document.querySelector('input[name=password]')",
    );
    visit.open(&format!("/join?code={code}"));
    browser.fill("input[name=name]", "Zoë");
    browser.click("#join button");
    browser.click("#yes");
    browser.wait_for_text("#my-programs", "dice");

    let owners = "#rows td:nth-child(2)";
    visit.open("/ui/functions");
    wait_for_texts(
        browser,
        "#rows > :nth-child(-n + 3) td:nth-child(2)",
        &["Zoë", "Zoë", "Anna"],
    );
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    browser.click("#filters [value=mine]");
    wait_for_texts(browser, "#rows th", &["dice", "hello"]);
    browser.click("#filters [value=failing]");
    wait_for_texts(browser, owners, &["Zoë", "Ben", "Jörg", "Rosa"]);
    assert!(browser.text("#rows tr").contains("nmae"));

    // Reverse the sort order with the keyboard. The order is stored in the URL. If a URL specifies no order, the page
    // uses the most recent order.
    browser.run("document.querySelector('[data-sort=owner]').focus()", vec![]);
    browser.press(" ");
    let reversed = ["Rosa", "Jörg", "Ben", "Zoë"];
    wait_for_texts(browser, owners, &reversed);
    wait_for_texts(browser, "[aria-sort=descending]", &["Owner"]);
    assert!(browser.address().ends_with("?filter=failing&sort=-owner"));
    visit.open("/ui/functions?filter=failing&view=unknown");
    wait_for_texts(browser, owners, &reversed);

    browser.fill("#search", "jorg");
    browser.click("#views [value=cards]");
    wait_for_texts(browser, "#list .name .faint", &["by Jörg"]);
    browser.fill("#search", "nobody");
    browser.wait("the hint", "!document.querySelector('#unmatched').hidden");
}
