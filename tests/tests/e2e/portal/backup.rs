//! The backup section of the settings page.

use serde_json::json;

use super::visit::Visit;

pub(super) fn a_backup_is_downloaded_and_restored_and_usb_backups_are_enabled(visit: &Visit) {
    let browser = &visit.browser;
    let submit_passphrase = |form: &str, passphrase: &str| {
        browser.fill(&format!("{form} [name=passphrase]"), passphrase);
        browser.fill(&format!("{form} [name=again]"), passphrase);
        browser.click(&format!("{form} button"));
    };
    submit_passphrase("#back-up", "hunter2");
    browser.wait_for_text("#back-up .problem", "needs at least 16");

    let downloads = tempfile::tempdir().unwrap();
    browser.cdp(
        "Browser.setDownloadBehavior",
        json!({"behavior": "allow", "downloadPath": downloads.path()}),
    );
    visit.deploy("env", "env");
    submit_passphrase("#back-up", "green otter paper violet");
    let file = visit.demo.wait("the download", || {
        let file = downloads.path().read_dir().ok()?.next()?.ok()?.path();
        (file.extension()? == "bramble").then_some(file)
    });
    visit
        .demo
        .client()
        .send("DELETE", "/system/functions", r#"{"functionName": "env"}"#);
    browser.type_into("#restore [name=file]", file.to_str().unwrap());
    browser.fill("#restore [name=passphrase]", "green otter paper violet");
    browser.click("#restore button");
    browser.wait_for_text(".restore-choices", "function env.openfaas-fn");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    browser.click(".restore-choices [value='function:env.openfaas-fn']");
    browser.click(".restore-choices button");
    browser.wait_for_text("#restored", "1 function");
    visit.demo.wait_for_ready("env", 1);

    browser.wait_for_text("#sticks", "Disabled");
    browser.click("#backup details > summary");
    submit_passphrase("#stick-backups", "green otter paper violet");
    browser.wait_for_text("#sticks", "Enabled");
    browser.click("#no-sticks");
    browser.wait_for_text("#sticks", "Disabled");
    visit.assert_no_errors("backups", &["400 (Bad Request)", "409 (Conflict)"]);
}
