//! Tests of the portal's help: the first-steps list, the searchable guides and the definitions of terms.

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
};

use crate::portal::visit::Visit;

const ESCAPE: &str = "\u{e00c}";

fn start(nodes: u16) -> Visit {
    Visit::of(Demo::builder().nodes(nodes).engine("process").start())
}

fn assert_first_steps(browser: &Browser, paths: [&str; 3]) {
    browser.wait(
        "the first steps",
        "document.querySelector('#newcomer')?.checkVisibility()",
    );
    let links = "[...document.querySelectorAll('#newcomer a')].map((link) => link.pathname)";
    assert_eq!(browser.value(links), json!(paths));
}

fn assert_accessible(browser: &Browser) {
    assert_eq!(
        browser.accessibility_violations(),
        Vec::<String>::new(),
        "{}",
        browser.address()
    );
}

#[test]
fn each_role_sees_its_first_steps_and_can_open_help() {
    let visit = start(1);
    let browser = &visit.browser;
    visit.open("/ui/");
    assert!(browser.text("#about").starts_with("Bramble turns Raspberry Pis"));
    visit.sign_in();
    let for_admins = ["/ui/store", "/ui/new", "/ui/lessons"];
    assert_first_steps(browser, for_admins);

    // Once dismissed, the first-steps list stays hidden on the overview, but the help page still shows it.
    browser.click("#dismiss");
    browser.reload();
    assert_eq!(browser.value("document.querySelector('#newcomer').hidden"), true);
    browser.click("#guide");
    browser.click("main a[href='/ui/help']");
    assert_first_steps(browser, for_admins);

    // A term's definition opens with the keyboard, and Escape returns the focus to the term.
    visit.open("/ui/images");
    browser.run("document.querySelector('.term').focus()", Vec::new());
    browser.press("\n");
    assert!(browser.text("#term[open]").contains("A container image is"));
    assert_accessible(browser);
    browser.press(ESCAPE);
    browser.wait(
        "the focus on the term",
        "!document.querySelector('#term').open && document.activeElement.matches('.term')",
    );
    browser.click("#guide");
    assert_eq!(browser.text(".prose h1"), "Using container images");

    // Dismissing the first-steps list does not hide it from another user of the same browser.
    let admin = visit.demo.client();
    let viewer = json!({"name": "vera", "role": "viewer", "password": visit.demo.password});
    assert_eq!(admin.post_json("/api/v1/users", &viewer).status, 201);
    visit.open("/ui/sign-in");
    browser.fill("input[name=user]", "vera");
    visit.sign_in();
    assert_first_steps(browser, ["/ui/functions", "/ui/show", "/ui/help/glossary"]);

    let lesson = admin
        .post_json("/api/v1/lessons", &json!({"private": false}))
        .json();
    browser.set_language("de");
    browser.screen(Screen::LAPTOP);
    visit.open(&format!("/ui/join?code={}", lesson["code"].as_str().unwrap()));
    assert!(browser.text("#about").starts_with("Bramble verbindet"));
    browser.fill("input[name=name]", "Zoë-Marie Müller");
    browser.click("#join button");
    assert_eq!(browser.text("header .user"), "Zoë-Marie Müller");
    let is_truncated =
        "[...document.querySelectorAll('header .user span')].some((it) => it.scrollWidth > it.clientWidth)";
    assert_eq!(browser.value(is_truncated), false);
    assert_eq!(browser.text("#guide[href$=pupils]"), "Hilfe");
    visit.open("/ui/help/teaching/pupils");
    assert!(browser.text("article[lang=de] h1").starts_with("Hilfe für"));
    visit.open("/ui/help");
    assert_first_steps(browser, ["/ui/", "/ui/new", "/ui/help/functions/python"]);

    browser.screen(Screen::phone(true));
    visit.open("/ui/images");
    browser.click(".term");
    assert!(browser.text("#term[open]").contains("Ein Container-Image ist"));
    assert!(browser.is_in_view("#term"));
    browser.click("#term button");
    visit.assert_no_errors("first steps and terms", &[]);
}

#[test]
fn guides_work_without_a_session_or_a_controller() {
    let visit = start(2);
    visit.browser.watch_network();
    let (browser, demo) = (&visit.browser, &visit.demo);
    visit.open("/ui/");
    browser.click("#guide");
    browser.click(".topic a[href$=race]");
    browser.wait(
        "the picture",
        "document.querySelector('.prose img')?.naturalWidth > 0",
    );
    assert_accessible(browser);
    for request in browser.requests() {
        assert!(request.url.starts_with(&visit.origin), "{request:?}");
        assert!(!request.url.contains("search-index"), "{request:?}");
    }

    browser.fill("#search", "How do I replace a card?");
    browser.wait(
        "the best result",
        "document.querySelector('#results a')?.hash === '#replace-a-card'",
    );
    assert!(!browser.text("#results mark").is_empty());
    browser.click("#results a");
    assert_eq!(browser.text("h2:target"), "Replace a card");
    for (query, guide) in [
        ("iPad", "#supported-browsers"),
        ("student forgot name", "/teaching/"),
        ("turn off", "#switch-pis-off"),
    ] {
        browser.fill("#search", query);
        browser.wait(
            query,
            &format!("document.querySelector('#results a')?.href.includes('{guide}')"),
        );
    }
    browser.fill("#search", "<b>xyzzy(");
    browser.wait(
        "no results",
        "document.querySelector('#result-count').textContent.startsWith('No results')",
    );

    browser.set_language("de");
    browser.screen(Screen::phone(true));
    visit.open("/ui/help/reference/openfaas");
    assert!(browser.text("#in-english").contains("Englisch"));
    assert_eq!(browser.value("document.querySelector('article').lang"), "en");
    assert_eq!(
        browser.value("document.documentElement.scrollWidth <= innerWidth"),
        true
    );
    visit.open("/ui/help?search=Replik");
    browser.click("#results a[href$=term-replica]");
    assert!(browser.text("#term-replica").contains("laufende Kopie"));
    visit.assert_no_errors("the guides", &[]);
    assert_eq!(demo.client().get("/ui/help/internals/portal").status, 404);

    // With two Pis, the leader is the only voting controller, so no other Pi can replace it when it is unplugged.
    let leader = demo.leader();
    let other = demo.node_names().into_iter().find(|name| *name != leader);
    let address = std::fs::read_to_string(demo.node_file(&other.unwrap(), "http")).unwrap();
    demo.plug("unplug", &leader);
    browser.open(&format!("{}/ui/help?search=no+leader", address.trim()));
    browser.click("#results a[href$=there-is-no-leader]");
    assert_eq!(browser.text("h2:target"), "There is no leader");
}
