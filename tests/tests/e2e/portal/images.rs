//! Building an image from uploaded files.

use serde_json::json;

use super::visit::Visit;

pub(super) fn errors_from_building_an_uploaded_dockerfile_are_shown(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/images");
    browser.wait(
        "the page to load",
        "document.querySelectorAll('#list > li').length > 0",
    );
    browser.fill("#build [name=image]", "loud:latest");
    browser.click("#build button");
    let problem_contains =
        |text: &str| format!("document.querySelector('#build-problem').textContent.includes('{text}')");
    browser.wait(
        "the error about missing files",
        &problem_contains("Choose a folder"),
    );
    let choose = "const chosen = new DataTransfer();
        chosen.items.add(new File([arguments[0]], 'my Dockerfile.txt'));
        document.querySelector('#build [name=dockerfile]').files = chosen.files;";
    for (dockerfile, text) in [
        ("FROM bramble/sh\nCOPY --chmod=755 a /\n", "Dockerfile, line 2"),
        // This error shows that the Dockerfile was parsed successfully.
        ("FROM bramble/sh\nENV fprocess=rev\n", "Pi runs Docker"),
    ] {
        browser.run(choose, vec![json!(dockerfile)]);
        browser.click("#build button");
        browser.wait(text, &problem_contains(text));
    }
    visit.assert_no_errors("building an image", &[]);
}
