//! Users, tokens and namespaces, and the API reference page.

use serde_json::json;
use tests::demo::{Client, Demo};

use crate::portal::visit::Visit;

#[test]
fn users_added_by_an_admin_see_only_permitted_actions() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    let browser = &visit.browser;
    visit.deploy("env", "env");
    visit.open("/ui/people");
    visit.sign_in();
    let wait_for_item = |list: &str, text: &str| {
        let is_listed = format!(
            "[...document.querySelectorAll('{list} > li')].some((it) => it.textContent.includes('{text}'))"
        );
        browser.wait(text, &is_listed);
    };

    browser.fill("#namespace [name=name]", "garden");
    browser.click("#namespace button");
    let garden = |selector: &str| format!("#namespaces [data-name=garden] {selector}");
    browser.click(&garden("summary"));
    browser.fill(&garden("[name=functions]"), "1");
    browser.fill(&garden("[name=publish_prefixes]"), "garden/, class/7b");
    browser.click(&garden("form summary"));
    browser.fill(&garden("[name=key_value]"), "1Mi");
    browser.click(&garden("button.primary"));
    wait_for_item("#namespaces", "Functions: 0 of 1");
    let saved = visit.demo.client().get("/api/v1/namespaces/garden").json();
    assert_eq!(saved["publish_prefixes"], json!(["class/7b", "garden"]));
    let shares = &saved["shares"];
    assert_eq!(
        shares["key_value"],
        json!({"limit": 1 << 20, "used": 0, "custom": true})
    );
    assert_eq!(shares["secrets"]["custom"], false);

    browser.fill("#token [name=name]", "build server");
    browser.click("#token button");
    browser.wait("the token", "document.querySelector('#value').value !== ''");
    let token = browser.field_value("#value");
    let token_client = Client::new(&visit.origin).signed_in("admin", &token);
    assert_eq!(token_client.get("/system/functions").status, 200);
    wait_for_item("#tokens", "build server");

    browser.click("details:has(> #user) > summary");
    browser.fill("#user [name=name]", "zoe");
    browser.fill("#user [name=namespaces]", "garden");
    browser.fill("#user [name=password]", "silver otter");
    browser.click("#user button");
    wait_for_item("#users", "zoe deployer in garden");

    // A user whose last namespace was removed can be given access to all namespaces.
    let tom = json!({"name": "tom", "password": "green fields", "role": "deployer", "namespaces": ["shed"]});
    let created = token_client.post_json("/system/namespace/", &json!({"name": "shed"}));
    assert_eq!(
        (
            created.status.as_u16(),
            token_client.post_json("/api/v1/users", &tom).status.as_u16()
        ),
        (201, 201)
    );
    assert_eq!(
        token_client.send("DELETE", "/system/namespace/shed", "").status,
        202
    );
    wait_for_item("#users", "tom deployer with no namespaces");
    let tom = |selector: &str| format!("#users [data-name=tom] {selector}");
    browser.click(&tom("summary"));
    browser.fill(&tom("[name=namespaces]"), " ");
    browser.click(&tom("button.primary"));
    let summary = format!("document.querySelector('{}').textContent", tom("summary"));
    browser.wait(
        "tom to have all namespaces",
        &format!("{summary} === 'tom deployer'"),
    );

    // The API page sends a call as the signed-in user.
    visit.open("/docs");
    browser.click("#get_api_v1_session > summary");
    browser.click("#get_api_v1_session button.primary");
    browser.wait(
        "the response",
        "document.querySelector('#get_api_v1_session .answer').textContent.includes('change_users')",
    );
    visit.assert_no_errors("people and the API's page", &[]);

    browser.click("[aria-label^='Sign out']");
    browser.fill("input[name=user]", "zoe");
    browser.fill("input[name=password]", "silver otter");
    browser.click("form button");
    browser.wait("the portal", "!!document.querySelector('nav.main')");
    let is_visible = |selector: &str| {
        let shown = format!("document.querySelector('{selector}').checkVisibility()");
        browser.value(&shown) == true
    };
    visit.open("/ui/people");
    wait_for_item("#namespaces", "garden");
    assert!(is_visible("#token") && !is_visible("#users-title") && !is_visible("#namespace"));
    visit.open("/ui/functions");
    assert!(is_visible(r#"a.primary[href="/ui/new"]"#), "in her own namespace");
    visit.open("/ui/functions/openfaas-fn/env");
    browser.wait_for_text("main", "This function is private");
    visit.assert_no_errors("a deployer of one namespace", &["403"]);
}
