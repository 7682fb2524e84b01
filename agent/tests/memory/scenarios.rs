//! Fixed histories for situations that are easy to get wrong. The oracle checks them like the random ones.

mod peaks;
mod starts;
mod updates;

use api::functions::source::Runtime;

use crate::{
    script::{Act, Condition, Function, Ms, PI_3, Script, Style, Work},
    world::World,
};

/// The time by which the functions are deployed and the pools are full.
const START: Ms = 15_000;

/// Returns Pis whose apps leave these MiB for functions.
fn pis_with_room(rooms: &[u32]) -> Script {
    let mut script = Script::new(&vec![PI_3; rooms.len()]);
    for (pi, room) in rooms.iter().enumerate() {
        script.at(50, Act::App { pi, mib: PI_3 - room });
    }
    script
}

fn deploy(script: &mut Script, count: usize, function: &Function) -> Vec<usize> {
    (0..count).map(|_| script.deploy(100, function.clone())).collect()
}

fn call_in_turn(script: &mut Script, functions: &[usize], start: Ms, pause: Ms, ms: Ms) {
    for (turn, function) in (0..).zip(functions) {
        script.at(start + turn * pause, Act::Call(Work::new(*function, ms)));
    }
}

/// Lets `clients` call `function` over and over, from [`START`] until `end`.
fn keep_calling(script: &mut Script, function: usize, clients: u64, ms: Ms, end: Ms) {
    for client in 0..clients {
        script.at(
            START + 7 * client,
            Act::Call(Work::new(function, ms).styled(Style::Loop(end))),
        );
    }
}

/// Plays `script`, in which every call must succeed, and returns how often an event occurred.
fn play(script: Script) -> impl Fn(&str) -> u32 {
    let outcome = World::run(script);
    assert!(outcome.violation.is_none(), "{outcome:?}");
    assert!(!outcome.counts.contains_key("failed call"), "{outcome:?}");
    eprintln!("{:?}", outcome.counts);
    move |event: &str| outcome.counts.get(event).copied().unwrap_or(0)
}

#[test]
fn six_functions_stay_loaded_on_a_nearly_empty_pi() {
    let mut script = pis_with_room(&[680]);
    let functions = deploy(&mut script, 6, &Function::python());
    functions
        .iter()
        .for_each(|function| script.at(3000, Act::Scale(*function, 0)));
    call_in_turn(&mut script, &functions.repeat(15), START, 200, 10);
    script.steady = functions;
    // Each is cleaned when it is scaled to zero, and may lend its sandbox once.
    assert!(play(script)("cleaning") <= 12);
}

#[test]
fn forty_callers_reach_their_sleeping_helper() {
    for is_scaled_to_zero in [false, true] {
        let mut script = Script::new(&[PI_3]);
        let helper = script.deploy(100, Function::python());
        if is_scaled_to_zero {
            script.at(3000, Act::Scale(helper, 0));
        }
        for caller in deploy(&mut script, 40, &Function::python()) {
            script.at(
                START,
                Act::Call(Work::new(caller, 1000).calling(Work::new(helper, 10))),
            );
        }
        assert_eq!(play(script)("nested call"), 40);
    }
}

#[test]
fn idle_images_make_room_beside_an_app() {
    let mut script = pis_with_room(&[PI_3 - 300]);
    let functions = deploy(&mut script, 3, &Function::image(200));
    call_in_turn(&mut script, &functions.repeat(3), START, 1500, 10);
    assert!(play(script)("unload") > 0);
}

#[test]
fn images_that_never_get_ready_give_way_and_come_to_rest() {
    let mut script = pis_with_room(&[PI_3 - 300]);
    let healthy = deploy(&mut script, 1, &Function::image(200));
    for _ in 0..3 {
        script.deploy(
            2000,
            Function {
                is_broken: true,
                ..Function::image(200)
            },
        );
    }
    call_in_turn(&mut script, &healthy, START, 0, 10);
    assert_eq!(play(script)("outer call"), 1);
}

