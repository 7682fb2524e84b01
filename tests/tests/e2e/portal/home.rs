//! A pupil's steps on the home page and in the editor. The teacher's journey also takes them.

use serde_json::{Value, json};
use tests::browser::Browser;

use super::{
    beginner::paste,
    console::{greet, wait_for_exit},
    visit::invoke,
};

/// The name, title and model answer of the course's first three tasks.
const TASKS: [(&str, &str, &str); 3] = [
    (
        "greeting",
        "Say hello",
        include_str!("../../../../web/course/en/01-greeting/teacher/answer.py"),
    ),
    (
        "web-hello",
        "Your first web function",
        include_str!("../../../../web/course/en/02-web-hello/teacher/answer.py"),
    ),
    (
        "blink",
        "Blink an LED",
        include_str!("../../../../web/course/en/03-blink/teacher/answer.py"),
    ),
];

/// A script that records each page's path, and any line with an operator's term, however briefly it appears.
const RECORDER: &str = r"if (window === top) {
    sessionStorage.paths = `${sessionStorage.paths ?? ''} ${location.pathname}`;
    addEventListener('DOMContentLoaded', () => {
        const look = () => {
            const labels = [...document.querySelectorAll('[title], [aria-label], [placeholder]')]
                .filter((it) => it.checkVisibility()).flatMap((it) => [it.title, it.ariaLabel, it.placeholder]);
            const text = [document.title, document.body.innerText, ...labels].join('\n');
            sessionStorage.jargon ||= /^.*(replica|namespace|quota|deploy).*/im.exec(text)?.[0] ?? '';
        };
        new MutationObserver(look).observe(document, { subtree: true, childList: true, attributes: true, characterData: true });
        look();
    });
}";

/// Hands out the course's first three tasks from the *Classes* page.
pub(crate) fn hand_out_first_tasks(teacher: &Browser) {
    for (name, ..) in TASKS {
        let button = format!("[data-task={name}] .give");
        teacher.click(&button);
        teacher.wait_for_text(&button, "again");
    }
}

/// Accepts a pupil's answer to the task that is selected in the grid of results, or takes the acceptance back.
pub(crate) fn toggle_acceptance(teacher: &Browser, namespace: &str, comment: &str) {
    teacher.click(&format!("#grid [data-namespace={namespace}] .selected .review"));
    teacher.wait("the review", "document.querySelector('#review').open");
    teacher.click("#review-accepted");
    teacher.fill("#review-comment", comment);
    teacher.click("#review-save");
    teacher.wait("the saved review", "!document.querySelector('#review').open");
}

pub(crate) fn wait_for_editor(device: &Browser) {
    device.wait("the editor", "!!document.querySelector('.cm-line span')");
}

/// Opens the editor for a new program from the home page.
pub(crate) fn open_new_program(device: &Browser) {
    device.click("#new-program");
    wait_for_editor(device);
}

/// Opens a task or a program from the home page.
pub(crate) fn open_from_home(device: &Browser, name: &str) {
    device.click(&format!("#home [data-name={name}] a"));
    wait_for_editor(device);
}

/// Presses *Check*, and asserts that the checks end with this score.
pub(crate) fn check(device: &Browser, score: &str) {
    device.click("#check");
    device.wait("the checks' end", "!document.querySelector('#check[aria-busy]')");
    let results = device.value("document.querySelector('#checks').textContent");
    assert!(results.to_string().contains(score), "expected {score}: {results}");
}

/// Calls `join`, and solves the first three tasks. Asserts that the pupil needs only the home page and the editor, and
/// sees none of an operator's terms.
pub(crate) fn solve_first_tasks(device: &Browser, namespace: &str, join: impl FnOnce()) {
    let recorder = device.cdp(
        "Page.addScriptToEvaluateOnNewDocument",
        json!({"source": RECORDER}),
    );
    join();
    device.wait_for_text("#tasks-done", "0 of 3 done");
    let titles = device.value("[...document.querySelectorAll('#my-tasks a')].map((it) => it.textContent)");
    assert_eq!(titles, json!(TASKS.map(|(_, title, _)| title)));

    let mut paths = vec!["/ui/join".to_owned(), "/ui/".to_owned()];
    for (name, title, answer) in TASKS {
        device.click("#my-tasks .next a");
        device.wait_for_text("#title", title);
        paste(device, answer);
        match name {
            "greeting" => greet(device),
            _ => invoke(device),
        }
        wait_for_exit(device, "Done");
        let pi = device.text("#answer .node");
        check(device, "3 of 3 checks");
        device.click("#back");
        device.wait_for_text(&format!("#my-tasks [data-name={name}]"), "Done");
        device.wait_for_text(&format!("#pi-{pi}.mine"), title);
        paths.extend([
            format!("/ui/functions/{namespace}/{name}/code"),
            "/ui/".to_owned(),
        ]);
    }
    device.wait_for_text("#tasks-done", "3 of 3 done");
    assert_eq!(
        device.value("sessionStorage.paths.trim().split(' ')"),
        Value::from(paths)
    );
    assert_eq!(device.value("sessionStorage.jargon"), "");
    device.cdp("Page.removeScriptToEvaluateOnNewDocument", recorder);
}
