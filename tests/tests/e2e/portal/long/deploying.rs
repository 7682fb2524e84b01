//! Deployment previews, stack files and secrets.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
};

use crate::portal::{images, visit::Visit};

fn signed_in() -> Visit {
    let visit = Visit::of(Demo::builder().nodes(2).engine("process").start());
    visit.open("/ui/deploy");
    visit.sign_in();
    visit
}

fn assert_no_overflow(browser: &Browser) {
    let overflow =
        browser.value("document.documentElement.scrollWidth - document.documentElement.clientWidth");
    assert_eq!(overflow, 0, "the page fits the screen's width");
}

/// Checks the current page at each screen size, ending with the laptop.
fn assert_fits_every_screen(browser: &Browser) {
    for screen in Screen::SIZES {
        browser.screen(screen);
        assert_no_overflow(browser);
    }
}

/// Enters a value in the secret dialog, and waits until it is saved.
fn save_secret(browser: &Browser, value: &str) {
    browser.fill("dialog [name=value]", value);
    browser.click("dialog .primary");
    browser.wait("the dialog to close", "!document.querySelector('dialog')");
}

#[test]
fn deploy_form_updates_its_preview_as_the_user_types() {
    let visit = signed_in();
    let (browser, client) = (&visit.browser, visit.demo.client());
    visit.deploy("figlet", "figlet");
    let names = visit.demo.node_names();
    let request = json!({"functions": [{"service": "figlet"}], "replicas": u64::MAX});
    let max_replicas = client.post_json("/api/v1/fit", &request).json()[0]["room"]["most"].clone();
    assert!(max_replicas.as_u64().unwrap() > 2, "{max_replicas}");

    browser.screen(Screen::phone(false));
    visit.open("/ui/deploy");
    browser.fill("[name=service]", "Figlet!");
    browser.wait_for_text(".name-news", "lowercase");
    browser.fill("[name=service]", "figlet");
    browser.wait_for_text(".name-news", "A function named figlet already exists");
    browser.click(".name-news button");
    browser.wait_for_text(".name-news", "figlet-2 is available");
    browser.fill("[name=image]", "bramble/env:latest");
    browser.wait_for_text(".verdict", "It fits on all 2 Pis.");
    browser.fill("[name='com.openfaas.scale.min']", "5000");
    browser.wait_for_text(".verdict", "5,000 replicas do not fit; ");
    assert_fits_every_screen(browser);
    browser.fill("[name='com.openfaas.scale.min']", "1");
    browser.click("details.more > summary");
    browser.fill("[name='requests.memory']", "900Gi");
    browser.wait_for_text(".verdict", "No Pi has 900 GiB free");
    browser.fill("[name='requests.memory']", "32Mi");
    browser.click("[data-field=constraints] > button");
    browser.press(&format!("node={}", names[0]));
    browser.wait_for_text(".verdict", "It fits on 1 of 2 Pis.");
    browser.wait_for_text(
        ".pis .no",
        &format!("{} it does not match the constraint", names[1]),
    );
    assert_eq!(
        client.get("/system/function/figlet-2").status,
        404,
        "the preview deploys nothing"
    );

    // Sign out and back in, as if from another tab.
    browser.run(
        "return fetch('/ui/sign-out', { method: 'POST', redirect: 'manual' }).then(() => true);",
        Vec::new(),
    );
    browser.click("#spec .primary");
    browser.wait_for_text("#spec .summary", "session has ended");
    let sign_in = "const body = new URLSearchParams({ user: 'admin', password: arguments[0] });
        return fetch('/ui/sign-in', { method: 'POST', body }).then(() => true);";
    browser.run(sign_in, vec![json!(visit.demo.password)]);

    browser.click("[data-field=secrets] > button");
    browser.press("key");
    browser.wait_for_text(".verdict", "the secret key is missing");
    browser.click("[data-field=secrets] .offer button");
    save_secret(browser, "s3cret");
    browser.wait_for_text(".verdict", "It fits on 1 of 2 Pis.");
    browser.click("#spec .primary");
    browser.wait("the function's page", "location.pathname.endsWith('/figlet-2')");
    let deployed = visit.demo.wait_for_ready("figlet-2", 1);
    assert_eq!(deployed["secrets"], json!(["key"]));
    assert_eq!(deployed["placements"][0]["node"], names[0]);

    browser.set_language("de");
    visit.open("/ui/deploy?store=figlet");
    browser.wait_for_text(".name-news", "Der Name figlet-3 ist frei.");

    // The settings form stays disabled until the function has loaded.
    browser.watch_network();
    browser.cdp(
        "Network.setBlockedURLs",
        json!({"urls": ["*/api/v1/functions/*"]}),
    );
    visit.open("/ui/functions/openfaas-fn/figlet#settings");
    let is_disabled = "document.querySelector('#spec [name=image]')?.matches(':disabled') && document.querySelector('#spec .primary').matches(':disabled')";
    browser.wait("settings that cannot be changed", is_disabled);
    browser.cdp("Network.setBlockedURLs", json!({"urls": []}));
    browser.reload();
    browser.wait_for_text("#spec .verdict", "Sie passt auf alle 2 Pis.");
    assert_eq!(browser.value(is_disabled), false);
    visit.assert_no_errors("the deployment preview", &["401 (Unauthorized)", "ERR_BLOCKED"]);
}