#[test]
fn handler_finishes_after_its_client_has_left() {
    for function in [Function::python(), Function::image(24)] {
        let mut script = pis_with_room(&[100]);
        let functions = deploy(&mut script, 6, &function);
        script.at(
            START,
            Act::Call(Work::new(functions[0], 8000).styled(Style::Impatient(1500))),
        );
        call_in_turn(&mut script, &functions[1..], START + 2000, 100, 1000);
        assert_eq!(play(script)("abandoned handler"), 1);
    }
}

#[test]
fn calls_and_new_functions_avoid_a_failed_engine() {
    for condition in [Condition::Dead, Condition::Hung] {
        let mut script = pis_with_room(&[200; 3]);
        let mut functions = deploy(&mut script, 12, &Function::image(64));
        script.at(START, Act::Engine { pi: 1, condition });
        functions.extend((0..6).map(|_| script.deploy(START + 1000, Function::python())));
        call_in_turn(&mut script, &functions, START + 2000, 1000, 10);
        script.at(
            START + 60_000,
            Act::Engine {
                pi: 1,
                condition: Condition::Healthy,
            },
        );
        assert_eq!(play(script)("outer call"), 18);
    }
}

#[test]
fn call_leaves_a_busy_pi_for_one_with_room() {
    // Two of the three functions share a Pi, so one of the pairs collides.
    let moves = [[0, 1], [0, 2], [1, 2]].map(|pair| {
        let mut script = pis_with_room(&[250; 2]);
        deploy(&mut script, 3, &Function::image(200));
        call_in_turn(&mut script, &pair, START, 2000, 12_000);
        play(script)("moved call")
    });
    assert!(moves.contains(&1), "{moves:?}");
}

#[test]
fn crowded_namespace_does_not_hold_up_another() {
    let mut script = pis_with_room(&[100]);
    let crowd = deploy(&mut script, 24, &Function::python());
    let other = script.deploy(
        2000,
        Function {
            namespace: "ben",
            ..Function::python()
        },
    );
    call_in_turn(&mut script, &crowd, START, 0, 1000);
    call_in_turn(&mut script, &[other], START + 500, 0, 10);
    assert_eq!(play(script)("outer call"), 25);
}

#[test]
fn cold_calls_on_a_crowded_pi_recycle_sandboxes() {
    for pause in [20, 200] {
        let mut script = pis_with_room(&[200]);
        let functions = deploy(&mut script, 24, &Function::python());
        call_in_turn(&mut script, &functions.repeat(3), START, pause, 10);
        assert_eq!(play(script)("container for a call"), 0);
    }
}

#[test]
fn mixed_functions_of_uneven_popularity_rarely_need_a_container() {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut script = Script::new(&[PI_3]);
    let mut lots = Vec::new();
    for rank in 1..=120 {
        let (runtime, mib, code) = [
            (Runtime::Python, 24, "import requests"),
            (Runtime::JavaScript, 16, ""),
            (Runtime::Shell, 16, ""),
        ][rng.usize(..3)];
        let namespace = ["ada", "ben", "cem", "dan", "eva", "fay"][rng.usize(..6)];
        let function = script.deploy(
            100,
            Function {
                namespace,
                runtime: Some(runtime),
                mib,
                used_mib: mib,
                code,
                ..Function::python()
            },
        );
        script.at(100, Act::Scale(function, 0));
        lots.extend(vec![function; 480 / rank]);
    }
    let called: Vec<_> = (0..400).map(|_| lots[rng.usize(..lots.len())]).collect();
    call_in_turn(&mut script, &called, 3 * START, 200, 10);
    let count = play(script);
    assert!(count("container for a call") <= 8);
    assert!(
        count("recycled sandbox") < 200,
        "most calls find a loaded replica"
    );
}

#[test]
fn second_burst_recycles_sandboxes_like_the_first() {
    let mut script = Script::new(&[PI_3]);
    let functions = deploy(&mut script, 15, &Function::python());
    for function in &functions {
        script.at(100, Act::Scale(*function, 0));
    }
    for time in [0, 45_000, 65_000, 85_000] {
        call_in_turn(&mut script, &functions, START + time, 60, 10);
    }
    assert_eq!(
        play(script)("container for a call"),
        0,
        "a burst waits for containers"
    );
}
