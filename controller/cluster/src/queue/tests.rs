use std::{collections::BTreeMap, time::Duration};

use super::*;
use crate::{
    Action,
    access::shares::{Resource, Usage},
    testing::{World, bramble, moment, name, spec},
};

const BUSY: AttemptResponse = AttemptResponse {
    status: 503,
    by_gateway: false,
    retry_after: None,
};
const OK: AttemptResponse = AttemptResponse { status: 200, ..BUSY };

fn queued(functions: &[&str]) -> Action {
    let call = |function: &&str| QueuedCall::new(format!("call of {function}"), name(function));
    Action::Queue(QueueAction::QueueCalls {
        file: "1f".to_owned(),
        bytes: 100,
        calls: functions.iter().map(call).collect(),
        fired: BTreeMap::new(),
    })
}

/// A leader that immediately records finished calls in the state.
struct Leader {
    world: World,
    dispatcher: Dispatcher,
    now: u64,
}

impl Leader {
    fn new(world: World) -> Self {
        Self {
            world,
            dispatcher: Dispatcher::default(),
            now: 0,
        }
    }

    fn next(&mut self) -> Vec<u64> {
        self.dispatcher.next(&self.world.state, moment(self.now))
    }

    fn finish(&mut self, number: u64, response: AttemptResponse) -> Verdict {
        let state = &self.world.state;
        let verdict = self
            .dispatcher
            .record_response(state, number, response, moment(self.now));
        let mut settled = Settled::default();
        match &verdict {
            Verdict::Done => _ = settled.done.insert(number),
            Verdict::Failed(reason) => _ = settled.failed.insert(number, reason.clone()),
            Verdict::Retry(_) => return verdict,
        }
        self.world.apply(settled.action(&self.world.state));
        self.dispatcher.settled(&settled);
        verdict
    }
}

#[test]
fn calls_run_in_order_and_each_function_has_its_own_queue() {
    let mut leader = Leader::new(bramble().does(queued(&["slow", "slow", "quick"])));
    assert_eq!(leader.next(), [2, 0], "one each, since no replica serves yet");
    assert!(leader.next().is_empty());
    leader.finish(2, OK);
    assert!(leader.next().is_empty());
    leader.finish(0, OK);
    assert_eq!(leader.next(), [1]);
    leader.world.apply(queued(&["slow"]));
    assert!(leader.next().is_empty());
    leader.finish(1, OK);
    assert_eq!(leader.next(), [3]);
    leader.finish(3, OK);
    assert_eq!(leader.world.state.queue().calls().count(), 0);
    assert_eq!(
        leader.world.state.queue().files().count(),
        0,
        "the files can be deleted"
    );
}

#[test]
fn four_calls_run_at_once_for_each_replica() {
    let world = bramble().nodes(2).deployed("env").scaled("env", 2).settled();
    let mut leader = Leader::new(world.does(queued(&["env"; 10])));
    assert_eq!(leader.next(), Vec::from_iter(0..8));
    assert!(leader.next().is_empty());
    leader.finish(3, OK);
    assert_eq!(leader.next(), [8]);
}

#[test]
fn the_queue_is_limited_by_both_count_and_size() {
    let has_room =
        |world: &World, resource| Usage::of(&world.state, resource).check("openfaas-fn", 1).is_ok();
    let full = bramble().does(queued(&vec!["env"; 10_000]));
    assert!(!has_room(&full, Resource::QueuedCalls));
    let done = Settled {
        done: [7].into(),
        ..Settled::default()
    };
    let action = done.action(&full.state);
    assert!(has_room(&full.does(action), Resource::QueuedCalls));

    let mut long = queued(&["env"]);
    if let Action::Queue(QueueAction::QueueCalls { bytes, .. }) = &mut long {
        *bytes = 256 << 20;
    }
    assert!(!has_room(&bramble().does(long), Resource::QueuedBytes));
}

#[test]
fn a_failing_call_is_retried_with_backoff_and_then_becomes_a_dead_letter() {
    let mut leader = Leader::new(bramble().does(queued(&["env"])));
    let mut pauses = Vec::new();
    loop {
        assert_eq!(leader.next(), [0]);
        match leader.finish(0, BUSY) {
            Verdict::Retry(pause) => {
                assert!(leader.next().is_empty(), "it is too early");
                assert_eq!(
                    leader.dispatcher.next_retry(),
                    Some(moment(leader.now).after(pause))
                );
                leader.now += u64::try_from(pause.as_millis()).unwrap();
                pauses.push(pause.as_secs());
            }
            verdict => {
                let reason = "it failed 10 times, most recently with status 503";
                assert_eq!(verdict, Verdict::Failed(reason.into()));
                break;
            }
        }
    }
    assert_eq!(pauses, [10, 20, 40, 80, 120, 120, 120, 120, 120]);
    assert!(leader.next().is_empty());
    let (call, ..) = leader.world.state.queue().call(0).unwrap();
    assert!(call.failed.is_some());

    leader.world.apply(QueueAction::RetryCalls { calls: [0].into() });
    assert_eq!(leader.next(), [0], "a user retried it");
    leader.finish(0, OK);
    assert_eq!(leader.world.state.queue().calls().count(), 0);
}

