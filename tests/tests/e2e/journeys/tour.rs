//! Opens every page of the portal as each role. Any console error or unexpected failed request fails the test.

use serde_json::{Value, json};
use tests::{browser::Browser, portal::PAGES};

use super::target::Target;

/// Pages that are not in [`PAGES`], because they only exist after the journeys have run.
const MORE_PAGES: [&str; 7] = [
    "/ui/apps/shop",
    "/ui/apps/mosquitto",
    "/ui/apps/mosquitto#logs",
    "/ui/apps/mosquitto/edit",
    "/ui/functions/openfaas-fn/diary#data",
    "/ui/functions/openfaas-fn/diary/code",
    "/ui/functions/zoe/hello",
];

pub(super) fn every_page_as_every_role(target: &Target, pupil: &Browser) {
    let browser = target.browser();
    let mut errors = Vec::new();
    for role in ["admin", "deployer", "invoker", "viewer"] {
        let (name, password) = (format!("the-{role}"), "a password for the tour");
        let user = json!({"name": name, "password": password, "role": role});
        target.send("POST", "/api/v1/users", &user);
        target.sign_in(&browser, &name, password);
        errors.extend(tour(target, &browser, role));
        browser.open("about:blank");
        browser.cdp("Network.clearBrowserCookies", json!({}));
    }
    errors.extend(tour(target, pupil, "pupil"));

    let link = target.send("POST", "/api/v1/show-link", &Value::Null).json();
    let by_name = target.url().replace("127.0.0.1", "bramble.local");
    browser.open(&format!(
        "{by_name}/ui/show?code={}",
        link["code"].as_str().unwrap()
    ));
    // The QR code must use an IP address, because some tablets cannot resolve `.local` names.
    browser.wait(
        "an IP address in the QR code",
        r"/text=http%3A%2F%2F10\./.test(document.querySelector('#qr').src)",
    );
    browser.wait("the Pis", "!!document.querySelector('.pi.on')");
    browser.assert_no_errors("the projector's link", &[]);
    assert!(errors.is_empty(), "{errors:#?}");
}

/// Visits every page and returns the errors found. These include HTTP error responses, which the browser logs in its
/// console.
fn tour(target: &Target, browser: &Browser, role: &str) -> Vec<String> {
    browser.watch_network();
    let mut errors = Vec::new();
    for path in PAGES.iter().map(|page| page.path).chain(MORE_PAGES) {
        target.open(browser, path);
        browser.settle();
        let has_failed =
            browser.value("document.querySelector('#failed')?.checkVisibility() ?? false") == true;
        // A pupil who types the address of the teacher's function is refused its details.
        let is_refused = role == "pupil" && path.starts_with("/ui/functions/openfaas-fn/");
        let found = browser.console().into_iter();
        let found = found.filter(|error| !(is_refused && error.contains("status of 403")));
        let found = found.chain(has_failed.then(|| "a script failed".to_owned()));
        let is_signed_out = path != "/ui/sign-in" && browser.address().contains("/ui/sign-in");
        let found = found.chain(is_signed_out.then(|| "redirected to the sign-in page".to_owned()));
        errors.extend(found.map(|error| format!("{path} as {role}: {error}")));
    }
    errors
}
