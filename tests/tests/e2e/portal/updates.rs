//! The update section of the settings page.

use serde_json::json;

use super::visit::Visit;

pub(super) fn versions_are_shown_and_an_invalid_file_is_rejected(visit: &Visit) {
    let browser = &visit.browser;
    browser.wait(
        "the version",
        "/\\d+\\.\\d+\\.\\d+/.test(document.querySelector('#update-versions').textContent)",
    );
    let choose = "const chosen = new DataTransfer();
        chosen.items.add(new File([arguments[0]], 'holiday.update'));
        document.querySelector('#update-file [name=file]').files = chosen.files;";
    browser.run(choose, vec![json!("hello")]);
    browser.click("#update-file button");
    browser.wait(
        "the refusal",
        "document.querySelector('#update-file .problem').textContent.includes('not a Bramble update')",
    );
    visit.assert_no_errors("updates", &["400 ("]);
}
