//! Tests the runs and their history while the clock, the time zone and the leader change.

use std::ops::RangeInclusive;

use super::{Ending, Leader, Shown};

impl Leader {
    /// Lets these minutes after noon pass, and returns those in which a run begins.
    fn run(&mut self, minutes: RangeInclusive<u64>) -> Vec<u64> {
        let mut runs = Vec::new();
        for minute in minutes {
            for call in self.at(minute * 60) {
                self.end(&call, Ending::Responded(200));
                runs.push(minute);
            }
        }
        runs
    }
}

#[test]
fn new_leader_repeats_no_fixed_time_in_a_repeated_period() {
    for (clock_error, zone) in [(-60, "UTC"), (0, "-01:00")] {
        let mut leader = Leader::with_bell(r#""schedule":"0 13 * * *; 20 * * * *""#);
        assert_eq!(leader.run(1..=70), [20, 60]);
        (leader.clock_error, leader.zone) = (clock_error, zone);
        assert_eq!(leader.run(71..=90), [80]);
        leader.restart();
        assert_eq!(leader.run(91..=150), [140], "{zone}");
    }
}

#[test]
fn leaders_with_different_zones_make_a_daily_run_once() {
    for (zone, next) in [("-01:00", 1560), ("-09:00", 2040), ("+09:00", 960)] {
        let mut leader = Leader::with_bell(r#""schedule":"0 13 * * *""#);
        assert_eq!(leader.run(1..=70), [60]);
        leader.restart();
        leader.zone = zone;
        assert_eq!(leader.run(71..=next), [next], "{zone}");
    }
}

#[test]
fn runs_that_a_clock_jumps_over_are_recorded_as_missed() {
    let mut leader = Leader::with_bell(r#""schedule":"* * * * *""#);
    leader.run(1..=1);
    leader.clock_error = 120;
    assert_eq!(leader.run(2..=2), [2]);
    assert_eq!(
        leader.results(),
        [(Shown::Succeeded, 1), (Shown::Missed, 120), (Shown::Succeeded, 1)]
    );
}

#[test]
fn boot_with_an_old_date_neither_repeats_nor_misses_a_run() {
    let mut leader = Leader::with_bell(r#""schedule":"0 13,14 * * *""#);
    assert_eq!(leader.run(1..=61), [60]);
    leader.restart();
    leader.clock_error = -30 * 1440;
    assert!(leader.run(62..=63).is_empty());
    leader.clock_error = 0;
    assert_eq!(leader.run(64..=130), [120]);
    assert_eq!(leader.results(), [(Shown::Succeeded, 1); 2]);
}