const STACK: &str = "provider:
  name: openfaas
functions:
  big: {image: bramble/env, requests: {memory: 900Gi}}
  built: {lang: node, handler: ./built, image: 127.0.0.1:1/built}
  env: {image: bramble/env, environment: {GREETING: “Grüße”, WHERE: 'x${PATH}'}}
  filed: {image: bramble/env, environment_file: [more.yml]}
  locked: {image: bramble/sh, fprocess: cat /var/openfaas/secrets/key, secrets: [key]}
";

fn stack_file_with_a_secret_can_be_deployed_by_drag_and_drop(visit: &Visit) {
    let (browser, client) = (&visit.browser, visit.demo.client());
    visit.deploy("env", "env");
    let notepad = format!("\u{feff}{}", STACK.replace('\n', "\r\n"));
    let notepad: Vec<u8> = notepad.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let drop = "const dataTransfer = new DataTransfer();
        dataTransfer.items.add(new File([new Uint8Array(arguments[0])], 'stack.yaml'));
        document.body.dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true }));";
    browser.screen(Screen::phone(false));
    visit.open("/ui/deploy");
    browser.wait("the page", "!!document.querySelector('#spec .primary')");
    browser.run(drop, vec![json!(notepad)]);
    browser.wait_for_text("[name=deploy]", "Deploy 2 functions");
    assert_fits_every_screen(browser);
    for (name, text) in [
        ("big", "No Pi has 900 GiB free"),
        ("built", "The folder ./built is not uploaded"),
        ("env", "replaces existing function"),
        ("filed", "The variables in more.yml will be missing"),
        ("locked", "The secret key does not exist yet"),
    ] {
        browser.wait_for_text(&format!("[data-name={name}]"), text);
    }
    browser.wait_for_text(".notes", "The variable PATH is not set");
    browser.click("[name=deploy]");
    browser.wait_for_text(".outcome", "1 of 2");
    browser.wait_for_text("[data-name=locked]", "unable to find secret: key");
    assert_eq!(
        visit.function("env")["envVars"],
        json!({"GREETING": "Grüße", "WHERE": "x"})
    );
    browser.click("[data-name=locked] .offer button");
    save_secret(browser, "first");
    browser.wait("the secret", "!document.querySelector('#stack .offer')");
    browser.click("[name=deploy]");
    browser.wait_for_text(".outcome", "Deployed 1 function.");
    assert_eq!(
        client.get("/system/functions").json().as_array().map(Vec::len),
        Some(2)
    );
    // A skipped function does not reduce the capacity available to the stack's other functions.
    let stack_with_skips = "provider: {name: openfaas}\nfunctions: {a: {image: bramble/env, labels: {com.openfaas.scale.min: '192'}}, \
        b: {image: bramble/env}, c: {image: bramble/figlte}}";
    browser.fill("#stack-text", stack_with_skips);
    browser.wait_for_text("#stack [data-name=c]", "bramble/figlte is not a built-in image");
    let ticks =
        browser.value("[...document.querySelectorAll('#stack [type=checkbox]')].map((it) => it.checked)");
    assert_eq!(ticks, json!([false, true, false]));

    browser.fill("#stack-text", "functions: [");
    browser.wait_for_text("#stack .problem", "line 1: ");

    let wait_for_secret = |value: &str| {
        let has_value = || (client.post("/function/locked", "").text() == value).then_some(());
        visit.demo.wait(value, has_value);
    };
    wait_for_secret("first");
    visit.open("/ui/secrets");
    browser.wait_for_text("[data-name=key]", "Used by locked");
    browser.click("[data-name=key] button");
    let choose = "const chosen = new DataTransfer();
        chosen.items.add(new File(['zwei\\nZeilen ä'], 'key.txt'));
        document.querySelector('dialog [name=file]').files = chosen.files;";
    browser.run(choose, Vec::new());
    browser.click("dialog .primary");
    wait_for_secret("zwei\nZeilen ä");
    for (index, screen) in Screen::SIZES.into_iter().enumerate() {
        browser.screen(screen);
        browser.reload();
        browser.wait_for_text("[data-name=key]", "Used by locked");
        browser.click("#new");
        browser.fill("dialog [name=secret]", &format!("spare-{index}"));
        assert!(browser.is_in_view("dialog .primary"));
        save_secret(browser, "s3cret");
        browser.wait_for_text(&format!("[data-name=spare-{index}]"), "Unused");
        assert_no_overflow(browser);
    }
    browser.click("[data-name=key] button:last-child");
    browser.wait_for_text("[data-name=key]", "A function uses this secret");
    browser.click("[data-name=key] button:last-child");
    browser.wait_for_text("[data-name=key] .status", "missing");
    let listed: Value = client.get("/api/v1/secrets").json();
    let key = json!({"name": "key", "namespace": "openfaas-fn", "missing": true, "used_by": ["locked.openfaas-fn"], "may_change": true});
    assert_eq!(listed[0], key);
    assert!(!listed.to_string().contains("s3cret"));
    visit.assert_no_errors("a stack file and secrets", &["400 (Bad Request)"]);
}

#[test]
fn stack_files_and_dockerfiles_can_be_uploaded() {
    let visit = signed_in();
    stack_file_with_a_secret_can_be_deployed_by_drag_and_drop(&visit);
    images::errors_from_building_an_uploaded_dockerfile_are_shown(&visit);
}
