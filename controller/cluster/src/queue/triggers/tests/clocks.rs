//! Tests schedules while the clock, the time zone or the leader changes.

use super::*;
use crate::{testing::moment, time::Moment};

const MINUTE: i64 = 60_000;

/// A leader with one scheduled function, deployed at noon.
struct Leader {
    state: State,
    memory: Memory,
    now: Moment,
    wall: Timestamp,
    zone: &'static str,
}

impl Leader {
    fn new(schedule: &str) -> Self {
        let mut leader = Self {
            state: with_bell(&format!(r#""schedule":"{schedule}""#)),
            memory: Memory::default(),
            now: moment(0),
            wall: at("2026-12-18T12:00:10Z"),
            zone: "UTC",
        };
        leader.pass();
        leader
    }

    fn shift(&mut self, minutes: i64) {
        self.wall = Timestamp::from_millis(self.wall.millis().saturating_add_signed(minutes * MINUTE));
    }

    /// Returns whether the function runs.
    fn pass(&mut self) -> bool {
        self.memory
            .follow_time(&self.state, self.now, self.wall, self.zone);
        let due = due(&self.state, &self.memory, self.wall, self.zone);
        for (name, missed) in &due.missed {
            self.memory.note_handled(&self.state, name, missed.last);
        }
        fire(&mut self.state, &due.runs, self.wall)
    }

    fn tick(&mut self) -> bool {
        self.now = self.now.after(Duration::from_secs(60));
        self.shift(1);
        self.pass()
    }

    /// Lets `minutes` pass, and returns the times of the runs by the leader's clock.
    fn run(&mut self, minutes: u32) -> Vec<String> {
        let mut runs = Vec::new();
        for _ in 0..minutes {
            if self.tick() {
                runs.push(self.wall.to_rfc3339()[11..16].to_owned());
            }
        }
        runs
    }

    fn shown(&self) -> Trigger {
        let clock = Clock {
            now: self.wall,
            zone: self.zone,
            is_restored: false,
        };
        trigger(&self.state, &self.memory, &name("bell"), clock).unwrap()
    }
}

/// Debian's cron compares the local clock with the last minute that it has dealt with.
#[test]
fn runs_match_debians_cron_when_the_clock_or_the_time_zone_changes() {
    const ZONES: [(&str, i64); 6] = [
        ("+00:30", 30),
        ("+02:00", 120),
        ("+03:00", 180),
        ("-01:00", -60),
        ("-03:00", -180),
        ("-09:00", -540),
    ];
    for seed in 0..60 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (minute, hour, step) = (
            random.i64(0..60),
            random.i64(10..17),
            [7, 20, 59][random.usize(..3)],
        );
        let (has_fixed, has_wildcard) = [(true, false), (false, true), (true, true)][random.usize(..3)];
        let rules = [
            has_fixed.then(|| format!("{minute} {hour},{} * * *", hour + 1)),
            has_wildcard.then(|| format!("*/{step} * * * *")),
        ];
        let schedule = Vec::from_iter(rules.into_iter().flatten()).join(";");
        let is_fixed =
            |local: i64| has_fixed && local % 60 == minute && (hour..=hour + 1).contains(&(local / 60 % 24));
        let mut leader = Leader::new(&schedule);
        let (mut local, mut reached, change) = (720_i64, 720_i64, random.u32(5..200));
        let mut announced = leader.shown().next.unwrap();
        for round in 0..450 {
            if round == change {
                if seed % 3 == 0 {
                    let (zone, shift) = ZONES[random.usize(..ZONES.len())];
                    (leader.zone, local) = (zone, local + shift);
                } else {
                    let shift = random.i64(10..300) * if random.bool() { 1 } else { -1 };
                    leader.shift(shift);
                    local += shift;
                }
            }
            local += 1;
            let last = if (local - 1 - reached).abs() < 180 {
                reached
            } else {
                local - 1
            };
            let mut expected = (last + 1..=local).any(is_fixed) || (has_wildcard && local % 60 % step == 0);
            reached = last.max(local);
            let has_run = leader.tick();
            // A clock that goes back does not repeat the minute in which it arrives.
            expected &= has_run || round != change || (last + 1..local).any(is_fixed);
            assert_eq!(has_run, expected, "seed {seed}, `{schedule}`, minute {local}");
            if round != change {
                assert_eq!(
                    has_run,
                    at(&announced) <= leader.wall,
                    "seed {seed}: {announced} was announced"
                );
            }
            if has_run || round == change {
                assert!(!leader.pass(), "seed {seed}");
                announced = leader.shown().next.unwrap();
            }
        }
    }
}

#[test]
fn a_fixed_time_that_is_not_repeated_is_explained() {
    let mut leader = Leader::new("0 13 * * *");
    assert_eq!(leader.run(90), ["13:00"]);
    leader.shift(-120);
    leader.pass();
    let shown = leader.shown();
    assert_eq!(shown.next.as_deref(), Some("2026-12-19T13:00:00Z"));
    assert!(shown.notice.unwrap().contains("2026-12-18T13:30"));
    assert!(leader.run(100).is_empty());
    assert_eq!(leader.shown().notice, None);
}

#[test]
fn a_rule_with_its_own_zone_ignores_the_zone_of_the_bramble() {
    for zone in ["+01:00", "-01:00"] {
        let mut leader = Leader::new("0 13,14 * * * UTC");
        assert_eq!(leader.run(90), ["13:00"]);
        leader.zone = zone;
        assert_eq!(leader.run(60), ["14:00"]);
    }
}

#[test]
fn an_interval_keeps_its_length_when_the_clock_is_set() {
    for minutes in [-100_000, -120, -2, 2, 120, 100_000] {
        let mut leader = Leader::new("@every 1h");
        assert_eq!(leader.run(90).len(), 1);
        leader.shift(minutes);
        assert!(leader.run(29).is_empty(), "{minutes}");
        assert_eq!(leader.run(1).len(), 1, "{minutes}");
    }
}

#[test]
fn a_new_leader_with_a_slower_clock_repeats_only_wildcards() {
    for (schedule, minutes, expected) in [
        ("0 13 * * *", -120, &[][..]),
        ("0 13 * * *", -240, &["13:00"][..]),
        ("0 */6 * * *; 0 13 * * *", -120, &["12:00"][..]),
        ("0 * * * *", -61, &["13:00", "14:00", "15:00", "16:00"][..]),
    ] {
        let mut leader = Leader::new(schedule);
        assert_eq!(leader.run(70), ["13:00"]);
        leader.memory = Memory::default();
        leader.shift(minutes);
        assert_eq!(leader.run(240), expected, "{schedule}");
    }
}

#[test]
fn a_new_leader_with_a_faster_clock_makes_the_skipped_run_unless_the_bramble_was_down() {
    for (followed_s, minutes, expected) in [(90, 120, true), (90, 300, false), (0, 120, false)] {
        let mut leader = Leader::new("0 13 * * *");
        leader.memory = Memory::default();
        for second in 0..=followed_s {
            leader.now = moment(second * 1000);
            leader.memory.note_other_leader(leader.now);
        }
        leader.shift(minutes);
        assert_eq!(leader.pass(), expected);
        assert!(leader.run(10).is_empty());
    }
}

#[test]
fn a_boot_with_an_old_date_repeats_nothing_once_the_clock_is_corrected() {
    for schedule in [r#"0 13 * * *","bramble.missed-runs":"once"#, "@every 1h"] {
        for days in [30, 20_000] {
            let mut leader = Leader::new(schedule);
            assert_eq!(leader.run(70), ["13:00"]);
            leader.memory = Memory::default();
            leader.shift(-days * 1440);
            assert!(leader.run(5).is_empty(), "{schedule}");
            leader.shift(days * 1440);
            assert!(leader.run(30).is_empty(), "{schedule}");
            assert!(!leader.run(1440).is_empty(), "{schedule}");
        }
    }
}

#[test]
fn only_intervals_run_while_the_clock_is_not_set() {
    let mut leader = Leader::new("* * * * *; @every 10m");
    leader.wall = at("1970-01-01T00:07:00Z");
    leader.memory = Memory::default();
    leader.pass();
    assert_eq!(leader.run(25), ["00:17", "00:27"]);
    let shown = leader.shown();
    assert_eq!(shown.next.as_deref(), Some("1970-01-01T00:37:00Z"));
    assert!(shown.problem.unwrap().contains("clock is not set"));
}
