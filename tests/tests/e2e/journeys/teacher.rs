//! A teacher teaches two classes for two weeks, with a power cut between the weeks. Each class has a pupil named Zoë.
//! The pupils write code, solve three tasks, add a package, start a job and play a game.

use serde_json::json;
use tests::{
    browser::Screen,
    classroom::{choose_pictures, enter_pictures},
};

use super::{
    class::{Classroom, PROGRAMS, enter_name, is_visible, row},
    game,
    homelab::cut_the_power,
    network::assert_access,
    second_week,
    target::{Target, python},
};
use crate::{
    engines::packages::{wheel, wheel_file_name},
    portal::{
        beginner::paste,
        code::write,
        console::{greet, start, wait_for_output},
        home::{check, hand_out_first_tasks, open_from_home, open_new_program, solve_first_tasks},
        visit::invoke,
    },
};

/// HTTP errors that the pupils' deliberate mistakes cause.
const EXPECTED_ERRORS: [&str; 5] = [
    "401 (Unauthorized)",
    "403 (Forbidden)",
    "404 (Not Found)",
    "409 (Conflict)",
    "500 (Internal Server Error)",
];

/// A solution to the course's first task.
pub(super) const ANSWER: &str = "print('Welcome!')\nname = input('Who are you? ')\nprint(f'Hello, {name}!')";

/// Zoë B.'s unfinished code when the class closes.
pub(super) const DRAFT: &str = "print('almost there')";

/// A job whose workers import an installed package. The installed wheel named `pathlib` must not shadow the standard
/// library's module.
const JOB: &str = "
import bramble, dice, pathlib

def label(number):
    return len(dice.NAME) * number

print(pathlib.Path('/total').name, sum(bramble.map(label, range(10))))
";

/// The classes' join codes.
pub(super) struct Codes {
    pub(super) class_7b: String,
    pub(super) class_8a: String,
}

pub(super) fn journey(target: &mut Target) -> Classroom {
    let room = Classroom::enter(target);
    target.open(&room.teacher, "/ui/lessons");
    let class_7b = room.create("Class 7b");
    room.screenshot(&room.teacher, "teacher-creates-class");
    write_first_programs(target, &room, &class_7b);
    use_libraries(target);
    assert_access(target, "zoe", &[(None, "blocked"), (Some("none"), "blocked")]);
    solve_tasks(target, &room, &class_7b);
    let class_8a = teach_8a(target, &room, &class_7b);
    room.leave(&EXPECTED_ERRORS);

    cut_the_power(target);
    let codes = Codes { class_7b, class_8a };
    second_week::teach_8a(&room, &codes);
    second_week::teach_7b(target, &room, &codes.class_7b);
    room.leave(&EXPECTED_ERRORS);
    game::high_score_survives(target, &room, &codes.class_7b);
    room
}

