//! The forms that deploy, change, call and remove a function.

use serde_json::json;
use tests::browser::Browser;

use crate::portal::visit::Visit;

#[test]
fn functions_are_deployed_changed_called_and_removed_with_the_forms() {
    let visit = Visit::signed_in();
    // This step comes first because it expects the function list to be empty when it finishes.
    a_function_is_changed_called_and_removed(&visit);
    settings_follow_other_users_changes_without_overwriting_them(&visit);
    an_invalid_form_keeps_its_input_and_shows_the_error(&visit);
    every_type_of_response_is_shown(&visit);
}

/// Adds a key-value row to the form section `part`, and fills in the row.
fn add_row(browser: &Browser, part: &str, key: &str, value: Option<&str>) {
    browser.click(&format!("[data-field={part}] > button"));
    browser.fill(&format!("[data-field={part}] .pairs > :last-child input"), key);
    if let Some(value) = value {
        browser.fill(
            &format!("[data-field={part}] .pairs > :last-child textarea"),
            value,
        );
    }
}

fn settings_follow_other_users_changes_without_overwriting_them(visit: &Visit) {
    let browser = &visit.browser;
    let set_colour = |colour: &str| {
        let spec = json!({"service": "shared", "image": "bramble/env:latest", "envVars": {"COLOUR": colour}});
        let response = visit
            .demo
            .client()
            .send("PUT", "/system/functions", spec.to_string());
        assert!(response.status.is_success(), "{}", response.text());
    };
    visit
        .demo
        .deploy(json!({"service": "shared", "image": "bramble/env:latest", "envVars": {"COLOUR": "green"}}));
    visit.open("/ui/functions/openfaas-fn/shared");
    let colour =
        "[...document.querySelectorAll('[data-field=envVars] textarea')].map((it) => it.value).join()";
    browser.wait("the initial value", &format!("{colour} === 'green'"));
    set_colour("blue");
    browser.wait("the updated value", &format!("{colour} === 'blue'"));

    // One user is typing while another saves first.
    browser.click("#tab-settings");
    browser.fill("[name=envProcess]", "env");
    set_colour("red");
    browser.wait(
        "the conflict notice",
        "document.querySelector('#spec [role=status]').textContent.includes('has been changed elsewhere')",
    );
    assert_eq!(
        browser.value(colour),
        json!("blue"),
        "the form is not overwritten"
    );
    assert_eq!(browser.field_value("[name=envProcess]"), "env");
    browser.click("#spec [role=status] button");
    browser.wait("the updated value", &format!("{colour} === 'red'"));
    assert_eq!(browser.field_value("[name=envProcess]"), "");
    visit.assert_no_errors("settings", &[]);
}

fn an_invalid_form_keeps_its_input_and_shows_the_error(visit: &Visit) {
    let browser = &visit.browser;
    let client = visit.demo.client();
    let secret = client.post_json("/system/secrets", &json!({"name": "key", "value": "s3cret"}));
    assert!(secret.status.is_success(), "{}", secret.text());

    visit.open("/ui/deploy");
    browser.fill("[name=service]", "whole");
    browser.fill("[name=image]", "bramble/env:latest");
    browser.fill("[name=envProcess]", "env");
    browser.click("details.more > summary");
    add_row(browser, "envVars", "COLOUR", Some("green"));
    add_row(browser, "envVars", "WORDS", Some("two words = one value"));
    add_row(browser, "labels", "com.openfaas.scale.min", Some("2"));
    add_row(browser, "annotations", "note", Some("<i>by hand</i>"));
    add_row(browser, "secrets", "key", None);
    add_row(browser, "constraints", "kubernetes.io/os=linux", None);
    browser.fill("[name='limits.memory']", "lots");
    browser.fill("[name='limits.cpu']", "500m");
    browser.fill("[name='requests.memory']", "20Mi");
    browser.fill("[name='requests.cpu']", "10m");
    browser.click("#spec button.primary");

    browser.wait(
        "the validation error",
        "document.querySelector(\"[name='limits.memory']\").hasAttribute('aria-invalid') && !!document.querySelector('#spec .summary').textContent",
    );
    let problem = browser.run(
        "return document.querySelector(\"[name='limits.memory']\").closest('.field').querySelector('.problem').textContent;",
        Vec::new(),
    );
    assert!(problem.as_str().unwrap().contains("lots"), "{problem}");
    assert_eq!(
        browser.value("document.activeElement.name"),
        "limits.memory",
        "the invalid field has the focus"
    );
    assert_eq!(
        browser.field_value("[name=service]"),
        "whole",
        "nothing typed is lost"
    );
    assert_eq!(browser.field_value("[data-field=envVars] textarea"), "green");
    assert_eq!(
        client.get("/system/function/whole").status,
        404,
        "nothing was deployed"
    );

    browser.fill("[name='limits.memory']", "64Mi");
    browser.click("#spec button.primary");
    browser.wait(
        "its page",
        "location.pathname === '/ui/functions/openfaas-fn/whole'",
    );
    browser.wait(
        "its replicas",
        "document.querySelectorAll('#where .dot.ready').length === 2",
    );
    let function = visit.function("whole");
    assert_eq!(function["envProcess"], "env");
    assert_eq!(
        function["envVars"],
        json!({"COLOUR": "green", "WORDS": "two words = one value"})
    );
    assert_eq!(function["labels"], json!({"com.openfaas.scale.min": "2"}));
    assert_eq!(function["annotations"], json!({"note": "<i>by hand</i>"}));
    assert_eq!(function["secrets"], json!(["key"]));
    assert_eq!(function["constraints"], json!(["kubernetes.io/os=linux"]));
    assert_eq!(function["limits"], json!({"memory": "64Mi", "cpu": "500m"}));
    assert_eq!(function["requests"], json!({"memory": "20Mi", "cpu": "10m"}));

    // A duplicate name shows an error, and the input is preserved again.
    visit.open("/ui/deploy");
    browser.fill("[name=service]", "whole");
    browser.fill("[name=image]", "bramble/env:latest");
    browser.click("#spec button.primary");
    browser.wait(
        "the refusal",
        "document.querySelector('#spec .summary').textContent !== ''",
    );
    assert_eq!(browser.field_value("[name=image]"), "bramble/env:latest");
    visit.assert_no_errors("deploying", &["400 (Bad Request)", "409 (Conflict)"]);
}

