//! Simulated Pis that are switched on together form exactly one bramble.

use tests::sim::founding::{Founded, Founding, FoundingBug, found};

/// Returns the seeds to run: a quarter of `seeds` by default, or all of them if `BRAMBLE_SIM_SEEDS` is set.
fn seed_range(seeds: u64) -> std::ops::Range<u64> {
    let is_full = std::env::var_os("BRAMBLE_SIM_SEEDS").is_some();
    let first = fixtures::seeds(seeds).start;
    first..first + if is_full { seeds } else { seeds.div_ceil(4) }
}

/// Runs a scenario with each seed, and returns the results or the first violation.
fn run_seeds(
    seeds: std::ops::Range<u64>,
    scenario: impl Fn(u64) -> Founding,
) -> Result<Vec<Founded>, String> {
    seeds
        .map(|seed| found(&scenario(seed)).map_err(|violation| violation.to_string()))
        .collect()
}

fn median(mut numbers: Vec<u64>) -> u64 {
    numbers.sort_unstable();
    numbers[numbers.len() / 2]
}

#[test]
fn pis_form_one_bramble_despite_slow_network_start_and_packet_loss() {
    for (cards, seeds) in [(1, 20), (2, 200), (4, 200), (12, 60), (96, 6)] {
        for keyed in [true, false] {
            let scenario = |seed| Founding {
                keyed,
                ..Founding::new(seed, cards)
            };
            let founded = run_seeds(seed_range(seeds), scenario).unwrap();
            println!(
                "{cards} cards, {}: founded {} ms after the first link, complete {} ms after the last (medians)",
                if keyed { "with a key" } else { "without" },
                median(founded.iter().map(|result| result.first_founded_ms).collect()),
                median(founded.iter().map(|result| result.complete_after_ms).collect()),
            );
        }
    }
}

#[test]
fn pis_started_together_form_a_bramble_within_35_seconds() {
    for cards in [4, 12, 96] {
        let scenario = |seed| Founding {
            booted_within_ms: 3_000,
            link_within_ms: 3_000,
            loss: 0.02,
            ..Founding::new(seed, cards)
        };
        let founded = run_seeds(seed_range(10), scenario).unwrap();
        let slowest = founded
            .iter()
            .map(|result| result.first_founded_ms)
            .max()
            .unwrap_or_default();
        let complete = founded
            .iter()
            .map(|result| result.complete_after_ms)
            .max()
            .unwrap_or_default();
        println!(
            "{cards} cards at once: founded after {slowest} ms, complete after {complete} ms at the latest"
        );
        assert!(slowest <= 35_000, "{cards} cards: {slowest} ms");
    }
}

/// Returns a scenario in which the Pis start together, behind a switch that blocks every port for 45 s.
fn blocked(seed: u64, cards: usize) -> Founding {
    Founding {
        booted_within_ms: 3_000,
        link_within_ms: 3_000,
        loss: 0.02,
        blocked_ms: (45_000, 45_000),
        ..Founding::new(seed, cards)
    }
}

#[test]
fn pis_behind_a_blocking_switch_start_alone_and_merge_later() {
    for (cards, seeds) in [(1, 4), (2, 60), (4, 60), (12, 8)] {
        for keyed in [true, false] {
            for blocked_ms in [(45_000, 45_000), (0, 45_000), (45_000, 300_000)] {
                for first_visit in [false, true] {
                    let scenario = |seed| Founding {
                        keyed,
                        blocked_ms,
                        first_visit,
                        ..blocked(seed, cards)
                    };
                    for founded in run_seeds(seed_range(seeds), scenario).unwrap() {
                        let context = format!("{founded:?} in {:?}", scenario(0));
                        assert!(founded.first_founded_ms <= 10_000, "{context}");
                        assert!(founded.complete_after_ms <= 60_000, "{context}");
                    }
                }
            }
        }
    }
}

#[test]
fn brambles_merge_within_seconds_after_the_switch_stops_blocking() {
    let median_ms = |bug| {
        let founded = run_seeds(0..50, |seed| Founding {
            bug,
            ..blocked(seed, 4)
        })
        .unwrap();
        median(founded.iter().map(|result| result.complete_after_ms).collect())
    };
    assert!(median_ms(None) <= 6_000, "{} ms", median_ms(None));
    assert!(median_ms(Some(FoundingBug::NoSearch)) > 12_000);
}

#[test]
fn briefly_isolated_new_pi_joins_the_existing_bramble() {
    for cards in [2, 5] {
        for first_visit in [false, true] {
            let scenario = |seed| Founding {
                newcomer: true,
                first_visit,
                ..blocked(seed, cards)
            };
            run_seeds(seed_range(40), scenario).unwrap();
        }
    }
    let ignoring_age = |seed| Founding {
        newcomer: true,
        bug: Some(FoundingBug::AgeIsIgnored),
        ..blocked(seed, 2)
    };
    assert!(run_seeds(0..10, ignoring_age).is_err());
}

#[test]
fn one_bramble_remains_after_network_partitions_heal() {
    for (cards, seeds) in [(2, 100), (4, 200), (12, 60), (96, 4)] {
        let scenario = |seed| Founding {
            splits: 3,
            ..Founding::new(seed, cards)
        };
        let founded = run_seeds(seed_range(seeds), scenario).unwrap();
        let max_brambles = founded
            .iter()
            .map(|result| result.brambles)
            .max()
            .unwrap_or_default();
        println!("{cards} cards on a network that splits: at most {max_brambles} founded, one remains");
    }
}

#[test]
fn the_bramble_in_use_survives_a_merge() {
    let scenario = |seed| Founding {
        splits: 4,
        used: true,
        booted_within_ms: 20_000,
        link_within_ms: 5_000,
        ..Founding::new(seed, 4)
    };
    run_seeds(seed_range(200), scenario).unwrap();
}

#[test]
fn rogue_device_does_not_prevent_forming_a_bramble() {
    let scenario = |seed| Founding {
        rogue: true,
        ..Founding::new(seed, 4)
    };
    run_seeds(seed_range(50), scenario).unwrap();
}

#[test]
fn simulation_detects_injected_bugs() {
    let with_bug = |bug| {
        move |seed| Founding {
            bug: Some(bug),
            ..Founding::new(seed, 4)
        }
    };
    assert!(run_seeds(0..200, with_bug(FoundingBug::LinkIsIgnored)).is_err());
    let without_waiting = |seed| Founding {
        loss: 0.3,
        cards: 2,
        booted_within_ms: 1_000,
        link_within_ms: 1_000,
        ..with_bug(FoundingBug::NoWaitForVotes)(seed)
    };
    assert!(run_seeds(0..200, without_waiting).is_err());
    let ignoring_usage = |seed| Founding {
        splits: 4,
        used: true,
        booted_within_ms: 20_000,
        link_within_ms: 5_000,
        ..with_bug(FoundingBug::UserChangesAreIgnored)(seed)
    };
    assert!(run_seeds(0..200, ignoring_usage).is_err());
}
