//! Updates on a Pi that four slow images fill.

use super::{START, call_in_turn, keep_calling, play};
use crate::script::{Act, Function, Ms, PI_3, Script};

const END: Ms = 150_000;

/// Updates the first function four times, while `clients` keep it busy and all four are called every second.
fn update_four_times(used_mib: u32, clients: u64) {
    let image = Function {
        used_mib,
        boot_ms: 8000,
        ..Function::image(180)
    };
    let mut script = Script::new(&[PI_3]);
    let functions = super::deploy(&mut script, 4, &image);
    call_in_turn(&mut script, &functions.repeat(130), START, 250, 10);
    keep_calling(&mut script, functions[0], clients, 700, END);
    for update in 1..=4 {
        script.at(START + update * 25_000, Act::Deploy(functions[0]));
    }
    let count = play(script);
    let starts = count("container") + count("container for a call");
    assert_eq!(starts, 4 + 4, "an update restarts other replicas");
}

#[test]
fn small_versions_run_together() {
    update_four_times(40, 0);
}

#[test]
fn large_version_replaces_its_predecessor_between_two_calls() {
    update_four_times(170, 0);
}

#[test]
fn large_version_replaces_a_predecessor_that_is_never_idle() {
    update_four_times(170, 2);
}
