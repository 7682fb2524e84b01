use std::collections::BTreeSet;

use api::{Memory, NodeId, sync::Phase};

use super::*;
use crate::{
    LeaderMemory, Outcome, Refusal,
    access::permissions::Role,
    functions::secrets::{Sealed, SecretName},
    leader::sync::desired,
    queue::{Dispatcher, QueuedCall, triggers},
    state::command::{Action, Expect},
    testing::{World, bramble, moment, name, pi, spec},
    views,
};

const CODE: &str = "silver-otter";

fn join(namespace: &str, name: &str) -> Action {
    Action::JoinLesson {
        code: CODE.to_owned(),
        namespace: namespace.to_owned(),
        pupil: Pupil {
            lesson: String::new(),
            name: name.to_owned(),
            colour: 3,
        },
        session: None,
        client: None,
    }
}

/// A lesson that Zoë has joined.
fn lesson() -> World {
    let quota = Quota {
        memory: Some(Memory::from_mib(256)),
        ..Quota::default()
    };
    let lesson = Lesson {
        title: "Class 4b".to_owned(),
        began: Timestamp::default(),
        by: "admin".to_owned(),
        quota,
        is_paused: false,
    };
    let code = CODE.to_owned();
    let world = bramble()
        .current_node(1)
        .does(Action::StartLesson { code, lesson });
    world.does(join("zoe", "Zoë"))
}

fn pause(paused: bool) -> Action {
    let code = CODE.to_owned();
    Action::PauseLesson { code, paused }
}

fn put_secret(namespace: &str) -> Action {
    Action::PutSecret {
        name: SecretName::new(namespace, "api-key"),
        value: Sealed::default(),
        expect: Expect::Any,
    }
}

fn refused(world: &mut World, action: Action) -> Refusal {
    match world.apply(action) {
        Outcome::Refused(refusal) => refusal,
        Outcome::Applied(_) => panic!("it was applied"),
    }
}

#[test]
fn a_pupil_has_a_namespace_with_the_quota_of_the_lesson_and_changes_things_only_there() {
    let world = lesson();
    let namespace = world.state.namespace("zoe").unwrap();
    assert_eq!(namespace.quota.memory, Some(Memory::from_mib(256)));
    assert_eq!(namespace.egress, Egress::INTERNET);
    let pupils: Vec<_> = world.state.pupils(CODE).collect();
    let zoe = Pupil {
        lesson: CODE.to_owned(),
        name: "Zoë".to_owned(),
        colour: 3,
    };
    assert_eq!(pupils, [("zoe", &zoe)]);
    let user = &world.state.users()["zoe"];
    assert_eq!(
        (user.role, &user.namespaces),
        (Role::Deployer, &Some(BTreeSet::from(["zoe".to_owned()])))
    );
    let event = world.state.activity().next_back().unwrap();
    assert_eq!(event.text, "Zoë joined the lesson Class 4b.");
}

#[test]
fn nobody_joins_under_a_name_that_somebody_else_has() {
    let mut world = lesson()
        .user("mia", Role::Viewer, None)
        .namespace("shop", Namespace::default());
    for (namespace, name, refusal) in [
        ("zoe", "Zoë", Refusal::AlreadyJoined("Zoë".to_owned())),
        ("zoe-2", "Zoë", Refusal::AlreadyJoined("Zoë".to_owned())),
        ("zoe", "Zoe", Refusal::UserExists("zoe".to_owned())),
        ("mia", "Mia", Refusal::UserExists("mia".to_owned())),
        ("shop", "Shop", Refusal::NamespaceExists("shop".to_owned())),
    ] {
        assert_eq!(refused(&mut world, join(namespace, name)), refusal);
    }
    let remove = Action::RemoveUser {
        name: "zoe".to_owned(),
    };
    let world = world.deployed("dice.zoe").does(remove).does(join("zoe", "Zoë"));
    let found = world.state.function(&name("dice.zoe"));
    assert!(found.is_some(), "whose user was removed finds all again");
}

#[test]
fn a_paused_lesson_has_no_replicas_and_wakes_for_nobody() {
    let world = lesson().deployed("dice.zoe").deployed("env").settled();
    assert_eq!(world.spread("dice.zoe"), [(1, 1)]);
    let world = world.does(pause(true)).settled().waiting("dice.zoe", 1);
    assert_eq!(
        (world.spread("dice.zoe"), world.spread("env")),
        (vec![], vec![(1, 1)])
    );
    assert_eq!(world.plan().actions, []);
    let (memory, time) = (LeaderMemory::new(&world.state, moment(0)), Timestamp::default());
    let problem = views::problem(&world.state, &memory, &name("dice.zoe"), moment(0), time);
    assert_eq!(
        problem.unwrap(),
        "It has no replicas: the lesson Class 4b is paused."
    );
    let world = world.does(pause(false)).settled();
    assert_eq!(world.spread("dice.zoe"), [(1, 1)]);
}