#[test]
fn a_new_leader_restarts_running_calls_but_not_finished_ones() {
    let mut leader = Leader::new(bramble().does(queued(&["a", "b", "c"])));
    assert_eq!(leader.next(), [0, 1, 2]);
    leader.finish(1, OK);
    let mut successor = Leader::new(leader.world);
    assert_eq!(successor.next(), [0, 2]);
}

#[test]
fn a_deleted_call_is_neither_started_nor_retried() {
    let mut leader = Leader::new(bramble().does(queued(&["env", "env"])));
    assert_eq!(leader.next(), [0]);
    let (done, failed) = ([0, 1].into(), BTreeMap::new());
    leader.world.apply(QueueAction::settle(done, failed));
    leader.finish(0, BUSY);
    leader.now += 60_000;
    assert!(leader.next().is_empty());
    assert_eq!(leader.dispatcher.next_retry(), None);
}

#[test]
fn attempt_count_is_kept_until_a_failed_call_is_requeued() {
    let mut leader = Leader::new(bramble().does(queued(&["a", "b"])));
    let attempts = |leader: &Leader| {
        let (call, ..) = leader.world.state.queue().call(0).unwrap();
        let Attempts { count, next, .. } = leader.dispatcher.attempts_of(0, call);
        (count, next)
    };
    assert_eq!(leader.next(), [0, 1]);
    leader.finish(0, BUSY);
    leader.finish(1, BUSY);
    assert_eq!(attempts(&leader), (1, Some(moment(10_000))));
    for count in 1..10 {
        leader.dispatcher.end_delays(&[0].into());
        assert_eq!(attempts(&leader), (count, None));
        assert_eq!(leader.next(), [0], "the other call still waits");
        leader.finish(0, BUSY);
    }
    assert_eq!(attempts(&leader), (10, None));
    let mut successor = Leader::new(leader.world);
    assert_eq!(attempts(&successor), (10, None));
    successor
        .world
        .apply(QueueAction::RetryCalls { calls: [0].into() });
    assert_eq!(attempts(&successor), (0, None));
}

#[test]
fn queue_stats_count_accepted_running_and_finished_calls() {
    let mut leader = Leader::new(bramble().deployed("env").does(queued(&["env", "env"])));
    (0..2).for_each(|_| leader.dispatcher.record_accepted(&name("env")));
    let assert_counts = |leader: &Leader, settled, running| {
        let accepted = 2;
        let expected = QueueStats {
            accepted,
            settled,
            running,
        };
        assert_eq!(leader.dispatcher.stats(&name("env")), expected);
    };
    assert_eq!(leader.next(), [0]);
    assert_counts(&leader, 0, 1);
    leader.finish(0, OK);
    assert_counts(&leader, 1, 0);
}

#[test]
fn annotations_set_the_retry_policy() {
    let spec = spec(
        r#"env,"annotations":{"com.openfaas.retry.attempts":"3","com.openfaas.retry.codes":"418, 500",
            "com.openfaas.retry.min_wait":"1s","com.openfaas.retry.max_wait":"1m"}"#,
    );
    let policy = RetryPolicy::of(Some(&spec));
    let verdict = |status, attempts| policy.evaluate(AttemptResponse { status, ..OK }, attempts);
    assert_eq!(verdict(503, 1), Verdict::Done);
    assert_eq!(verdict(418, 1), Verdict::Retry(Duration::from_secs(1)));
    assert_eq!(verdict(418, 2), Verdict::Retry(Duration::from_secs(2)));
    assert!(matches!(verdict(418, 3), Verdict::Failed(_)));
    let with_retry_after = AttemptResponse {
        status: 500,
        retry_after: Some(Duration::from_secs(30)),
        ..OK
    };
    assert_eq!(
        policy.evaluate(with_retry_after, 1),
        Verdict::Retry(Duration::from_secs(30))
    );
    let unreachable = AttemptResponse {
        by_gateway: true,
        ..OK
    };
    assert!(matches!(policy.evaluate(unreachable, 1), Verdict::Retry(_)));
}

#[test]
fn oldest_dead_letter_is_dropped_at_the_limit() {
    const MAX_FAILED: usize = 1000;
    let calls: Vec<&str> = vec!["env"; MAX_FAILED + 1];
    let mut world = bramble().does(queued(&calls));
    let all = |range: std::ops::Range<u64>| Settled {
        failed: range.map(|number| (number, "no".into())).collect(),
        ..Settled::default()
    };
    let limit = MAX_FAILED as u64;
    world.apply(all(0..limit).action(&world.state));
    world.apply(all(limit..limit + 1).action(&world.state));
    assert_eq!(world.state.queue().calls().count(), MAX_FAILED);
    assert!(world.state.queue().call(0).is_none() && world.state.queue().call(limit).is_some());
}

