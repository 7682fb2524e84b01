//! Part of the teacher's journey. A pupil plays a guessing game, and the high score survives being overwritten, and
//! the loss of the Pi that ran the game.

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    classroom::enter_pictures,
};

use super::{class::Classroom, homelab::wait_for_all_nodes, target::Target};
use crate::portal::{
    code::wait_for_code,
    console::{reply_to_prompt, start, wait_for_exit, wait_for_output},
    data_files::{drop_file, restore_earlier_files, view_earlier_file},
    home::open_from_home,
};

const FUNCTION: &str = "functions/zoe-b/hello";

const GAME: &str = r#"import os, random

if os.path.exists("score.txt"):
    print("High score:", open("score.txt").read())
secret = random.randint(1, 7)
tries = 1
while (guess := int(input(f"Guess {tries}: "))) != secret:
    print(guess, "is too low" if guess < secret else "is too high")
    tries += 1
with open("score.txt", "w") as file:
    file.write(f"{tries} tries")
print(guess, "is right")
"#;

/// Joins the class again on another tablet, and opens the editor.
fn take_tablet(target: &Target, room: &Classroom, code: &str) -> Browser {
    let tablet = target.browser();
    tablet.screen(Screen::TABLET);
    room.scan(&tablet, code, "Zoë B.");
    tablet.click("#yes");
    let requests = format!("/api/v1/lessons/{code}/requests");
    let id = target.wait("the request", || {
        Some(target.get(&requests).get(0)?["id"].clone())
    });
    target.send("POST", &format!("{requests}/approve"), &json!({"ids": [id]}));
    enter_pictures(&tablet);
    open_from_home(&tablet, "hello");
    tablet
}

/// Wins the game by binary search, and returns the number of guesses.
fn win(tablet: &Browser) -> u32 {
    let mut guess = 4;
    for (tries, step) in [(1, 2), (2, 1), (3, 0)] {
        reply_to_prompt(tablet, &format!("Guess {tries}: "), &guess.to_string());
        let verdict = format!("/{guess} is .*(low|high|right)/.exec(document.body.innerText)?.[1]");
        match tablet.wait("the verdict", &verdict).as_str() {
            Some("low") => guess += step,
            Some("high") => guess -= step,
            _ => return tries,
        }
    }
    panic!("three guesses were not enough: {}", tablet.text("#console"));
}

/// The pupil uploads a file over her high score, and the teacher brings it back.
fn recover_overwritten_score(target: &Target, room: &Classroom, tablet: &Browser, score: &str) {
    tablet.wait_for_text("#data-files", "score.txt");
    drop_file(tablet, "score.txt", "'my shopping list'");
    tablet.wait_for_text("#files-notice:not([hidden])", "Show earlier files");
    room.screenshot(tablet, "pupil-overwrites-file");

    let teacher = &room.teacher;
    target.open(teacher, &format!("/ui/{FUNCTION}/code"));
    teacher.click("#open-earlier-files");
    view_earlier_file(teacher, score);
    room.screenshot(teacher, "teacher-restores-file");
    restore_earlier_files(teacher);
    teacher.open("about:blank");

    tablet.click("#data-files button");
    tablet.wait(
        "the high score",
        &format!("document.querySelector('#data-file textarea')?.value === '{score}'"),
    );
}

pub(super) fn high_score_survives(target: &mut Target, room: &Classroom, code: &str) {
    let tablet = take_tablet(target, room, code);
    wait_for_code(&tablet, "nmae");
    start(&tablet, GAME);
    let tries = win(&tablet);
    wait_for_exit(&tablet, "Done");
    let node = tablet.text("#answer .node");
    recover_overwritten_score(target, room, &tablet, &format!("{tries} tries"));
    drop(tablet);

    if target.nodes().iter().filter(|node| node["votes"] == true).count() < 3 {
        println!("omitted: unplugging the game's Pi, which needs three controllers");
        return;
    }
    target.set_power(&node, false);
    target.wait("the game to move", || {
        let function = target.get(&format!("/api/v1/{FUNCTION}"));
        let mut placements = function["placements"].as_array().into_iter().flatten();
        placements.any(|placement| placement["node"] != json!(node) && placement["phase"] == "ready")
    });
    let tablet = take_tablet(target, room, code);
    wait_for_code(&tablet, "High score");
    tablet.click("#send");
    wait_for_output(&tablet, &format!("High score: {tries} tries"));
    assert_ne!(tablet.text("#answer .node"), node);
    tablet.click("#stop");
    wait_for_exit(&tablet, "Stopped");
    target.set_power(&node, true);
    wait_for_all_nodes(target);
}
