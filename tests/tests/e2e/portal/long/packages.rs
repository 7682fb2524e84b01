//! Python packages: *Add package* in the editor, and the wheels and indexes in the settings.

use serde_json::{Value, json};
use tests::browser::Browser;

use crate::engines::packages::{prevent_installation, set_index, wheel, wheel_file_name};
use crate::portal::{code::wait_for_code, visit::Visit};

const INDEX: &str = "/api/v1/packages/index";

fn open_settings(visit: &Visit) {
    visit.browser.open("about:blank");
    visit.open("/ui/settings#packages");
    let is_loaded = "document.querySelectorAll('#packages fieldset:enabled').length === 2";
    visit.browser.wait("the package settings", is_loaded);
}

/// Uploads `content` as the wheel of `package`.
fn upload(browser: &Browser, package: &str, content: &[u8]) {
    let choose = "const chosen = new DataTransfer();
        chosen.items.add(new File([new Uint8Array(arguments[0])], arguments[1]));
        document.querySelector('#wheel-upload [name=wheels]').files = chosen.files;";
    browser.run(choose, vec![json!(content), json!(wheel_file_name(package))]);
    browser.click("#wheel-upload button");
}

/// Opens the editor, runs the function, and waits for the offer to add `package`, which the function failed to import.
fn fails_to_import(visit: &Visit, package: &str) {
    visit.open("/ui/functions/openfaas-fn/game/code");
    wait_for_code(&visit.browser, &format!("import {package}"));
    visit.invoke();
    visit
        .browser
        .wait_for_text("#add-package", &format!("Add package {package}"));
}

fn saved_files(visit: &Visit) -> Value {
    let source = visit
        .demo
        .client()
        .get("/api/v1/functions/openfaas-fn/game/source");
    source.json()["files"].take()
}

fn deploy(visit: &Visit, package: &str) {
    let handler = format!("import {package}\nprint('Loaded', {package}.NAME)\n");
    let source = json!({"runtime": "python", "files": {"handler.py": handler}});
    visit.demo.deploy(json!({"service": "game", "source": source}));
}

#[test]
fn editor_offers_an_uploaded_package_when_an_import_fails() {
    let visit = Visit::signed_in();
    let browser = &visit.browser;
    set_index(&visit.demo, &[]);
    deploy(&visit, "dice");

    fails_to_import(&visit, "dice");
    browser.click("#add-package");
    browser.wait_for_text("#add-package + .problem", "downloads are turned off");
    assert_eq!(browser.text("#names").trim(), "handler.py");
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    open_settings(&visit);
    browser.wait_for_text("#wheel-state", "No wheels are stored.");
    browser.wait_for_text("#pythons", "Python 3.");
    upload(browser, "dice", b"not a zip");
    browser.wait_for_text("#wheel-upload .problem", "is damaged");
    for package in ["dice", "pips"] {
        upload(browser, package, &wheel(package, ""));
        browser.wait_for_text("#wheels", &wheel_file_name(package));
    }

    fails_to_import(&visit, "dice");
    browser.click("#add-package");
    browser.wait_for_text("#answer pre", "Loaded dice");
    assert_eq!(saved_files(&visit)["requirements.txt"], "dice\n");

    open_settings(&visit);
    browser.wait_for_text("#wheels", "used by 1 function");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    // Only the unused wheel can be removed.
    assert_eq!(
        browser.value("document.querySelectorAll('#wheels button').length"),
        1
    );
    let remove = "const button = document.querySelector('#wheels button'); button.click(); button.click();";
    browser.run(remove, Vec::new());
    browser.wait(
        "one wheel",
        "document.querySelectorAll('#wheels li').length === 1",
    );
    browser.wait_for_text("#wheels", &wheel_file_name("dice"));

    browser.fill("#index-urls", "mirror");
    browser.click("#package-index button");
    browser.wait_for_text("#package-index .problem", "Invalid index address");
    browser.fill("#index-urls", "http://anna:secret@127.0.0.1:9/simple");
    browser.click("#package-index button");
    let is_masked = "document.querySelector('#index-urls').value === 'http://***@127.0.0.1:9/simple/'";
    browser.wait("the address without its password", is_masked);
    browser.click("#index-reset");
    browser.wait(
        "the default indexes",
        "document.querySelector('#index-reset').hidden",
    );
    assert_eq!(visit.demo.client().get(INDEX).json()["default"], true);
    visit.assert_no_errors("packages", &["400 (Bad Request)", "500 (Internal Server Error)"]);
}

#[test]
fn the_editor_shows_why_a_pi_cannot_install_a_package() {
    let visit = Visit::signed_in();
    let browser = &visit.browser;
    set_index(&visit.demo, &[]);
    let path = format!("/api/v1/packages/wheels/{}", wheel_file_name("dice"));
    let uploaded = visit.demo.client().send("PUT", &path, wheel("dice", ""));
    assert!(uploaded.status.is_success(), "{}", uploaded.text());
    deploy(&visit, "dice");
    prevent_installation(&visit.demo);

    fails_to_import(&visit, "dice");
    browser.click("#add-package");
    let reason = "cannot run it yet: failed to install its packages";
    browser.wait_for_text("#add-package + .problem", reason);
    visit.invoke();
    browser.wait_for_text("#request-problem", reason);
    visit.assert_no_errors("a failed installation", &["500 (Internal Server Error)"]);
}
