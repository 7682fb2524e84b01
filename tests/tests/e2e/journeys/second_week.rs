//! The second week of the teacher's journey: both classes reopen after a power cut, with everyone's work in place.

use tests::{
    browser::Screen,
    classroom::{choose_pictures, enter_pictures},
};

use super::{
    class::{Classroom, PROGRAMS, confirm, row},
    target::Target,
    teacher::{ANSWER, Codes, DRAFT},
};
use crate::portal::{
    beginner::paste,
    code::wait_for_code,
    console::{reply_to_prompt, start, wait_for_exit},
    home::{check, open_from_home, toggle_acceptance, wait_for_editor},
};

/// Teaches a short lesson to Class 8a. That class's Zoë uses the same device as before, so the teacher does not need to
/// approve her.
pub(super) fn teach_8a(room: &Classroom, codes: &Codes) {
    room.select("Class 8a");
    room.teacher.click("#reopen");
    room.teacher.wait_for_text("#code", &codes.class_8a);
    room.scan(&room.pupil, &codes.class_8a, "Zoë");
    room.pupil.click("#yes");
    enter_pictures(&room.pupil);
    open_from_home(&room.pupil, "hello");
    wait_for_code(&room.pupil, "from 8a");
    room.pupil.wait_for_text("#class", "Class 8a");
    room.screenshot(&room.pupil, "pupil-returns-to-8a");
    room.close_class("Class 8a");
}

pub(super) fn teach_7b(target: &Target, room: &Classroom, code: &str) {
    let Classroom { teacher, pupil, .. } = room;
    room.select("Class 7b");
    room.wait_for_result("zoe", "greeting", "3 of 3 checks");
    room.wait_for_result("zoe-b", "greeting", "1 of 3 checks");
    room.wait_for_result("zoe-b", "greeting", "line 2");
    room.screenshot(teacher, "teacher-closed-class-after-power-cut");
    teacher.click("#reopen");
    teacher.wait_for_text("#code", code);

    // Zoë B. takes another tablet, and spells her name differently.
    let tablet = target.browser();
    tablet.screen(Screen::TABLET);
    room.scan(&tablet, code, "Zoe B");
    tablet.wait_for_text("#yes", "Zoë B.");
    room.screenshot(&tablet, "pupil-similar-name");
    tablet.click("#yes");
    teacher.wait_for_text("#request-list", "Zoë B.");
    room.screenshot(&tablet, "pupil-waits-for-approval");
    room.screenshot(teacher, "teacher-approves");
    teacher.click("#approve-all");
    enter_pictures(&tablet);
    tablet.wait_for_text("#my-tasks .next", "1 of 3 checks");
    open_from_home(&tablet, "greeting");
    wait_for_code(&tablet, DRAFT);
    tablet.wait_for_text("#instructions", "greets you");
    room.screenshot(&tablet, "pupil-finds-draft");
    // Run the program before checking it. An emulated Pi's only core is still busy starting the reopened class's
    // sandboxes, so an immediate check could time out.
    start(&tablet, ANSWER);
    reply_to_prompt(&tablet, "Who are you? ", "Zoë");
    wait_for_exit(&tablet, "Done");
    check(&tablet, "3 of 3 checks");
    room.wait_for_result("zoe-b", "greeting", "3 of 3 checks");
    drop(tablet);

    // A pupil joins late as "Li" and receives the tasks. This turns out to be the pupil who joined as "李" last week.
    room.scan(pupil, code, "Li");
    teacher.wait_for_text("#request-list", "New name");
    teacher.click("#approve-all");
    choose_pictures(pupil);
    room.wait_for_result("li", "greeting", "Not run yet");
    open_from_home(pupil, "greeting");
    pupil.wait_for_text("#instructions", "greets you");
    paste(pupil, "print('Welcome!')");
    check(pupil, "1 of 3 checks");
    room.wait_for_result("li", "greeting", "1 of 3 checks");
    room.screenshot(pupil, "pupil-arrives-late");
    accept_by_hand(room);
    teacher.click(&format!("{} th button", row("li")));
    teacher.click("#pupil-merge summary");
    teacher.choose("#pupil-merge select", "李");
    room.screenshot(teacher, "teacher-merges");
    confirm(teacher, "#merge");
    teacher.wait(
        "three pupils",
        "document.querySelectorAll('#grid-rows > tr').length === 3",
    );
    target.expect("dice.li", "", "");
    room.wait_for_result("li", "greeting", "Accepted · 1 of 3 checks");

    teacher.click("#report");
    teacher.wait_for_text("#work", "print('Welcome!')");
    assert!(!teacher.text("#work").contains("from 8a"));
    room.screenshot(teacher, "teacher-prints-work");

    room.scan(pupil, code, "zoë b.");
    pupil.click("#yes");
    enter_pictures(pupil);
    pupil.wait_for_text("#tasks-done", "1 of 3 done");
}

/// The teacher accepts Li's answer although two checks fail, and Li reads the comment beside the task.
fn accept_by_hand(room: &Classroom) {
    let Classroom { teacher, pupil, .. } = room;
    toggle_acceptance(teacher, "li", "A good start for your first day.");
    room.wait_for_result("li", "greeting", "Accepted");
    teacher.wait_for_text("#passed", "3 of 4 done");
    room.screenshot(teacher, "teacher-accepts-answer");
    pupil.wait_for_text("#acceptance", "has accepted");
    pupil.wait_for_text("#teacher-comment", "A good start");
    room.screenshot(pupil, "pupil-reads-comment");
}

/// Deletes Class 7b, and checks that the Zoë in Class 8a is unaffected.
pub(super) fn end_the_term(target: &Target, room: &Classroom) {
    let Classroom { teacher, pupil, .. } = room;
    target.open(pupil, "/ui/functions/zoe-b/hello/code");
    wait_for_editor(pupil);
    room.select("Class 7b");
    teacher.click("#ending summary");
    room.screenshot(teacher, "teacher-deletes-class");
    confirm(teacher, "#remove");
    teacher.wait_for_text("#title", "Class 8a");
    room.wait_for_result("zoe-2", PROGRAMS, "hello");
    pupil.wait("the way back to a class", "location.pathname === '/ui/join'");
    // Allow 404 errors, because the page may poll for results while the class is being deleted.
    teacher.assert_no_errors("deleting the class", &["404 (Not Found)"]);
    for path in ["activity", "functions", "namespaces", "users"] {
        let response = target.get(&format!("/api/v1/{path}")).to_string();
        assert!(
            !response.contains("zoe-b") && !response.contains("Zoë B."),
            "{path}: {response}"
        );
    }
}
