mod clocks;

use std::sync::Arc;

use api::v1::Trigger;

use super::*;
use crate::{
    BackupAction, Command, FunctionAction, QueueAction,
    functions::secrets::SecretName,
    sealed::Sealed,
    state::command::Expect,
    testing::{bramble, name, spec},
};

const NOON: &str = "2026-12-18T12:00:00Z";

fn at(text: &str) -> Timestamp {
    Timestamp::from_rfc3339(text).unwrap()
}

fn deploy(state: &mut State, now: &str, annotations: &str) {
    let spec = spec(&format!(r#"bell,"annotations":{{{annotations}}}"#));
    let expect = Expect::Any;
    state.apply(Command::by_bramble(
        at(now),
        FunctionAction::PutFunction { spec, expect },
    ));
}

/// Returns a bramble whose function `bell` was deployed at noon.
fn with_bell(annotations: &str) -> State {
    let mut state = bramble().state;
    let annotations = format!(r#""topic":"cron-function",{annotations}"#);
    deploy(&mut state, "2026-12-18T12:00:00Z", &annotations);
    state
}

/// Stores a function unchecked, and without `standalone_schedule`.
fn stored(annotations: &str) -> State {
    let (mut state, mut spec) = (bramble().state, spec("bell"));
    Arc::make_mut(&mut spec).annotations = serde_json::from_str(&format!("{{{annotations}}}")).unwrap();
    let expect = Expect::Any;
    state.apply(Command::by_bramble(
        at(NOON),
        FunctionAction::PutFunction { spec, expect },
    ));
    state
}

fn add_broker(state: &mut State) {
    let secret = FunctionAction::PutSecret {
        name: SecretName::new("openfaas-fn", "mqtt-broker"),
        value: Sealed::default(),
        expect: Expect::Any,
    };
    state.apply(Command::by_bramble(at(NOON), secret));
}

fn clock(now: &str) -> Clock<'static> {
    Clock {
        now: at(now),
        zone: "UTC",
        is_restored: false,
    }
}

fn shown(state: &State, now: &str) -> Option<Trigger> {
    let memory = Memory {
        connection_error: Some("no broker".into()),
        ..Memory::default()
    };
    trigger(state, &memory, &name("bell"), clock(now))
}

fn runs(state: &mut State, now: &str) -> bool {
    let due = due(state, &Memory::default(), at(now), "UTC").runs;
    fire(state, &due, at(now))
}

/// Records the runs that are `due`, and returns whether there are any.
fn fire(state: &mut State, due: &[(FunctionName, Timestamp)], now: Timestamp) -> bool {
    let action = QueueAction::QueueCalls {
        file: String::new(),
        bytes: 0,
        calls: Vec::new(),
        fired: due.iter().cloned().collect(),
    };
    state.apply(Command::by_bramble(now, action));
    !due.is_empty()
}

#[test]
fn a_function_runs_once_at_each_scheduled_time() {
    let mut state = with_bell(r#""schedule":"*/5 * * * *""#);
    assert!(!runs(&mut state, "2026-12-18T12:04:59Z"));
    assert!(runs(&mut state, "2026-12-18T12:05:00Z"));
    assert!(!runs(&mut state, "2026-12-18T12:05:01Z"));
    let shown = shown(&state, "2026-12-18T12:05:01Z").unwrap();
    assert_eq!(shown.last.as_deref(), Some("2026-12-18T12:05:00Z"));
    assert_eq!(shown.next.as_deref(), Some("2026-12-18T12:10:00Z"));
    assert!(runs(&mut state, "2026-12-18T12:10:07Z"), "a leader was replaced");
}

#[test]
fn missed_runs_are_caught_up_once_if_the_annotation_is_set() {
    let (mut skips, mut catches_up) = (
        with_bell(r#""schedule":"0 * * * *""#),
        with_bell(r#""schedule":"0 * * * *","bramble.missed-runs":"once""#),
    );
    assert!(!runs(&mut skips, "2026-12-18T15:20:00Z"));
    assert!(runs(&mut catches_up, "2026-12-18T15:20:00Z"));
    assert!(!runs(&mut catches_up, "2026-12-18T15:20:01Z"));
    assert!(runs(&mut skips, "2026-12-18T16:00:00Z"));
}

#[test]
fn a_new_schedule_has_no_missed_runs() {
    let mut state = with_bell(r#""schedule":"0 13 * * *","bramble.missed-runs":"once""#);
    assert!(runs(&mut state, "2026-12-18T13:00:00Z"));
    let changed = r#""topic":"cron-function","schedule":"0 14 * * *","bramble.missed-runs":"once""#;
    deploy(&mut state, "2026-12-18T18:00:00Z", changed);
    assert!(!runs(&mut state, "2026-12-18T18:00:01Z"));
    assert!(runs(&mut state, "2026-12-19T14:30:00Z"));
}

#[test]
fn topics_are_left_to_a_connector_until_a_broker_is_configured() {
    let mut state = bramble().state;
    let now = "2026-12-18T12:00:00Z";
    deploy(&mut state, now, r#""topic":"orders, garden/#""#);
    let trigger = shown(&state, now).unwrap();
    assert!(
        trigger
            .by
            .starts_with("the topics orders, garden/# (through a connector")
    );
    assert_eq!(trigger.problem, None);
    assert!(trigger.notice.unwrap().contains("no MQTT broker"));
    add_broker(&mut state);
    let trigger = shown(&state, now).unwrap();
    assert_eq!(trigger.by, "the MQTT topics orders, garden/#");
    assert_eq!(trigger.problem.as_deref(), Some("no broker"));
    deploy(&mut state, now, "");
    assert_eq!(shown(&state, now), None);
}

#[test]
fn late_runs_do_not_make_an_interval_schedule_drift() {
    let mut state = with_bell(r#""schedule":"@every 2s""#);
    assert!(runs(&mut state, "2026-12-18T12:00:02.9Z"));
    let next = due(&state, &Memory::default(), at("2026-12-18T12:00:03Z"), "UTC").next;
    assert_eq!(next, Some(at("2026-12-18T12:00:04Z")));
    assert!(runs(&mut state, "2026-12-18T12:00:04Z"));
    assert!(runs(&mut state, "2026-12-18T12:00:31Z"));
    assert!(
        !runs(&mut state, "2026-12-18T12:00:32Z"),
        "no burst after an outage"
    );
}

#[test]
fn dormant_schedule_needs_a_redeploy() {
    for topic in ["", r#""topic":"door","#, r#""topic":"com.openfaas.cron","#] {
        let annotations = format!(r#"{topic}"schedule":"* * * * *""#);
        let stored = stored(&annotations);
        let mut restored = bramble().state;
        let (revision, items) = (stored.revision(), crate::backup::items(&stored));
        restored.apply(Command::by_bramble(
            at(NOON),
            BackupAction::Restore { revision, items },
        ));
        for mut state in [stored, restored] {
            assert!(!runs(&mut state, "2026-12-18T12:01:00Z"));
            let dormant = shown(&state, NOON).unwrap();
            assert!(dormant.problem.unwrap().contains("redeploy the function"));
            assert_eq!(dormant.next, None);
            deploy(&mut state, "2026-12-18T12:01:30Z", &annotations);
            assert_eq!(shown(&state, "2026-12-18T12:01:30Z").unwrap().problem, None);
            assert!(runs(&mut state, "2026-12-18T12:02:00Z"));
        }
    }
}

#[test]
fn a_schedule_and_topics_are_shown_together() {
    let mut state = stored(r#""topic":"cron-function,garden/x","schedule":"* * * * *""#);
    add_broker(&mut state);
    assert!(runs(&mut state, "2026-12-18T12:01:00Z"));
    let by = shown(&state, NOON).unwrap().by;
    assert_eq!(by, "the schedule * * * * *, and by the MQTT topic garden/x");
}

#[test]
fn a_stored_trigger_that_can_never_fire_is_reported() {
    for (annotations, cause) in [
        (r#""topic":"cron-function""#, "requires a `schedule` annotation"),
        (r#""topic":"cron-function","schedule":"0 0 31 2 *""#, "never runs"),
        (r#""schedule":"at noon""#, "is not a valid schedule"),
        (
            r#""topic":"cron-function","schedule":"*/30 2 * 3 0L Europe/Berlin""#,
            "daylight saving",
        ),
        (r#""topic":"a\tb""#, "contains a character"),
        (r#""topic":"garden/#/dry""#, "matches nothing"),
    ] {
        let mut state = stored(annotations);
        add_broker(&mut state);
        let problem = shown(&state, NOON).unwrap().problem.unwrap();
        assert!(problem.contains(cause), "{annotations}: {problem}");
    }
}

#[test]
fn unsynchronised_clock_is_reported_only_for_time_of_day_schedules() {
    let clock = Clock {
        is_restored: true,
        ..clock(NOON)
    };
    let problem = |schedule| {
        let shown = trigger(&with_bell(schedule), &Memory::default(), &name("bell"), clock);
        shown.unwrap().problem
    };
    assert!(
        problem(r#""schedule":"0 20 * * *""#)
            .unwrap()
            .contains("continued from its last shutdown")
    );
    assert_eq!(problem(r#""schedule":"@every 5s""#), None);
}

#[test]
fn late_run_is_made_once_and_an_older_one_counts_as_missed() {
    let missed = |state: &State, now| {
        let missed = due(state, &Memory::default(), at(now), "UTC").missed;
        missed
            .into_values()
            .next()
            .map(|missed| (missed.first.to_rfc3339(), missed.count))
    };
    let mut state = with_bell(r#""schedule":"0 * * * *""#);
    assert_eq!(missed(&state, "2026-12-18T13:04:00Z"), None);
    assert!(runs(&mut state, "2026-12-18T13:04:00Z"));
    assert!(!runs(&mut state, "2026-12-18T13:04:01Z"));
    let two = Some(("2026-12-18T14:00:00Z".to_owned(), 2));
    assert_eq!(missed(&state, "2026-12-18T15:06:00Z"), two);
    assert_eq!(missed(&state, "2026-12-18T16:00:00Z"), two);

    deploy(&mut state, "2026-12-18T18:03:00Z", r#""schedule":"0 18 * * *""#);
    assert_eq!(missed(&state, "2026-12-18T18:03:01Z"), None);
    assert!(!runs(&mut state, "2026-12-18T18:03:01Z"));
}

#[test]
fn preview_matches_the_actual_run_times() {
    let now = "2026-12-18T12:02:00Z";
    for draft in ["*/5 * * * *", "@every 7m", "0 8 * * MON; @every 30h"] {
        let mut state = stored("");
        let found = preview(&state, &Memory::default(), &name("bell"), Some(draft), clock(now)).unwrap();
        assert_eq!(found.runs.len(), 3, "{draft}");
        deploy(&mut state, now, &format!(r#""schedule":"{draft}""#));
        for time in found.runs {
            let just_before = Timestamp::from_millis(at(&time).millis() - 1000).to_rfc3339();
            assert!(!runs(&mut state, &just_before), "{draft} before {time}");
            assert!(runs(&mut state, &time), "{draft} at {time}");
        }
    }
}

#[test]
fn a_preview_uses_the_time_zone_and_reports_problems() {
    let state = stored(r#""schedule":"0 8 * * *""#);
    let preview_at = |draft, now| {
        let clock = Clock {
            zone: "Europe/Berlin",
            ..clock(now)
        };
        preview(&state, &Memory::default(), &name("bell"), draft, clock).unwrap()
    };
    assert_eq!(
        preview_at(Some("0 8 * * *"), "2027-03-26T12:00:00Z").runs,
        [
            "2027-03-27T08:00:00+01:00",
            "2027-03-28T08:00:00+02:00",
            "2027-03-29T08:00:00+02:00"
        ]
    );
    let dormant = preview_at(None, NOON);
    assert!(dormant.is_dormant && dormant.runs.is_empty());
    assert!(
        preview_at(Some("0 0 31 2 *"), NOON)
            .error
            .unwrap()
            .contains("never runs")
    );
    let unset = preview_at(Some("@daily"), "1970-01-02T00:00:00Z");
    assert!(unset.runs.is_empty() && unset.warning.unwrap().contains("not set"));
}
