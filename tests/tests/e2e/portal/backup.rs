//! The backup section of the settings page.

use serde_json::json;

use super::visit::Visit;

pub(super) fn a_backup_is_downloaded_and_restored_and_usb_backups_are_enabled(visit: &Visit) {
    let browser = &visit.browser;
    let choose = |form: &str, passphrase: &str| {
        browser.fill(&format!("{form} [name=passphrase]"), passphrase);
        browser.fill(&format!("{form} [name=again]"), passphrase);
        browser.click(&format!("{form} button"));
    };
    let says = |element: &str, words: &str| {
        let expression = format!("document.querySelector('{element}').textContent.includes('{words}')");
        browser.wait(words, &expression);
    };
    choose("#back-up", "hunter2");
    says("#back-up .problem", "needs at least 16");

    let downloads = tempfile::tempdir().unwrap();
    browser.cdp(
        "Browser.setDownloadBehavior",
        json!({"behavior": "allow", "downloadPath": downloads.path()}),
    );
    visit.deploy("env", "env");
    choose("#back-up", "green otter paper violet");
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
    says("#restored", "1 function");
    visit.demo.wait_for_ready("env", 1);

    says("#sticks", "Disabled");
    browser.click("#backup details > summary");
    choose("#stick-backups", "green otter paper violet");
    says("#sticks", "Enabled");
    browser.click("#no-sticks");
    says("#sticks", "Disabled");
    visit.no_complaints("backups", &["400 (Bad Request)"]);
}
