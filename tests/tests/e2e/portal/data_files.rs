//! Tests adding data files to the editor by drag and drop, and viewing, editing, deleting and restoring them.

use serde_json::json;
use tests::{browser::Browser, classroom::change};

use super::{
    code::{wait_for_code, write},
    console::{start, wait_for_exit, wait_for_output},
    visit::Visit,
};

const FUNCTIONS: &str = "/api/v1/functions/openfaas-fn";

/// Simulates dragging a file into the editor. `content` is a JavaScript expression that produces the file's content.
pub(crate) fn drop_file(browser: &Browser, name: &str, content: &str) {
    let script = format!(
        "const dataTransfer = new DataTransfer();
        const type = {{ svg: 'image/svg+xml', gif: 'image/gif' }}[arguments[0].split('.').pop()];
        dataTransfer.items.add(new File([{content}], arguments[0], {{ type }}));
        document.querySelector('.cm-content').dispatchEvent(new DragEvent('drop', {{ dataTransfer, bubbles: true, cancelable: true }}));"
    );
    browser.run(&script, vec![json!(name)]);
}

/// Deploys the function `name`, and opens it in the editor.
fn edit(visit: &Visit, name: &str, handler: &str) {
    let source = json!({"runtime": "python", "files": {"handler.py": handler, "best.txt": "0"}});
    visit.demo.deploy(json!({"service": name, "source": source}));
    visit.open(&format!("/ui/functions/openfaas-fn/{name}/code"));
    wait_for_code(&visit.browser, handler);
}

fn adding_and_deleting_data_files_preserves_unsaved_code(visit: &Visit) {
    edit(visit, "quiz", "print(1)");
    let browser = &visit.browser;
    write(browser, "print('unsaved')");
    drop_file(browser, "Größe 1.csv", "'<b>Ada</b>,150'");
    browser.wait_for_text("#data-files", "Größe 1.csv");
    drop_file(browser, "dice.py", "'SIDES = 6'");
    browser.wait_for_text("#names", "dice.py");
    drop_file(browser, "film.mp4", "new Uint8Array(9 << 20)");
    browser.wait_for_text("#data-status", "film.mp4 was not added: it is larger than 8 MiB");
    drop_file(
        browser,
        "dot.gif",
        "Uint8Array.from(atob('R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7'), (c) => c.charCodeAt())",
    );
    browser.wait_for_text("#data-files", "dot.gif");
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    browser.click("#data-files button");
    browser.wait(
        "the text",
        "document.querySelector('#data-file textarea')?.value === '<b>Ada</b>,150'",
    );
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    browser.click("#data-file .risky");
    browser.click("#data-file .risky");
    browser.wait("the dialog to close", "!document.querySelector('#data-file')");
    assert!(!browser.text("#data-files").contains("Größe"));
    wait_for_code(browser, "unsaved");
    browser.click("#data-files button");
    browser.wait(
        "the picture",
        "document.querySelector('#data-file img')?.naturalWidth === 1",
    );
}

fn saving_code_keeps_files_that_a_console_run_wrote_meanwhile(visit: &Visit) {
    edit(
        visit,
        "game",
        "for name in 'best.txt', 'log.txt': open(name, 'w').write('42')",
    );
    let (browser, client) = (&visit.browser, visit.demo.client());
    let source = || client.get(&format!("{FUNCTIONS}/game/source")).json();
    write(browser, "print('edited')");
    let started = client.post_json(&format!("{FUNCTIONS}/game/runs"), &json!({}));
    assert_eq!(started.status, 201, "{}", started.text());
    visit
        .demo
        .wait("the files to be stored", || source()["files"]["best.txt"] == "42");

    browser.click("#send");
    visit.demo.wait("the edit to be saved", || {
        source()["files"]["handler.py"] == "print('edited')"
    });
    assert_eq!(source()["files"]["best.txt"], "42");
    browser.wait_for_text("#data-files", "log.txt");
}

