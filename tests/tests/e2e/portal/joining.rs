//! Joining a lesson while the bramble has no leader.

use serde_json::json;

use super::visit::Visit;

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
fn joining_a_class_during_a_leader_election_shows_no_error() {
    let visit = Visit::start();
    let browser = &visit.browser;
    let lesson = visit
        .demo
        .client()
        .post_json("/api/v1/lessons", &json!({"title": "7b"}))
        .json();
    visit.open(&format!("/join?code={}", lesson["code"].as_str().unwrap()));
    browser.wait_for_text("h1", "7b");
    browser.run(ELECTION, Vec::new());
    browser.type_into("[name=name]", "Ada\n");
    let shown = browser
        .wait(
            "the home page",
            "location.pathname === '/ui/' && sessionStorage.shown",
        )
        .to_string();
    assert!(shown.contains("Joining…") && !shown.contains("leader"), "{shown}");
}
