use api::{
    NodeVitals,
    nodes::{
        light::LightSettings,
        sensors::{Severity, Warning},
    },
};

use super::*;
use crate::{
    NodeAction, SettingsAction,
    leader::sync,
    testing::{World, bramble, counters, moment, pi, report},
};

const NOON: Now = Now {
    wall: Timestamp::from_millis(1_000_000),
    minute_of_day: 12 * 60,
};

/// Returns the memory of a leader that received reports from every node after one and two seconds, with `calls` calls
/// to `env` in between.
fn memory_after_reports(world: &World, calls: u64, problems: &[Warning]) -> LeaderMemory {
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    for (second, ended) in [(1, 5), (2, 5 + calls)] {
        for number in 1..=world.state.nodes().len() as u128 {
            let mut request = report(&world.state, number);
            if number == 1 {
                request.counters = vec![counters("env", ended, 0)];
            }
            request.vitals = NodeVitals {
                problems: problems.to_vec(),
                ..NodeVitals::default()
            };
            let _ = sync::receive(
                &world.state,
                &mut memory,
                pi(number),
                &request,
                moment(second * 1000 + u64::try_from(number).unwrap() * 950),
            );
        }
    }
    memory
}

fn problem(signal: LightSignal) -> Warning {
    Warning {
        code: "x".to_owned(),
        severity: Severity::Serious,
        sentence: "".into(),
        cure: "".into(),
        light: Some(signal),
    }
}

fn signal_of(world: &World, problems: &[Warning], number: u128) -> LightSignal {
    light(
        &world.state,
        &memory_after_reports(world, 0, problems),
        pi(number),
        NOON,
    )
    .says
}

#[test]
fn idle_nodes_show_whether_they_are_the_leader() {
    let world = bramble().nodes(2).does(NodeAction::Lead { id: pi(1) });
    assert_eq!(
        (signal_of(&world, &[], 1), signal_of(&world, &[], 2)),
        (LightSignal::Leader, LightSignal::Joined)
    );
}

#[test]
fn only_the_node_with_a_starting_replica_shows_the_starting_signal() {
    let world = bramble().nodes(2).deployed("env").planned();
    let signals: Vec<LightSignal> = [1, 2].map(|number| signal_of(&world, &[], number)).into();
    assert_eq!(
        signals
            .iter()
            .filter(|signal| **signal == LightSignal::Starting)
            .count(),
        1,
        "{signals:?}"
    );
}

#[test]
fn warning_priority_is_power_then_heat_then_card() {
    let world = bramble().nodes(1);
    let (card, heat, power) = (
        problem(LightSignal::WarningCard),
        problem(LightSignal::WarningHeat),
        problem(LightSignal::WarningPower),
    );
    assert_eq!(
        signal_of(&world, &[heat.clone(), card.clone()], 1),
        LightSignal::WarningHeat
    );
    assert_eq!(
        signal_of(&world, &[card, power, heat], 1),
        LightSignal::WarningPower
    );
}

#[test]
fn nodes_that_serve_calls_show_the_working_signal() {
    let world = bramble()
        .nodes(2)
        .deployed("env")
        .settled()
        .scaled("env", 2)
        .settled();
    let memory = memory_after_reports(&world, 10, &[]);
    let lights = [1, 2].map(|number| light(&world.state, &memory, pi(number), NOON));
    assert_eq!(
        lights.each_ref().map(|light| light.says),
        [LightSignal::LeaderWorking, LightSignal::Working]
    );
    assert!(lights[0].calls_per_second > 0.0);
    assert_eq!(lights[0].calls_per_second, lights[1].calls_per_second);
    assert_eq!(lights[0].replicas.len(), 1);
    assert_eq!(lights[0].replicas[0].glow, Glow::Ready);
}

#[test]
fn identify_signal_overrides_other_signals_until_it_expires() {
    let until = NOON.wall.after(Duration::from_secs(60));
    let world = bramble().nodes(2).does(NodeAction::Identify {
        id: pi(2),
        until: Some(until),
    });
    let memory = memory_after_reports(&world, 0, &[problem(LightSignal::WarningPower)]);
    let at = |wall| light(&world.state, &memory, pi(2), Now { wall, ..NOON }).says;
    assert_eq!(at(NOON.wall), LightSignal::Identify);
    assert_eq!(at(until), LightSignal::WarningPower);
    assert_eq!(signal_of(&world, &[], 1), LightSignal::Joined);
    // The signal still shows if the clock is set back slightly.
    assert_eq!(at(Timestamp::from_millis(0)), LightSignal::Identify);
    let world = world.does(NodeAction::Identify {
        id: pi(2),
        until: None,
    });
    assert_eq!(signal_of(&world, &[], 2), LightSignal::Joined);
}

#[test]
fn all_nodes_show_the_cut_off_signal_after_loss_of_quorum() {
    let world = bramble().nodes(2).does(NodeAction::Lead { id: pi(1) });
    let mut memory = memory_after_reports(&world, 0, &[]);
    memory.standstill = true;
    for number in [1, 2] {
        let light = light(&world.state, &memory, pi(number), NOON);
        assert_eq!(light.says, LightSignal::CutOff);
    }
}

#[test]
fn identify_request_is_ignored_if_the_clock_is_far_behind() {
    let world = bramble().nodes(1).does(NodeAction::Identify {
        id: pi(1),
        until: Some(NOON.wall.after(MAX_IDENTIFY_DURATION * 2)),
    });
    assert_eq!(signal_of(&world, &[], 1), LightSignal::Joined);
}

#[test]
fn configured_brightness_applies_except_during_quiet_hours() {
    let world = bramble().nodes(1).does(SettingsAction::SetLights {
        settings: LightSettings {
            brightness: 80,
            quiet: Some("22:00-07:00".parse().unwrap()),
        },
    });
    let memory = memory_after_reports(&world, 0, &[]);
    let at = |minute_of_day| {
        light(
            &world.state,
            &memory,
            pi(1),
            Now {
                minute_of_day,
                ..NOON
            },
        )
        .brightness
    };
    assert_eq!((at(12 * 60), at(23 * 60), at(7 * 60)), (80, 0, 80));
}