fn editing_a_data_file_keeps_line_endings_and_detects_conflicts(visit: &Visit) {
    edit(visit, "league", "print(1)");
    let (browser, client) = (&visit.browser, visit.demo.client());
    let path = format!("{FUNCTIONS}/league/files/scores.csv");
    let add_row = || {
        browser.click("#data-files button");
        browser.wait("the text", "!!document.querySelector('#data-file textarea')");
        let script = r"const field = document.querySelector('#data-file textarea');
            field.value += 'Ben,2\n';
            field.dispatchEvent(new Event('input'));";
        browser.run(script, Vec::new());
    };
    drop_file(browser, "scores.csv", r"'Ada,1\r\n'");
    browser.wait_for_text("#data-files", "scores.csv");
    add_row();
    browser.click("#data-file .primary");
    browser.wait("the dialog to close", "!document.querySelector('#data-file')");
    assert_eq!(client.get(&path).text(), "Ada,1\r\nBen,2\r\n");

    add_row();
    assert_eq!(client.send("PUT", &path, "newer".to_owned()).status, 200);
    browser.click("#data-file .primary");
    browser.wait_for_text("#data-file .problem", "has changed since you opened it");
    assert_eq!(client.get(&path).text(), "newer");
}

/// Looks at the first file in the open list of earlier files, which must contain `text`.
pub(crate) fn view_earlier_file(browser: &Browser, text: &str) {
    browser.click("#earlier-files summary");
    browser.wait_for_text("#earlier-files pre", text);
}

/// Restores the newest set in the open list of earlier files.
pub(crate) fn restore_earlier_files(browser: &Browser) {
    browser.click("#earlier-files .restore");
    browser.wait("the dialog to close", "!document.querySelector('#earlier-files')");
}

fn notice_outlives_the_console_and_leads_to_the_earlier_files(visit: &Visit) {
    edit(visit, "diary", "print(1)");
    let (browser, client) = (&visit.browser, visit.demo.client());
    let path = format!("{FUNCTIONS}/diary/files/diary.csv");
    let restart = || {
        start(browser, "print('restarted')");
        wait_for_output(browser, "restarted");
        wait_for_exit(browser, "Done");
    };
    start(
        browser,
        "open('diary.csv', 'w').write('<b>run</b>')\ninput('More?')",
    );
    wait_for_output(browser, "More?");
    assert_eq!(client.send("PUT", &path, "upload".to_owned()).status, 200);
    restart();
    browser.wait_for_text("#files-notice:not([hidden])", "Show earlier files");
    browser.reload();
    browser.click("#show-earlier-files");
    view_earlier_file(browser, "<b>run</b>");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    restore_earlier_files(browser);
    assert_eq!(client.get(&path).text(), "<b>run</b>");
    browser.click("#open-earlier-files");
    restore_earlier_files(browser);
    assert_eq!(client.get(&path).text(), "upload");

    // A file that is too large leaves no earlier files, but its notice stays too.
    start(
        browser,
        "open('huge', 'wb').write(bytes(9 << 20))\ninput('More?')",
    );
    wait_for_output(browser, "More?");
    restart();
    browser.reload();
    browser.wait_for_text("#files-notice", "From an earlier run");
    browser.click("#files-notice .quiet");
    browser.wait(
        "the notice to go",
        "document.querySelector('#files-notice').hidden",
    );

    let image = json!({"service": "diary", "image": "bramble/env"});
    change(&client, "PUT", "/system/functions", &image);
    for (page, button) in [("", "#show-earlier-files"), ("/code", "#open-earlier-files")] {
        visit.open(&format!("/ui/functions/openfaas-fn/diary{page}"));
        browser.click(button);
        browser.wait_for_text("#earlier-files li", "image");
        browser.wait_for_text("#earlier-files li", "diary.csv");
    }
    browser.click("#earlier-files .restore");
    browser.click("#replace-image");
    browser.wait_for_text("#data-files", "diary.csv");
    assert_eq!(client.get(&path).text(), "upload");
}

mod long {
    use super::*;

    #[test]
    fn data_files_can_be_managed_in_the_editor() {
        let visit = Visit::signed_in();
        adding_and_deleting_data_files_preserves_unsaved_code(&visit);
        saving_code_keeps_files_that_a_console_run_wrote_meanwhile(&visit);
        editing_a_data_file_keeps_line_endings_and_detects_conflicts(&visit);
        notice_outlives_the_console_and_leads_to_the_earlier_files(&visit);
    }
}