fn a_function_is_changed_called_and_removed(visit: &Visit) {
    let browser = &visit.browser;
    visit.demo.deploy(json!({
        "service": "env", "image": "bramble/env:latest", "envVars": {"COLOUR": "green"}, "labels": {"kept": "yes"},
    }));
    visit.open("/ui/functions/openfaas-fn/env#settings");
    browser.wait(
        "the settings",
        "document.querySelector('[data-field=envVars] textarea')?.value === 'green'",
    );
    browser.fill("[data-field=envVars] textarea", "blue");
    browser.click("#spec button.primary");
    visit.demo.wait("the change", || {
        (visit.function("env")["envVars"]["COLOUR"] == "blue").then_some(())
    });
    assert_eq!(
        visit.function("env")["labels"],
        json!({"kept": "yes"}),
        "other settings are unchanged"
    );

    browser.click("#tab-try");
    browser.click("#request summary");
    browser.choose("#method", "POST");
    browser.fill("#path", "/a/path?q=1");
    browser.fill("#type", "text/x-lesson");
    browser.fill("#body", "hello");
    browser.wait("the new revision", "document.querySelectorAll('#where .dot').length === 1 && !!document.querySelector('#where .dot.ready')");
    visit.invoke();
    browser.wait(
        "the response",
        "document.querySelector('#answer pre')?.textContent.includes('COLOUR=blue')",
    );
    let response = browser.text("#answer pre");
    for line in [
        "Http_Path=/a/path",
        "Http_Query=q=1",
        "Http_Content_Type=text/x-lesson",
        "Http_Method=POST",
    ] {
        assert!(
            response.lines().any(|actual| actual == line),
            "{line} in {response}"
        );
    }
    assert!(
        !response.contains("bramble_session"),
        "functions do not get the session: {response}"
    );
    assert_eq!(browser.text("#answer .status"), "Done");
    assert!(browser.text("#answer .took").contains('s'));

    visit.assert_no_errors("changing", &[]);

    // Removing a function requires typing its name.
    browser.click("#tab-settings");
    assert_eq!(
        browser.value("document.querySelector('#remove button').disabled"),
        true
    );
    browser.fill("#confirm", "env");
    browser.click("#remove button");
    browser.wait("the list", "location.pathname === '/ui/functions'");
    browser.wait(
        "the empty list",
        "document.body.innerText.includes('No functions yet')",
    );
    assert_eq!(visit.demo.client().get("/system/function/env").status, 404);
    // The page may have polled the function's details just after the removal.
    let gone =
        "functions/openfaas-fn/env - Failed to load resource: the server responded with a status of 404";
    visit.assert_no_errors("removing", &[gone]);
}

fn every_type_of_response_is_shown(visit: &Visit) {
    let browser = &visit.browser;
    for name in ["qrcode", "tone", "jq", "markdown"] {
        visit.deploy(name, name);
    }
    let invoke = |name: &str| {
        visit.open(&format!("/ui/functions/openfaas-fn/{name}"));
        browser.wait("the example", "!('typed' in document.querySelector('#invoke').dataset) && document.querySelector('#type').value + document.querySelector('#path').value + document.querySelector('#body').value !== ''");
        visit.invoke();
        browser.wait("a response", "!!document.querySelector('#answer .result')");
    };
    invoke("qrcode");
    browser.wait(
        "a rendered image",
        "document.querySelector('#answer img.picture')?.naturalWidth > 20",
    );
    invoke("tone");
    browser.wait(
        "a sound that can be played",
        "document.querySelector('#answer audio')?.duration > 0",
    );
    let file = browser.value("document.querySelector('#answer a[download]').download");
    assert_eq!(file, "tone.wav");
    let labels = json!({"com.openfaas.ui.ext": "ini"});
    visit
        .demo
        .deploy(json!({"service": "labelled", "image": "bramble/env:latest", "labels": labels}));
    visit.open("/ui/functions/openfaas-fn/labelled");
    browser.wait(
        "the function's details",
        "!!document.querySelector('#placements > *')",
    );
    visit.invoke();
    browser.wait(
        "the label's file extension",
        "document.querySelector('#answer a[download]')?.download === 'labelled.ini'",
    );
    invoke("jq");
    browser.wait("JSON", "!!document.querySelector('#answer pre')");
    invoke("markdown");
    browser.wait(
        "HTML as text",
        "document.querySelector('#answer pre').textContent.includes('<h1')",
    );
    browser.wait(
        "its preview",
        "document.querySelector('#answer iframe').checkVisibility()",
    );
    assert_eq!(
        browser.value("document.querySelector('#answer iframe').getAttribute('sandbox')"),
        "allow-forms allow-modals allow-scripts",
        "without the portal's origin or top navigation"
    );
    visit.assert_no_errors("responses", &[]);
}
