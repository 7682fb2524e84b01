//! New versions of Bramble, from a file that somebody chooses.

use serde_json::json;
use tests::demo::Demo;

use super::{settings::wait_until_loaded, visit::Visit};

#[test]
fn the_versions_of_all_pis_are_shown_and_a_wrong_file_is_refused_in_words() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    let browser = &visit.browser;
    visit.open("/ui/settings");
    visit.sign_in();
    wait_until_loaded(browser);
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
        "document.querySelector('#update-file .problem').textContent.includes('no update of Bramble')",
    );
    visit.no_complaints("updates", &["400 ("]);
}
