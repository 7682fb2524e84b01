//! A lesson with a teacher at the projector and three pupils who share one browser.

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use super::{
    code::write,
    visit::{Visit, invoke},
};

/// Complaints of browsers about answers that belong to this test.
const EXPECTED: [&str; 4] = [
    "401 (Unauthorized)",
    "404 (Not Found)",
    "409 (Conflict)",
    "500 (Internal Server Error)",
];

/// Types the name on the page for pupils, and presses *Join*.
fn join(pupil: &Browser, name: &str) {
    pupil.fill("input[name=name]", name);
    pupil.click("#join button");
}

/// Presses *Run*, and waits for an answer with these words.
fn run(pupil: &Browser, words: &str) {
    invoke(pupil);
    let answer = "document.querySelector('#answer pre')?.textContent";
    pupil.wait(words, &format!("{answer}.includes({})", json!(words)));
}

/// Waits until the teacher's page shows this of the pupil.
fn shows(teacher: &Browser, pupil: &str, words: &str) {
    let cards = "[...document.querySelectorAll('#pupils > li')]";
    let is_it = format!("card.querySelector('h3').textContent === {}", json!(pupil));
    let says = format!("card.textContent.includes({})", json!(words));
    teacher.wait(
        &format!("{pupil}: {words}"),
        &format!("{cards}.some((card) => {is_it} && {says})"),
    );
}

/// Presses a button that asks again.
fn press_twice(browser: &Browser, button: &str) {
    let words = browser.text(button);
    browser.click(button);
    let asks = format!(
        "document.querySelector({}).textContent !== {}",
        json!(button),
        json!(words)
    );
    browser.wait("the question", &asks);
    browser.click(button);
}

fn is_seen(browser: &Browser, selector: &str) -> Value {
    browser.value(&format!(
        "document.querySelector({})?.checkVisibility() ?? false",
        json!(selector)
    ))
}

#[test]
fn pupils_join_and_write_code_while_the_teacher_runs_the_lesson() {
    let visit = Visit::signed_in_with_nodes(4);
    let (teacher, pupil) = (&visit.browser, Browser::start());
    teacher.screen(Screen::projector(false));
    visit.open("/ui/lessons");
    teacher.fill("#new-title", "Class 7b");
    teacher.click("#start button");
    teacher.wait(
        "the code",
        "document.querySelector('#code').textContent.includes('-')",
    );
    let code = teacher.text("#code");
    teacher.wait(
        "the picture",
        "document.querySelector('#picture').complete && document.querySelector('#picture').naturalWidth > 0",
    );
    let fits = teacher.value("document.querySelector('#code').getBoundingClientRect().bottom < innerHeight");
    assert_eq!(fits, true, "the code is seen without scrolling");

    // The first one scans the picture, the others type; two have the same name.
    let scanned = format!("{}/join?code={code}", visit.origin);
    pupil.screen(Screen::phone(false));
    pupil.open(&scanned);
    join(&pupil, "Zoë");
    pupil.wait("the editor", "!!document.querySelector('.cm-line span')");
    assert_eq!(pupil.text("header .user"), "Zoë");
    run(&pupil, "Hello, world!");
    shows(teacher, "Zoë", "ready");

    pupil.screen(Screen::projector(true));
    pupil.open(&format!("{}/join", visit.origin));
    pupil.fill("input[name=code]", "wrong words");
    join(&pupil, "zoë");
    pupil.wait(
        "the refusal",
        "document.querySelector('#problem').textContent.includes('two words')",
    );
    pupil.fill("input[name=code]", &code.to_uppercase().replace('-', " "));
    join(&pupil, "zoë");
    pupil.click("#no");
    join(&pupil, "Zoë B.");
    pupil.wait("the editor", "!!document.querySelector('.cm-line span')");
    run(&pupil, "Hello, world!");
    let own = pupil.address();
    assert!(own.ends_with("/ui/functions/zoe-b/hello/code"), "{own}");

    // An error is shown to both.
    write(&pupil, "def handle(event, context):\nreturn nmae");
    run(&pupil, "nmae");
    shows(teacher, "Zoë B.", "handler.py, line 2");

    // Others' functions can be read and run, and nothing is offered that would be refused.
    pupil.open(&format!("{}/ui/functions/zoe/hello/code", visit.origin));
    run(&pupil, "Hello, world!");
    assert!(pupil.text("#state").contains("not change it"));
    pupil.open(&format!("{}/ui/functions/zoe/hello", visit.origin));
    pupil.wait(
        "the function",
        "document.querySelector('#status').textContent === 'ready'",
    );
    assert_eq!(is_seen(&pupil, "#scale"), false);
    assert_eq!(is_seen(&pupil, "nav.main a[href='/ui/lessons']"), false);
    pupil.open(&own);
    pupil.wait(
        "their own code",
        "document.querySelector('.cm-content')?.textContent.includes('nmae')",
    );

    pupil.screen(Screen::phone(true));
    pupil.open(&scanned);
    join(&pupil, "李");
    pupil.wait("the editor", "!!document.querySelector('.cm-line span')");
    shows(teacher, "李", "No functions yet");

    // One press each for the whole class.
    teacher.choose("#function", "Roll dice (Python)");
    teacher.click("#copy button");
    for name in ["Zoë", "Zoë B.", "李"] {
        shows(teacher, name, "dice");
    }
    for (words, is_paused) in [("Resume", true), ("Pause all", false)] {
        teacher.click("#pause");
        teacher.wait(
            words,
            &format!("document.querySelector('#pause').textContent === '{words}'"),
        );
        pupil.wait(
            words,
            &format!("document.querySelector('#content').inert === {is_paused}"),
        );
        assert_eq!(is_seen(&pupil, "#paused"), is_paused);
    }

    // A returning pupil finds their work.
    pupil.open(&scanned);
    join(&pupil, "zoë b.");
    pupil.click("#yes");
    pupil.wait(
        "a function of theirs",
        "location.pathname.startsWith('/ui/functions/zoe-b/')",
    );

    teacher.click("#lesson summary");
    press_twice(teacher, "#remove");
    teacher.wait("the end", "!document.querySelector('#newcomer').hidden");
    pupil.wait(
        "the way back to a lesson",
        "!!document.querySelector('a[href=\"/ui/join\"]')",
    );
    visit.no_complaints("the teacher", &EXPECTED);
    let complaints = pupil.console().into_iter();
    let complaints: Vec<String> = complaints
        .filter(|line| !EXPECTED.iter().any(|words| line.contains(words)))
        .collect();
    assert!(complaints.is_empty(), "{complaints:#?}");
}
