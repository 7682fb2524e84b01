//! The homelab owner protects the function that opens a door, and gives access to a doorbell and another function.

use serde_json::{Value, json};

use super::target::{Target, python};

const DOOR: &str = r#"
def handle(event, context):
    return f"opened for {event.headers.get('X-Bramble-Caller')}, credentials: {event.headers.get('Authorization')}"
"#;

const BUTTON: &str = r#"
import bramble

def handle(event, context):
    return bramble.call("door")
"#;

pub(super) fn protect_a_function(target: &Target) {
    target.deploy(&python("door", "openfaas-fn", DOOR));
    target.deploy(&python("button", "openfaas-fn", BUTTON));
    target.expect("door", "", "opened for None");

    let browser = target.browser();
    target.sign_in(&browser, "admin", &target.password);
    target.open(&browser, "/ui/functions/openfaas-fn/door");
    browser.wait(
        "the settings",
        "document.querySelector('#protection-form fieldset:enabled') !== null",
    );
    browser.click("#tab-settings");
    browser.choose("#protection-form select", "Only callers with access");
    browser.type_into("[data-setting='bramble.allow']", "function:button");
    browser.click("#protection-form button.primary");
    browser.wait_for_text("#deployment-notes", "function:button");
    target.wait("visitors to be refused", || {
        target.visitor().get("/function/door").status == 401
    });
    target.expect("button", "", "opened for function:button.openfaas-fn");
    browser.click("#tab-try");
    browser.click("#send");
    browser.wait_for_text("#answer", "opened for user:admin");
    browser.assert_no_errors("protecting a function", &["401"]);

    let created = target
        .send(
            "POST",
            "/api/v1/tokens",
            &json!({"name": "doorbell", "functions": ["door"]}),
        )
        .json();
    let [token, id] = ["token", "id"].map(|field| created[field].as_str().unwrap());
    let doorbell = target.visitor().with("authorization", &format!("Bearer {token}"));
    assert_eq!(
        doorbell.get("/function/door").text(),
        "opened for token:admin/doorbell, credentials: None"
    );
    target.send("DELETE", &format!("/api/v1/tokens/{id}"), &Value::Null);
    target.wait("the token to be refused", || {
        doorbell.get("/function/door").status == 401
    });

    for name in ["door", "button"] {
        target.remove(name, "openfaas-fn");
    }
}
