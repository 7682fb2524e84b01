//! A teacher runs a lesson for three pupils who share one browser. They write code, add a package, start a job and
//! play a game.

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use super::{
    game,
    network::assert_access,
    target::{Target, python},
};
use crate::{
    engines::packages::{file, wheel},
    portal::{code::write, console::greet, visit::invoke},
};

/// The responses to the pupils' mistakes.
const MISTAKES: [&str; 4] = [
    "401 (Unauthorized)",
    "404 (Not Found)",
    "409 (Conflict)",
    "500 (Internal Server Error)",
];

/// A job whose workers use a package. The wheel `pathlib` must not hide Python's own module.
const JOB: &str = "
import bramble, dice, pathlib

def label(number):
    return len(dice.NAME) * number

print(pathlib.Path('/total').name, sum(bramble.map(label, range(10))))
";

/// The browsers of a lesson that is still open.
pub(super) struct Class {
    teacher: Browser,
    pub(super) pupil: Browser,
    url: String,
}

impl Class {
    /// Ends the lesson, which signs the pupil out.
    pub(super) fn end(self) {
        let Self { teacher, pupil, url } = &self;
        pupil.open(&format!("{url}/ui/functions/zoe-b/hello/code"));
        teacher.open(&format!("{url}/ui/lessons"));
        teacher.click("#lesson summary");
        press_twice(teacher, "#remove");
        teacher.wait("the end", "!document.querySelector('#newcomer').hidden");
        pupil.wait(
            "the way back to a lesson",
            "!!document.querySelector('a[href=\"/ui/join\"]')",
        );
        teacher.assert_no_errors("ending the lesson", &[]);
    }
}

/// Types the name on the page for pupils, and presses *Join*.
pub(super) fn join(pupil: &Browser, name: &str) {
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

pub(super) fn journey(target: &mut Target) -> Class {
    let class = Class {
        teacher: target.browser(),
        pupil: target.browser(),
        url: target.url(),
    };
    let code = start_lesson(target, &class.teacher);
    write_code(target, &class, &code);
    use_libraries(target);
    assert_access(target, "zoe", &[(None, "blocked"), (Some("none"), "blocked")]);

    // The homelab owner's app has made the portal require its session key.
    let teacher = &class.teacher;
    target.open(teacher, "/ui/show");
    let pis = format!(
        "document.querySelectorAll('.pi.on').length === {}",
        target.nodes().len()
    );
    teacher.wait("every Pi on the projector", &pis);
    teacher.wait_for_text("body", &code);
    teacher.assert_no_errors("the teacher", &[]);
    class.pupil.assert_no_errors("the pupils", &MISTAKES);
    // Open pages would slow down the next journey.
    for browser in [teacher, &class.pupil] {
        browser.open("about:blank");
    }
    game::high_score_survives(target, &code);
    class
}

fn use_libraries(target: &Target) {
    target.send("PUT", "/api/v1/packages/index", &json!({"urls": []}));
    for package in ["dice", "pathlib"] {
        let path = format!("/api/v1/packages/wheels/{}", file(package));
        let uploaded = target.admin().send("PUT", &path, wheel(package, ""));
        assert!(uploaded.status.is_success(), "{}", uploaded.text());
    }
    let mut job = python("job", "zoe", JOB);
    job["source"]["files"]["requirements.txt"] = json!("dice\npathlib\n");
    target.deploy(&job);
    target.expect("job.zoe", "", "total 180");

    let mut kit = python(
        "kit",
        "zoe-b",
        include_str!("../../../../agent/tests/engines/kit_handler.py"),
    );
    kit["envVars"]["GPIOZERO_PIN_FACTORY"] = json!("mock");
    target.deploy(&kit);
    target.expect("kit.zoe-b", "", "the kit works");
    target.remove("kit", "zoe-b");
    target.deploy(&python(
        "drawing",
        "zoe",
        "import turtle\nturtle.forward(int(input()))",
    ));
    target.expect("drawing.zoe", "70", r#"points="0,0 70,0""#);
}

/// Returns the lesson's code.
fn start_lesson(target: &Target, teacher: &Browser) -> String {
    teacher.screen(Screen::projector(false));
    target.sign_in(teacher, "admin", &target.password);
    target.open(teacher, "/ui/lessons");
    teacher.wait("the page", "!document.querySelector('#newcomer').hidden");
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
    code
}

fn write_code(target: &Target, class: &Class, code: &str) {
    let Class { teacher, pupil, url } = class;
    // The first one scans the picture, the others type; two have the same name.
    let scanned = format!("{url}/join?code={code}");
    pupil.screen(Screen::phone(false));
    pupil.open(&scanned);
    join(pupil, "Zoë");
    pupil.wait("the editor", "!!document.querySelector('.cm-line span')");
    assert_eq!(pupil.text("header .user"), "Zoë");
    greet(pupil);
    shows(teacher, "Zoë", "ready");

    pupil.screen(Screen::projector(true));
    target.open(pupil, "/join");
    pupil.fill("input[name=code]", "wrong words");
    join(pupil, "zoë");
    pupil.wait(
        "the refusal",
        "document.querySelector('#problem').textContent.includes('two words')",
    );
    pupil.fill("input[name=code]", &code.to_uppercase().replace('-', " "));
    join(pupil, "zoë");
    pupil.click("#no");
    join(pupil, "Zoë B.");
    pupil.wait("the editor", "!!document.querySelector('.cm-line span')");
    greet(pupil);
    let own = pupil.address();
    assert!(own.ends_with("/ui/functions/zoe-b/hello/code"), "{own}");

    // An error is shown to both.
    write(pupil, "def handle(event, context):\nreturn nmae");
    run(pupil, "nmae");
    shows(teacher, "Zoë B.", "handler.py, line 2");

    // Others' functions can be read and run, and nothing is offered that would be refused.
    target.open(pupil, "/ui/functions/zoe/hello/code");
    pupil.fill("#body", "world");
    run(pupil, "Hello, world!");
    assert!(pupil.text("#state").contains("not change it"));
    target.open(pupil, "/ui/functions/zoe/hello");
    pupil.wait(
        "the function",
        "document.querySelector('#status').textContent === 'ready'",
    );
    assert_eq!(is_seen(pupil, "#scale"), false);
    assert_eq!(is_seen(pupil, "nav.main a[href='/ui/lessons']"), false);
    pupil.open(&own);
    pupil.wait(
        "their own code",
        "document.querySelector('.cm-content')?.textContent.includes('nmae')",
    );

    pupil.screen(Screen::phone(true));
    pupil.open(&scanned);
    join(pupil, "李");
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
        assert_eq!(is_seen(pupil, "#paused"), is_paused);
    }

    // A returning pupil finds their work.
    pupil.open(&scanned);
    join(pupil, "zoë b.");
    pupil.click("#yes");
    pupil.wait(
        "a function of theirs",
        "location.pathname.startsWith('/ui/functions/zoe-b/')",
    );
}