#[test]
fn new_dead_letter_evicts_one_dead_letter_from_the_same_namespace() {
    let calls = [vec!["env.ben"], vec!["env.ada"; 101]].concat();
    let fail = |numbers: std::ops::Range<u64>| numbers.map(|number| (number, "no".into())).collect();
    // A stored state may have more dead letters than a pupil's share allows.
    let earlier = QueueAction::settle([].into(), fail(0..101));
    let world = bramble()
        .class(&["ada", "ben"])
        .does(queued(&calls))
        .does(earlier);
    let settled = Settled {
        failed: fail(101..102),
        ..Settled::default()
    };
    let Action::Queue(QueueAction::SettleCalls { done, .. }) = settled.action(&world.state) else {
        unreachable!()
    };
    assert_eq!(done, [1].into());
}

#[test]
fn a_call_to_a_missing_function_fails_permanently_after_half_a_minute() {
    let mut leader = Leader::new(bramble().does(queued(&["gone"])));
    assert_eq!(leader.next(), [0]);
    let unknown = AttemptResponse {
        status: 404,
        by_gateway: true,
        retry_after: None,
    };
    for seconds in [10, 20] {
        assert_eq!(
            leader.finish(0, unknown),
            Verdict::Retry(Duration::from_secs(seconds))
        );
        leader.now += seconds * 1000;
        assert_eq!(leader.next(), [0]);
    }
    assert_eq!(
        leader.finish(0, unknown),
        Verdict::Failed("the function does not exist".into())
    );
}

#[test]
fn undelivered_results_block_only_their_own_function() {
    for (hanging, bytes, expected) in [("env", 0, 64), ("env", 4 << 20, 8), ("env.ada", 0, 4)] {
        let world = bramble().class(&["ada", "ben"]).does(queued(&vec![hanging; 200]));
        let mut leader = Leader::new(world);
        let mut slots = Vec::new();
        while let [number] = leader.next()[..] {
            let Leader {
                world, dispatcher, ..
            } = &mut leader;
            dispatcher.record_response(&world.state, number, OK, moment(0));
            slots.extend(dispatcher.reserve_callback(&world.state, number, bytes));
        }
        assert_eq!(slots.len(), expected, "{hanging}");
        leader.world.apply(queued(&["other", "other.ada", "other.ben"]));
        assert_eq!(leader.next().len(), 3, "{hanging}");
        leader.dispatcher.release_callback(&slots[0]);
        assert_eq!(leader.next().len(), 1, "{hanging}");
    }
}

#[test]
fn one_namespace_cannot_use_up_the_concurrent_call_limit() {
    let functions: Vec<_> = (0..200).map(|number| format!("f{number}.ada")).collect();
    let mut functions: Vec<_> = functions.iter().map(String::as_str).collect();
    functions.push("zebra.ben");
    let next = Leader::new(bramble().class(&["ada", "ben"]).does(queued(&functions))).next();
    assert!(next.len() == 17 && next.contains(&200), "{next:?}");
}

#[test]
fn dead_letters_are_evicted_from_the_function_that_has_the_most() {
    for noisy in ["misspelt.ada", "noisy.ada"] {
        let calls = [vec!["env.ada"], vec![noisy; 40]].concat();
        let world = bramble()
            .class(&["ada"])
            .deployed("env.ada")
            .deployed("noisy.ada");
        let mut world = world.does(queued(&calls));
        for number in 0..41 {
            let settled = Settled {
                failed: [(number, "no".into())].into(),
                ..Settled::default()
            };
            world.apply(settled.action(&world.state));
        }
        assert_eq!(world.state.queue().calls().count(), 32);
        assert!(world.state.queue().call(0).is_some(), "{noisy}");
    }
}

#[test]
fn retry_delays_stay_between_min_wait_and_max_wait() {
    for (waits, expected) in [
        (&[][..], [10, 20, 40, 80, 120]),
        (&[("max_wait", "30s")], [10, 20, 30, 30, 30]),
        (&[("max_wait", "2s")], [2; 5]),
        (&[("min_wait", "5m")], [300; 5]),
        (&[("min_wait", "1s"), ("max_wait", "5s")], [1, 2, 4, 5, 5]),
        (&[("min_wait", "8s"), ("max_wait", "5s")], [8; 5]),
    ] {
        let annotation = |(key, value): &(&str, &str)| format!(r#""com.openfaas.retry.{key}":"{value}""#);
        let annotations: Vec<_> = waits.iter().map(annotation).collect();
        let spec = spec(&format!(r#"env,"annotations":{{{}}}"#, annotations.join(",")));
        let policy = RetryPolicy::of(Some(&spec));
        assert_eq!(
            [1, 2, 3, 4, 5].map(|attempt| policy.evaluate(BUSY, attempt)),
            expected.map(|seconds| Verdict::Retry(Duration::from_secs(seconds))),
            "{waits:?}"
        );
    }
}
