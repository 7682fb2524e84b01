//! A pupil's first lesson, from joining to signing out, and returning with pictures.

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    classroom::{choose_pictures, enter_pictures},
    demo::Demo,
};

use crate::portal::{
    console::greet,
    home::{hand_out_first_tasks, open_new_program, solve_first_tasks},
    pages::faults,
    visit::Visit,
};

/// A script that makes the next two requests fail as they would during a leader election. It records the page's text
/// between the two failures.
const ELECTION: &str = "const real = fetch;
    window.refusals = 0;
    window.fetch = async (...request) => {
        if (refusals === 2) return real(...request);
        if (++refusals === 2) sessionStorage.shown = document.querySelector('#join').innerText;
        return new Response('there is no leader', { status: 503 });
    };";

#[test]
fn pupil_joins_during_an_election_and_works_from_the_home_page() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    let (browser, admin) = (&visit.browser, visit.demo.client());
    let lesson = admin.post_json("/api/v1/lessons", &json!({"title": "7b"})).json();
    visit.open("/ui/lessons");
    visit.sign_in();
    hand_out_first_tasks(browser);

    browser.screen(Screen::TABLET);
    solve_first_tasks(browser, "ada", || {
        visit.open(&format!("/join?code={}", lesson["code"].as_str().unwrap()));
        join_during_an_election(browser);
    });

    open_new_program(browser);
    greet(browser);
    browser.click("#go-home");
    browser.wait_for_text("#my-programs", "hello");
    for (language, screen) in [("de", Screen::phone(true)), ("en", Screen::TABLET)] {
        browser.set_language(language);
        browser.reload();
        browser.wait_for_text("#my-programs", "hello");
        browser.screen(screen);
        assert_eq!(faults(browser), [""; 0]);
        assert_eq!(browser.accessibility_violations(), [""; 0]);
    }
    for choice in ["#delete-no", "#delete-yes"] {
        assert_eq!(admin.get("/api/v1/functions/ada/hello").status, 200);
        browser.click("#my-programs button");
        browser.click(choice);
    }
    browser.wait("an empty list", "!document.querySelector('#no-programs').hidden");
    assert_eq!(admin.get("/api/v1/functions/ada/hello").status, 404);

    visit.open("/ui/overview");
    browser.wait("the overview", "!!document.querySelector('.board')");
    browser.click("header form button");
    browser.wait("the join page", "location.pathname === '/ui/join'");
    assert_eq!(browser.value("document.documentElement.dataset.viewer"), "");

    return_with_pictures(&visit, lesson["code"].as_str().unwrap());
}

fn return_with_pictures(visit: &Visit, code: &str) {
    let browser = &visit.browser;
    browser.screen(Screen::phone(false));
    visit.open(&format!("/join?code={code}"));
    browser.wait_for_text("h1", "7b");
    browser.type_into("[name=name]", "Ada\n");
    browser.click("#yes");
    for picture in ["fish", "car", "pizza"] {
        browser.click(&format!("[data-picture={picture}]"));
    }
    browser.wait_for_text("#pictures-problem", "not the right pictures");
    assert_eq!(faults(browser), [""; 0]);
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    enter_pictures(browser);
    browser.wait_for_text("#tasks-done", "3 of 3 done");
}

fn join_during_an_election(browser: &Browser) {
    browser.wait_for_text("h1", "7b");
    browser.run(ELECTION, Vec::new());
    browser.type_into("[name=name]", "Ada\n");
    choose_pictures(browser);
    let shown = browser
        .wait(
            "the home page",
            "location.pathname === '/ui/' && sessionStorage.shown",
        )
        .to_string();
    assert!(shown.contains("Joining…") && !shown.contains("leader"), "{shown}");
}
