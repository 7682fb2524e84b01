//! Functions that use more memory than they request.

use super::{START, call_in_turn, deploy, keep_calling, pis_with_room, play};
use crate::script::{Act, Function, PI_3, PI_4, PI_ZERO, Script};

fn greedy(reserved: u32) -> Function {
    Function {
        used_mib: 80,
        reserved,
        ..Function::python()
    }
}

#[test]
fn scaling_out_does_not_overfill_a_small_pi() {
    for reserved in [0, 1] {
        let mut script = Script::new(&[PI_4, PI_ZERO]);
        let function = script.deploy(100, greedy(reserved));
        keep_calling(&mut script, function, 40, 300, START + 40_000);
        let count = play(script);
        assert_eq!(count("kill"), 0, "a call is killed instead of waiting");
        assert!(count("write") < 60, "placement oscillates");
    }
}

#[test]
fn greedy_functions_take_turns_in_the_cache() {
    let mut script = Script::new(&[PI_ZERO]);
    let functions = deploy(&mut script, 8, &greedy(0));
    call_in_turn(&mut script, &functions, START, 1500, 10);
    call_in_turn(&mut script, &functions.repeat(2), 3 * START, 0, 2000);
    assert_eq!(play(script)("kill"), 0, "a call is killed instead of waiting");
}

#[test]
fn measurements_block_neither_a_first_replica_nor_the_minimum() {
    let mut script = pis_with_room(&[150]);
    let functions = [script.deploy(100, greedy(3)), script.deploy(100, greedy(0))];
    call_in_turn(&mut script, &functions[..1], START, 0, 10);
    script.at(2 * START, Act::Deploy(functions[0]));
    call_in_turn(&mut script, &functions.repeat(2), 3 * START, 5000, 10);
    assert_eq!(play(script)("outer call"), 5);
}

#[test]
fn pi_sheds_replicas_when_another_program_takes_its_memory() {
    for reserved in [0, 1] {
        let mut script = Script::new(&[PI_4, PI_3]);
        let function = script.deploy(100, greedy(reserved));
        keep_calling(&mut script, function, 40, 300, START + 100_000);
        script.at(START + 20_000, Act::Intruder { pi: 1, mib: 600 });
        let count = play(script);
        assert!(count("kill") > 0);
        assert!(
            count("killed call") * 50 < count("outer call"),
            "the kernel keeps killing"
        );
    }
}

#[test]
fn update_of_more_replicas_than_fit_comes_to_rest() {
    let mut script = Script::new(&[PI_ZERO]);
    let function = script.deploy(
        100,
        Function {
            used_mib: 120,
            ..greedy(1)
        },
    );
    script.at(5000, Act::Scale(function, 4));
    script.at(START, Act::Deploy(function));
    call_in_turn(&mut script, &[function; 10], START + 500, 300, 10);
    assert!(play(script)("write") < 60, "placement oscillates");
}

#[test]
fn function_with_a_high_peak_runs_beside_one_that_is_never_idle() {
    let mut script = pis_with_room(&[100]);
    let (large, steady) = (
        script.deploy(100, greedy(0)),
        script.deploy(100, Function::image(24)),
    );
    call_in_turn(&mut script, &[large], 2000, 0, 10);
    keep_calling(&mut script, steady, 2, 700, START + 60_000);
    call_in_turn(&mut script, &[large], START + 5000, 0, 10);
    assert!(play(script)("outer call") > 2);
}