fn use_libraries(target: &Target) {
    target.send("PUT", "/api/v1/packages/index", &json!({"urls": []}));
    for package in ["dice", "pathlib"] {
        let path = format!("/api/v1/packages/wheels/{}", wheel_file_name(package));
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

fn write_first_programs(target: &Target, room: &Classroom, code: &str) {
    let Classroom { teacher, pupil, .. } = room;
    pupil.screen(Screen::phone(false));
    room.scan(pupil, code, "Zoë");
    choose_pictures(pupil);
    open_new_program(pupil);
    assert_eq!(pupil.text("header .user"), "Zoë");
    greet(pupil);
    room.screenshot(pupil, "pupil-first-program");
    room.wait_for_result("zoe", PROGRAMS, "Ran without errors");

    // The second pupil types the join code by hand, and has the same name as the first pupil.
    pupil.screen(Screen::projector(true));
    target.open(pupil, "/join");
    pupil.fill("input[name=code]", "wrong words\u{e007}");
    pupil.wait_for_text("#problem", "two words");
    pupil.fill("input[name=code]", &code.to_uppercase().replace('-', " "));
    pupil.click("#join [name=send]");
    pupil.wait_for_text("h1", "Class 7b");
    enter_name(pupil, "zoë");
    pupil.click("#no");
    enter_name(pupil, "Zoë B.");
    choose_pictures(pupil);
    open_new_program(pupil);
    greet(pupil);
    assert!(pupil.address().ends_with("/ui/functions/zoe-b/hello/code"));

    // An error is shown to the pupil and the teacher, and to no other caller.
    write(pupil, "def handle(event, context):\nreturn nmae");
    invoke(pupil);
    pupil.wait_for_text("#answer", "nmae");
    room.wait_for_result("zoe-b", PROGRAMS, "line 2");
    let response = target.visitor().get("/function/hello.zoe-b");
    assert!(
        response.status == 500 && !response.text().contains("nmae"),
        "{response:?}"
    );

    // A pupil can call a classmate's function, but cannot read its code.
    target.expect("hello.zoe", "world", "Hello, world!");
    target.open(pupil, "/ui/functions/zoe/hello/code");
    pupil.wait_for_text("main", "private");
    room.screenshot(pupil, "pupil-opens-classmates-code");
    assert_eq!(is_visible(pupil, ".cm-line span"), false);
    assert_eq!(is_visible(pupil, "nav.main"), false);

    pupil.screen(Screen::phone(true));
    room.scan(pupil, code, "李");
    choose_pictures(pupil);
    pupil.wait_for_text("h1", "李");
    room.wait_for_result("pupil", PROGRAMS, "No programs yet");

    // The teacher can hand out a program to the whole class, or pause the whole class, with one click.
    target.deploy(&python(
        "dice",
        "openfaas-fn",
        "import random\nprint(random.randint(1, 6))",
    ));
    teacher.click("[data-task=dice] .give");
    teacher.wait_for_text("[data-task=dice] .outcome", "3");
    pupil.wait_for_text("#my-programs", "dice");
    room.wait_for_result("pupil", PROGRAMS, "dice");
    target.remove("dice", "openfaas-fn");
    for (label, is_paused) in [("Resume", true), ("Pause all", false)] {
        teacher.click("#pause");
        teacher.wait_for_text("#pause", label);
        pupil.wait(
            label,
            &format!("document.querySelector('#content').inert === {is_paused}"),
        );
        assert_eq!(is_visible(pupil, "#paused"), is_paused);
    }
}

fn solve_tasks(target: &Target, room: &Classroom, code: &str) {
    let Classroom { teacher, pupil, .. } = room;
    hand_out_first_tasks(teacher);
    pupil.wait_for_text("#my-tasks", "Blink an LED");
    room.screenshot(teacher, "teacher-hands-out-tasks");
    room.screenshot(pupil, "pupil-is-offered-tasks");

    let continue_as = |name: &str| {
        room.scan(pupil, code, name);
        pupil.click("#yes");
        enter_pictures(pupil);
    };
    pupil.screen(Screen::TABLET);
    solve_first_tasks(pupil, "zoe", || continue_as("Zoë"));
    room.screenshot(pupil, "pupil-finishes-tasks");
    room.wait_for_result("zoe", "blink", "3 of 3 checks");

    pupil.screen(Screen::projector(false));
    continue_as("Zoë B.");
    open_from_home(pupil, "greeting");
    pupil.wait_for_text("#instructions", "greets you");
    paste(pupil, "print('Welcome!')\nprint('Hello, name!')");
    check(pupil, "1 of 3 checks");
    room.screenshot(pupil, "pupil-sees-what-differs");
    start(pupil, "print('Welcome!')\nprint(nmae)");
    wait_for_output(pupil, "Welcome!");
    room.wait_for_result("zoe-b", "greeting", "Error in line 2");
    teacher.value("scrollTo(0, 0)");
    room.screenshot(teacher, "teacher-sees-progress");

    teacher.click(&format!("{} .selected a", row("zoe-b")));
    teacher.wait_for_text("#owner", "Zoë B.");
    teacher.wait_for_text(".cm-line.wrong", "nmae");
    room.screenshot(teacher, "teacher-helps-pupil");

    // Because the homelab owner has deployed an app, the portal now requires a session key in addition to the cookie.
    target.open(teacher, "/ui/show");
    let pis = target.nodes().len();
    teacher.wait(
        "every Pi",
        &format!("document.querySelectorAll('.pi.on').length === {pis}"),
    );
    teacher.wait_for_text("body", code);
    let projected = teacher.text("body").to_lowercase();
    for word in ["failing", "error", "nmae", "checks"] {
        assert!(!projected.contains(word), "{projected}");
    }
    room.screenshot(teacher, "projector-7b");

    room.select("Class 7b");
    paste(pupil, DRAFT);
    pupil.wait_for_text("#state", "Draft saved");
    room.close_class("Class 7b");
    room.screenshot(pupil, "pupil-class-closed");
}

/// Creates and teaches Class 8a, and returns its join code.
fn teach_8a(target: &Target, room: &Classroom, code_of_7b: &str) -> String {
    let Classroom { teacher, pupil, .. } = room;
    teacher.click("#new-class");
    let code = room.create("Class 8a");
    room.scan(pupil, &code, "Zoë");
    choose_pictures(pupil);
    open_new_program(pupil);
    start(pupil, "print('from 8a')");
    room.wait_for_result("zoe-2", PROGRAMS, "Ran without errors");

    target.open(teacher, "/ui/show");
    teacher.wait_for_text("#class-title", "Class 8a");
    teacher.wait_for_text("body", &code);
    let projected = teacher.text("body");
    assert!(
        !projected.contains(code_of_7b) && !projected.contains("Zoë B."),
        "{projected}"
    );
    room.screenshot(teacher, "projector-8a");
    room.select("Class 8a");
    room.close_class("Class 8a");
    code
}
