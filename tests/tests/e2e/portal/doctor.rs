//! The self-test on a Pi's details.

use tests::demo::Demo;

use super::visit::Visit;

#[test]
fn a_pi_is_checked_from_its_details_and_the_report_can_be_downloaded() {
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

    let link =
        browser.value("document.querySelector('.self-test a[download$=\".txt\"]').getAttribute('href')");
    let report = visit.demo.client().get(link.as_str().unwrap()).text();
    assert!(report.starts_with("Bramble self-test of "), "{report}");
    assert_eq!(browser.barriers(), Vec::<String>::new());
    visit.no_complaints("the self-test", &[]);
}