#[test]
fn queued_calls_and_schedules_of_a_paused_lesson_wait() {
    let call = QueuedCall {
        id: "ding".to_owned(),
        function: name("bell.zoe"),
        failed: None,
    };
    let queue = Action::QueueCalls {
        file: "1f".to_owned(),
        bytes: 1,
        calls: vec![call],
        fired: BTreeMap::new(),
    };
    let bell = r#"bell.zoe,"annotations":{"topic":"cron-function","schedule":"@every 10s"}"#;
    let world = lesson().deployed(bell).does(queue).does(pause(true));
    let mut dispatcher = Dispatcher::default();
    let mut due = |world: &World| {
        let minute = Timestamp::from_millis(60_000);
        let calls = dispatcher.next(&world.state, moment(0));
        let runs = triggers::due(&world.state, &triggers::Memory::default(), minute, "UTC").runs;
        (runs.into_iter().map(|(name, _)| name).collect(), calls)
    };
    assert_eq!(due(&world), (vec![], vec![]));
    let world = world.does(pause(false));
    assert_eq!(due(&world), (vec![name("bell.zoe")], vec![0]));
}

#[test]
fn a_lesson_ends_and_its_work_stays_or_goes() {
    for keep in [true, false] {
        let code = CODE.to_owned();
        let world = lesson()
            .deployed("dice.zoe")
            .does(pause(true))
            .does(Action::EndLesson { code, keep });
        let state = &world.state;
        assert!(state.lessons().is_empty() && state.users().is_empty());
        assert_eq!(state.namespace("zoe").is_some(), keep);
        assert_eq!(state.function(&name("dice.zoe")).is_some(), keep);
        assert_eq!(state.pupils(CODE).count(), 0);
        assert_eq!(world.settled().spread("dice.zoe").len(), usize::from(keep));
    }
}

#[test]
fn a_pupil_who_was_given_a_password_is_a_user_also_when_the_lesson_ends() {
    for keep in [true, false] {
        let code = CODE.to_owned();
        let world = lesson().user("zoe", Role::Deployer, Some("zoe"));
        let world = world.does(Action::EndLesson { code, keep });
        let left = keep.then(|| "zoe".to_owned()).into_iter().collect();
        assert_eq!(world.state.users()["zoe"].namespaces, Some(left));
    }
}

#[test]
fn a_namespace_goes_with_all_that_is_in_it_and_all_that_was_allowed_there() {
    let mut world = bramble()
        .namespace("shop", Namespace::default())
        .user("vera", Role::Deployer, Some("shop"))
        .does(put_secret("shop"))
        .does(put_secret("openfaas-fn"))
        .deployed("env.shop")
        .deployed("env");
    let remove = |name: &str| Action::RemoveNamespace {
        name: name.to_owned(),
    };
    assert_eq!(
        refused(&mut world, remove("openfaas-fn")),
        Refusal::DefaultNamespace
    );
    let mut world = world.does(remove("shop"));
    assert_eq!(world.state.functions().len(), 1);
    assert_eq!(world.state.secrets().len(), 1);
    assert_eq!(world.state.users()["vera"].namespaces, Some(BTreeSet::new()));
    let missing = Refusal::NoSuchNamespace("shop".to_owned());
    assert_eq!(refused(&mut world, remove("shop")), missing);
    assert_eq!(refused(&mut world, put_secret("shop")), missing);
    let (spec, expect) = (spec("env.shop"), Expect::Any);
    assert_eq!(refused(&mut world, Action::PutFunction { spec, expect }), missing);
}

#[test]
fn a_namespace_keeps_its_age_and_its_owner_when_it_is_changed() {
    let world = lesson();
    let before = world.state.namespace("zoe").unwrap();
    let world = world.namespace("zoe", Namespace::default());
    let after = world.state.namespace("zoe").unwrap();
    assert_eq!((after.created, &after.pupil), (before.created, &before.pupil));
    assert_eq!(after.quota, Quota::default());
}

