//! The self-test in a Pi's details panel.

use std::fs;

use serde_json::json;
use tests::demo::Demo;

use crate::portal::visit::Visit;

#[test]
fn self_test_shows_results_and_its_report_can_be_downloaded() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    visit.open("/ui/");
    visit.sign_in();
    let browser = &visit.browser;
    browser.click(".board .about summary");
    browser.click(".self-test > button");
    browser.wait(
        "the results",
        "document.querySelectorAll('.self-test [data-part]').length === 9",
    );
    let card = browser.text(".self-test [data-part=card]");
    assert!(
        card.contains("not applicable") && card.contains("virtual Pi"),
        "{card}"
    );

    let downloads = tempfile::tempdir().unwrap();
    browser.cdp(
        "Browser.setDownloadBehavior",
        json!({"behavior": "allow", "downloadPath": downloads.path()}),
    );
    browser.click(".self-test a[download$='.txt']");
    let report = visit.demo.wait("the download", || {
        let file = downloads.path().read_dir().ok()?.next()?.ok()?.path();
        let text = (file.extension()? == "txt").then(|| fs::read_to_string(file).ok())?;
        text.filter(|text| !text.is_empty())
    });
    assert!(report.starts_with("Bramble self-test of "), "{report}");
    assert_eq!(browser.accessibility_violations(), Vec::<String>::new());
    visit.assert_no_errors("the self-test", &[]);
}
