//! Starts that hang, and starts that are merely slow.

use super::{START, call_in_turn, deploy, play};
use crate::script::{Act, Condition, Function, PI_3, Script};

#[test]
fn new_functions_leave_a_pi_whose_starts_hang_and_return_after_its_repair() {
    let mut script = Script::new(&[PI_3; 2]);
    let set = |condition| Act::Engine { pi: 1, condition };
    script.at(START, set(Condition::Stuck));
    let image = |reserved| Function {
        reserved,
        ..Function::image(64)
    };
    let functions = [0, 1, 0, 1, 0, 1].map(|reserved| script.deploy(START + 1000, image(reserved)));
    call_in_turn(&mut script, &functions, START + 40_000, 100, 10);
    script.at(START + 150_000, set(Condition::Healthy));
    script.at(
        START + 160_000,
        Act::Engine {
            pi: 0,
            condition: Condition::Dead,
        },
    );
    let later = script.deploy(START + 161_000, image(0));
    call_in_turn(&mut script, &[later], START + 162_000, 0, 10);
    script.at(
        START + 200_000,
        Act::Engine {
            pi: 0,
            condition: Condition::Healthy,
        },
    );
    assert_eq!(play(script)("outer call"), 7);
}

#[test]
fn long_pull_bad_card_and_bad_image_do_not_condemn_an_engine() {
    let image = Function::image(64);
    for (condition, slow) in [
        (
            Condition::Healthy,
            Function {
                pull_ms: 90_000,
                ..image.clone()
            },
        ),
        (Condition::Crawling, image.clone()),
        (
            Condition::Healthy,
            Function {
                hangs: true,
                ..image.clone()
            },
        ),
    ] {
        let mut script = Script::new(&[PI_3]);
        script.at(0, Act::Engine { pi: 0, condition });
        deploy(&mut script, 5, &slow);
        let other = script.deploy(200, image.clone());
        call_in_turn(&mut script, &[other], 4 * START, 0, 10);
        assert_eq!(play(script)("outer call"), 1);
    }
}