fn reaching(egress: &str, allowed: &str) -> Namespace {
    Namespace {
        egress: egress.parse().unwrap(),
        egress_allowed: allowed.parse().unwrap(),
        ..Namespace::default()
    }
}

/// What the only replica on a node is ordered to reach.
fn ordered(world: &World, node: NodeId) -> Option<String> {
    let desired = desired(&world.state, node);
    let (_, replica) = desired.first_key_value().unwrap();
    replica.egress.as_ref().map(Egress::to_string)
}

const ASKS: &str = r#"env.shop,"annotations":{"bramble.egress":"192.168.1.20"}"#;

#[test]
fn a_function_reaches_what_it_asks_for_as_far_as_its_namespace_allows() {
    let world = bramble().current_node(1).deployed("env").settled();
    assert_eq!(ordered(&world, pi(1)), None, "everything, as always");

    let mut world = bramble().current_node(1).namespace("shop", Namespace::default());
    let (spec, expect) = (spec(ASKS), Expect::Any);
    let refusal = refused(&mut world, Action::PutFunction { spec, expect });
    assert!(
        refusal
            .to_string()
            .contains("asks for 192.168.1.20, and functions of this namespace reach no more than internet"),
        "{refusal}"
    );
    let world = world
        .namespace("shop", reaching("internet", "lan"))
        .deployed(ASKS)
        .settled();
    assert_eq!(ordered(&world, pi(1)).unwrap(), "192.168.1.20");
    let generation = world.state.generation(pi(1));
    let world = world.namespace("shop", reaching("none", "lan"));
    assert_eq!(world.state.generation(pi(1)), generation, "it is the same for it");
    let world = world.namespace("shop", reaching("internet", "none"));
    assert!(world.state.generation(pi(1)) > generation);
    assert_eq!(
        ordered(&world, pi(1)).unwrap(),
        "none",
        "it was allowed no longer"
    );
}

/// A namespace changes what its functions reach.
fn change(egress: &str) -> Action {
    Action::ChangeNamespace {
        name: "shop".to_owned(),
        namespace: reaching(egress, egress),
    }
}

#[test]
fn replicas_that_are_to_reach_something_else_are_replaced_one_by_one() {
    let mut world = (1..=3)
        .fold(bramble(), World::current_node)
        .namespace("shop", reaching("internet,lan", "internet,lan"))
        .deployed("env.shop")
        .scaled("env.shop", 3)
        .settled()
        .does(change("internet"));
    // How many of those that serve still reach everything.
    let open = |world: &World| {
        let orders = (1..=3).flat_map(|number| desired(&world.state, pi(number)));
        let ready = orders.filter(|(id, _)| world.state.is_serving(world.state.replica(*id).unwrap()));
        ready.filter(|(_, order)| order.egress.is_none()).count()
    };
    let mut seen = vec![open(&world)];
    for _ in 0..10 {
        world = world.planned();
        assert!(world.serving_versions("env.shop").len() >= 3);
        world = world.reported(Phase::Ready);
        seen.push(open(&world));
    }
    seen.dedup();
    assert_eq!(seen, [3, 2, 1, 0]);
    let function = world.state.function(&name("env.shop")).unwrap();
    assert!(function.older.is_empty() && function.older_egress.is_empty());
    let version = function.version;
    let world = world.does(change("internet"));
    assert_eq!(world.state.function(&name("env.shop")).unwrap().version, version);
}

#[test]
fn whoever_reaches_too_much_leaves_also_if_the_next_version_fails() {
    for (before, after, left) in [("internet,lan", "internet", 0), ("internet", "internet,lan", 1)] {
        let world = bramble()
            .current_node(1)
            .namespace("shop", reaching(before, before))
            .deployed("env.shop")
            .settled()
            .does(change(after))
            .planned()
            .reported(Phase::Failing)
            .planned();
        assert_eq!(
            world.serving_versions("env.shop").len(),
            left,
            "{before} to {after}"
        );
    }
}

#[test]
fn a_node_that_cannot_limit_what_functions_reach_runs_none_of_such_a_namespace() {
    let world = bramble()
        .nodes(1)
        .namespace("shop", Namespace::default())
        .deployed("env.shop")
        .planned();
    assert_eq!(world.spread("env.shop"), []);
    let plan = world.plan();
    let reason = plan.refusals[&name("env.shop")][&pi(1)].to_string();
    assert!(reason.contains("too old for this function"), "{reason}");
    assert_eq!(world.current_node(2).planned().spread("env.shop"), [(2, 1)]);
}
