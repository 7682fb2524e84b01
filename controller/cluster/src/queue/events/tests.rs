use std::collections::BTreeSet;

use api::{
    Message,
    encoding::versioned::{decode, encode},
};

use super::*;
use crate::{
    BackupAction, FunctionAction, LessonAction, NodeAction, QueueAction,
    access::shares::{Resource, share},
    backup,
    functions::data::FileChanges,
    queue::{QueuedCall, triggers},
    state::command::Expect,
    testing::{World, bramble, moment, name, pi, spec},
};

fn on(function: &str, events: &str) -> String {
    format!(r#"{function},"annotations":{{"bramble.events":"{events}"}}"#)
}

/// Returns the batch's action. Each call has its event's number as its id.
fn action(state: &State, batch: &Batch) -> QueueAction {
    let queued = |call: &Call| QueuedCall::new(call.event.number.to_string(), call.function.clone());
    batch.action(
        state,
        "file".to_owned(),
        1,
        batch.calls.iter().map(queued).collect(),
        Timestamp::default(),
    )
}

/// Runs one pass of the leader, and returns its batches merged into one.
fn pass(world: &mut World, guard: &mut LoopGuard, second: u64) -> Batch {
    let (mut all, now) = (Batch::default(), moment(second * 1000));
    guard.expire(&world.state, now);
    for batch in plan(&world.state, guard) {
        world.apply(action(&world.state, &batch)).into_result().unwrap();
        guard.record(&world.state, &batch, now);
        all.calls.extend(batch.calls);
        all.dropped.extend(batch.dropped);
    }
    all
}

/// Delivers the waiting events, and describes each call.
fn deliver(world: &mut World) -> Vec<String> {
    let calls = pass(world, &mut LoopGuard::default(), 0).calls;
    assert!(world.state.queue.events.pending.is_empty());
    calls
        .iter()
        .map(|call| format!("{} {}", call.function.name(), call.kind().name()))
        .collect()
}

fn queue_calls(function: &str, count: u64) -> QueueAction {
    QueueAction::QueueCalls {
        file: "other".to_owned(),
        bytes: 1,
        calls: (0..count)
            .map(|id| QueuedCall::new(id.to_string(), name(function)))
            .collect(),
        fired: BTreeMap::new(),
    }
}

#[test]
fn events_without_a_subscriber_are_not_stored() {
    let world = bramble()
        .nodes(2)
        .down(2)
        .deployed(&on("alarm", "node.lost"))
        .up(2)
        .deployed("env");
    assert_eq!(world.state.queue.events, Outbox::default());
    assert!(plan(&world.state, &LoopGuard::default()).is_empty());
}

#[test]
fn a_new_subscriber_gets_no_earlier_events() {
    let world = bramble()
        .nodes(2)
        .deployed(&on("first", "node.lost"))
        .deployed(&on("second", "node.*"))
        .down(2);
    let world = world.does(FunctionAction::RemoveFunction { name: name("second") });
    let mut world = world.deployed(&on("second", "node.*")).up(2);
    assert_eq!(deliver(&mut world), ["first node.lost", "second node.returned"]);
}

#[test]
fn a_restored_subscriber_gets_only_new_events() {
    let old = bramble().deployed(&on("audit", "*")).deployed("env").build();
    let restore = BackupAction::Restore {
        revision: old.revision(),
        items: backup::items(&old),
    };
    let mut world = bramble().nodes(2).does(restore).down(2);
    assert_eq!(deliver(&mut world), ["audit node.lost"]);
}

#[test]
fn only_edits_by_users_emit_a_deployed_event() {
    let source = |code: &str| -> Arc<api::functions::source::Source> {
        serde_json::from_value(serde_json::json!({"runtime": "shell", "files": {"handler.sh": code}}))
            .unwrap()
    };
    let mut world = bramble().deployed(&on("audit", "*"));
    for code in ["echo 1", "echo 2", "echo 3"] {
        world = world.does(FunctionAction::DeploySource {
            spec: spec("bell"),
            source: source(code),
            expect: Expect::Any,
        });
    }
    for (code, by_run) in [("echo 4", false), ("echo 5", true)] {
        let based_on = world.state.revision().0;
        let changes = FileChanges {
            source: Some(source(code)),
            data: BTreeMap::new(),
            by_run,
            ..FileChanges::default()
        };
        world = world.does(FunctionAction::ChangeFiles {
            name: name("bell"),
            based_on,
            changes,
        });
    }
    assert_eq!(deliver(&mut world), ["audit function.deployed"; 4]);
}

#[test]
fn every_node_status_change_emits_an_event_with_the_node_name() {
    let world = bramble().pi(1).deployed(&on("alarm", "node.*")).pi(2);
    let node = world.state.node_name(pi(2));
    let world = world.down(2).up(2).down(2).up(2).ordered_off(&[2]).down(2);
    let mut world = world.does(NodeAction::RemoveNode { id: pi(2) });
    assert!(
        world
            .state
            .queue
            .events
            .pending
            .iter()
            .all(|event| event.subject.node.as_ref() == Some(&node))
    );
    let expected = [
        "joined", "lost", "returned", "lost", "returned", "stopped", "removed",
    ];
    assert_eq!(
        deliver(&mut world),
        expected.map(|kind| format!("alarm node.{kind}"))
    );
}

#[test]
fn a_function_gets_events_about_others_but_not_about_itself() {
    let mut world = bramble();
    for (function, deployment) in [("audit", on("audit", "*")), ("env", "env".to_owned())] {
        let function = name(function);
        world = world.deployed(&deployment);
        for text in [
            format!("The function {function} reported an error: 500"),
            format!("Calls to {function} are succeeding again."),
        ] {
            world = world.does(NodeAction::note_about(&function, text.into()));
        }
    }
    world = world.does(FunctionAction::RemoveFunction { name: name("env") });
    let expected = ["deployed", "failing", "recovered", "removed"];
    assert_eq!(
        deliver(&mut world),
        expected.map(|kind| format!("audit function.{kind}"))
    );
}

#[test]
fn each_event_is_queued_once_when_commands_are_lost_delayed_or_repeated() {
    for seed in 0..50 {
        let mut random = fastrand::Rng::with_seed(seed);
        let world = bramble().nodes(2).lesson(&["ada"]);
        let mut world = world
            .deployed(&on("all", "node.*"))
            .deployed(&on("lost.ada", "node.lost"));
        let (mut proposed, mut losses) = (Vec::new(), 0);
        for _ in 0..60 {
            match random.u8(..10) {
                0..3 => (world, losses) = (world.down(2).up(2), losses + 1),
                3..6 => proposed.extend(
                    plan(&world.state, &LoopGuard::default())
                        .iter()
                        .map(|batch| action(&world.state, batch)),
                ),
                6 => world.state = decode(&encode(&world.state)).unwrap(),
                _ => {
                    _ = random
                        .choice(&proposed)
                        .map(|action: &QueueAction| world.apply(action.clone()))
                }
            }
        }
        deliver(&mut world);
        let calls: Vec<_> = world
            .state
            .queue
            .calls()
            .map(|(_, call, _)| (&call.function, &call.id))
            .collect();
        assert_eq!(calls.len(), 3 * losses, "seed {seed}");
        assert_eq!(BTreeSet::from_iter(&calls).len(), calls.len(), "seed {seed}");
    }
}

#[test]
fn events_in_a_trigger_loop_are_dropped_until_a_quiet_period() {
    type Reaction = fn(&Call) -> Vec<String>;
    let each_other: Reaction = |call| vec![on(call.function.name(), "function.deployed")];
    let a_third: Reaction = |_| vec!["env".to_owned()];
    let new_names: Reaction =
        |call| Vec::from_iter((call.function.name() == "a").then(|| format!("f{}", call.event.number)));
    for (deploys, max_rounds) in [(each_other, 11), (a_third, 7), (new_names, 100)] {
        let mut world = bramble()
            .deployed(&on("a", "function.deployed"))
            .deployed(&on("b", "function.deployed"));
        deliver(&mut world);
        world = world.deployed("env");
        let mut guard = LoopGuard::default();
        for round in 0.. {
            assert!(round <= max_rounds);
            let batch = pass(&mut world, &mut guard, round * 20);
            if batch.calls.is_empty() {
                assert!(batch.dropped[0].1.contains("repeated too often"));
                world = world.deployed("env");
                // The earlier calls are still being retried.
                guard.expire(&world.state, moment(9_000_000));
                world = world.deployed(&on("a", "function.deployed"));
                assert!(!plan(&world.state, &guard)[0].dropped.is_empty());
                let done = (0..world.state.queue.next).collect();
                world = world.does(QueueAction::settle(done, BTreeMap::new()));
                assert_eq!(pass(&mut world, &mut guard, 9060).calls.len(), 3);
                break;
            }
            for function in batch.calls.iter().flat_map(deploys) {
                world = world.deployed(&function);
            }
        }
    }
}

#[test]
fn failed_call_handlers_do_not_trigger_each_other() {
    let world = bramble()
        .deployed(&on("a", "call.failed"))
        .deployed(&on("b", "call.failed"));
    let fail = |numbers: Range<u64>| {
        QueueAction::settle(
            BTreeSet::new(),
            numbers.map(|number| (number, Message::from("500"))).collect(),
        )
    };
    let mut world = world.does(queue_calls("env", 1)).does(fail(0..1));
    assert_eq!(deliver(&mut world), ["a call.failed", "b call.failed"]);
    assert!(deliver(&mut world.does(fail(1..3))).is_empty());
}

#[test]
fn only_events_beyond_the_outbox_capacity_are_dropped() {
    for (events, dropped) in [(MAX_PENDING, 0), (MAX_PENDING + 1, 1)] {
        let world = bramble().deployed(&on("audit", "*"));
        let mut world = (0..events).fold(world, |world, _| world.deployed("env"));
        let batch = pass(&mut world, &mut LoopGuard::default(), 0);
        assert_eq!((batch.calls.len(), batch.dropped.len()), (MAX_PENDING, dropped));
    }
}

/// Returns a class in which the teacher and two pupils subscribe to everything.
fn class() -> World {
    let mut world = bramble().nodes(2).lesson(&["ada", "bob"]);
    for function in ["ada.ada", "bob.bob", "teacher"] {
        world = world.deployed(&on(function, "*"));
    }
    deliver(&mut world);
    world
}

#[test]
fn events_about_private_functions_reach_only_the_owner() {
    let mut world = class().deployed("dice.ada");
    assert_eq!(
        deliver(&mut world),
        ["ada function.deployed", "teacher function.deployed"]
    );
    let change = serde_json::from_str(r#"{"is_private":true}"#).unwrap();
    world = world.does(LessonAction::ChangeClass {
        code: "class".to_owned(),
        change,
    });
    assert_eq!(
        deliver(&mut world.deployed("dice.ada")),
        ["ada function.deployed"]
    );
}

#[test]
fn pupils_do_not_hear_of_problems_with_apps() {
    use api::nodes::sensors::Severity;

    use crate::{ProblemAction, problems::Problem, roles::Role, views::restricted};

    for (key, title_id, is_shared) in [
        ("app-stopped:marks", "problems.app-stopped", false),
        ("no-leader", "problems.no-leader", true),
    ] {
        let title = Message::new(title_id, "Trouble".to_owned(), Vec::new());
        let texts = [title, Message::default(), Message::default()];
        let mut world = class()
            .user("head", Role::Admin, None)
            .does(ProblemAction::RecordProblems {
                began: vec![Problem::new(key, Severity::Serious, "/ui/", texts)],
                ended: vec![key.to_owned()],
            });
        let calls = deliver(&mut world);
        let activity = restricted::events(&world.state);
        let heard = |function: &str, user: &str| {
            let seen = restricted::seen_by(&activity, &world.state, user);
            [
                calls.iter().filter(|call| call.starts_with(function)).count(),
                seen.iter().filter(|entry| entry.text.contains("Trouble")).count(),
            ]
        };
        assert_eq!(heard("teacher", "head"), [2, 2], "{key}");
        assert_eq!(heard("ada", "ada"), [if is_shared { 2 } else { 0 }; 2], "{key}");
    }
}

#[test]
fn events_about_lesson_tasks_are_not_delivered() {
    let mut world = class().deployed(r#"quiz,"annotations":{"bramble.task":"true"}"#);
    world = world.does(FunctionAction::RemoveFunction { name: name("quiz") });
    assert_eq!(plan(&world.state, &LoopGuard::default()).len(), 1);
    assert!(deliver(&mut world).is_empty());
}

#[test]
fn a_closed_class_gets_no_events() {
    let change = serde_json::from_str(r#"{"is_closed":true}"#).unwrap();
    let world = class().does(LessonAction::ChangeClass {
        code: "class".to_owned(),
        change,
    });
    assert_eq!(deliver(&mut world.down(2)), ["teacher node.lost"]);
}

#[test]
fn events_are_dropped_only_for_the_namespace_whose_queue_is_full() {
    let world = class();
    let room = share(&world.state, "ada", Resource::QueuedCalls);
    let mut world = world.does(queue_calls("ada.ada", room - 1)).down(2).up(2);
    let batch = pass(&mut world, &mut LoopGuard::default(), 0);
    assert_eq!((batch.calls.len(), batch.dropped.len()), (5, 1));
    assert_eq!(batch.dropped[0].0, name("ada.ada"));
}

#[test]
fn dormant_event_trigger_needs_a_redeploy() {
    let mut spec = spec(&on("alarm", "*"));
    Arc::make_mut(&mut spec).events.clear();
    let state = bramble()
        .does(FunctionAction::PutFunction {
            spec,
            expect: Expect::Any,
        })
        .deployed("env")
        .build();
    let clock = triggers::Clock {
        now: Timestamp::default(),
        zone: "UTC",
        is_restored: false,
    };
    let status = triggers::trigger(&state, &triggers::Memory::default(), &name("alarm"), clock);
    assert!(status.unwrap().problem.unwrap().contains("redeploy"));
}
