use api::{Cpu, Memory, Quota, Timestamp, ToMessage};

use crate::{
    FunctionAction, LeaderMemory, Outcome, PlacementAction, Refusal,
    access::namespaces::Namespace,
    state::{action::Action, command::Expect},
    testing::{World, bramble, moment, name, spec},
    views,
};

const NONE: Quota = Quota {
    functions: None,
    replicas: None,
    memory: None,
    cpu: None,
};

fn limited(world: World, quota: Quota) -> World {
    let namespace = Namespace {
        quota,
        ..Namespace::default()
    };
    world.namespace("shop", namespace)
}

/// Tries to deploy `function`, and returns the error message if the quota does not allow it.
fn refused(world: &mut World, function: &str) -> Option<String> {
    let (spec, expect) = (spec(function), Expect::Any);
    match world.apply(FunctionAction::PutFunction { spec, expect }) {
        Outcome::Refused(Refusal::Quota(sentence)) => Some(sentence.into()),
        Outcome::Applied(_) => None,
        other => panic!("{other}"),
    }
}

#[test]
fn quota_error_states_the_limit_and_the_amount_needed() {
    for (quota, expected) in [
        (
            Quota {
                functions: Some(1),
                ..NONE
            },
            "1 function, but would need 2 functions",
        ),
        (
            Quota {
                replicas: Some(1),
                ..NONE
            },
            "1 replica, but would need 2 replicas",
        ),
        (
            Quota {
                memory: Some(Memory::from_mib(100)),
                ..NONE
            },
            "100 MiB of memory, but would need 128 MiB of memory",
        ),
        (
            Quota {
                cpu: Some(Cpu::from_millis(60)),
                ..NONE
            },
            "0.06 cores of CPU, but would need 0.1 cores of CPU",
        ),
    ] {
        let mut world = limited(bramble(), quota).deployed("one.shop");
        let reason = refused(&mut world, "two.shop").unwrap();
        assert!(
            reason.starts_with(&format!("namespace shop has a quota of {expected}: ")),
            "{reason}"
        );
        assert!(reason.ends_with("ask an admin for a larger quota"), "{reason}");
        assert_eq!(refused(&mut world, "one.shop"), None, "it already exists");
        assert_eq!(refused(&mut world, "two"), None, "it is in another namespace");
    }
}

#[test]
fn replicas_that_request_no_resources_still_count_towards_the_quota() {
    let quota = Quota {
        memory: Some(Memory::from_mib(32)),
        cpu: Some(Cpu::from_millis(20)),
        ..NONE
    };
    let nothing = |name: &str| format!(r#"{name}.shop,"requests":{{"memory":"0","cpu":"0"}}"#);
    let mut world = limited(bramble(), quota)
        .deployed(&nothing("one"))
        .deployed(&nothing("two"));
    let reason = refused(&mut world, &nothing("three")).unwrap();
    assert!(
        reason.contains("32 MiB of memory, but would need 48 MiB of memory"),
        "{reason}"
    );
}

#[test]
fn memory_limit_and_request_are_adjusted_under_a_memory_quota() {
    let quota = Quota {
        memory: Some(Memory::from_mib(256)),
        ..NONE
    };
    let world = limited(bramble(), quota);
    let mib = |memory: Memory| memory.bytes() >> 20;
    for (function, expected) in [
        ("env.shop", (Some(128), 64)),
        (r#"env.shop,"requests":{"memory":"16Mi"}"#, (Some(128), 16)),
        (r#"env.shop,"requests":{"memory":"200Mi"}"#, (Some(200), 200)),
        (r#"env.shop,"limits":{"memory":"0"}"#, (Some(128), 64)),
        (r#"env.shop,"limits":{"memory":"64Mi"}"#, (Some(64), 64)),
        (
            r#"env.shop,"limits":{"memory":"4Gi"},"requests":{"memory":"16Mi"}"#,
            (Some(4096), 4096),
        ),
        (r#"env.shop,"image":"bramble/python""#, (Some(128), 24)),
        ("env", (None, 64)),
    ] {
        let (spec, expect) = (spec(function), Expect::Any);
        let Action::Function(FunctionAction::PutFunction { spec, .. }) = world
            .state
            .adjust_for_quota(Action::Function(FunctionAction::PutFunction { spec, expect }))
        else {
            panic!("the kind of action has changed");
        };
        let limit = spec.memory_limit().map(mib);
        assert_eq!((limit, mib(spec.memory_request())), expected, "{function}");
    }
}

#[test]
fn lowering_a_quota_keeps_existing_usage_but_blocks_growth() {
    let replicas = |max| Quota {
        replicas: Some(max),
        ..NONE
    };
    let world = limited(bramble(), replicas(4))
        .deployed("env.shop")
        .scaled("env.shop", 4);
    let mut world = limited(world, replicas(1))
        .deployed("env.shop")
        .scaled("env.shop", 4)
        .scaled("env.shop", 3);
    let more = PlacementAction::scale(name("env.shop"), 4, "");
    assert!(matches!(world.apply(more), Outcome::Refused(Refusal::Quota(_))));
    assert_eq!(world.state.used("shop").replicas, Some(3));
}

#[test]
fn sleeping_function_is_not_woken_if_the_quota_is_used_up() {
    let quota = Quota {
        replicas: Some(1),
        ..NONE
    };
    let world = limited(bramble().pi(1), quota)
        .deployed("one.shop")
        .scaled("one.shop", 0)
        .deployed("two.shop")
        .settled()
        .waiting("one.shop");
    assert_eq!(world.plan().actions, []);
    let memory = LeaderMemory::new(&world.state, moment(0));
    let problem = |function| {
        let time = Timestamp::default();
        views::problem(&world.state, &memory, &name(function), time)
    };
    let reason = problem("one.shop").unwrap();
    assert!(
        reason.starts_with("It has no replicas: namespace shop has a quota of 1 replica"),
        "{reason}"
    );
    assert_eq!(problem("two.shop"), None);
    let plan = world.scaled("two.shop", 0).plan();
    let wakes = |action: &Action| {
        matches!(
            action,
            Action::Placement(PlacementAction::ScaleFunction { replicas: 1, .. })
        )
    };
    assert!(plan.actions.iter().any(wakes), "there is room again");
}

#[test]
fn forwarded_quota_error_is_still_translatable() {
    let quota = Quota {
        functions: Some(0),
        ..NONE
    };
    let world = limited(bramble(), quota);
    let (spec, expect) = (spec("env.shop"), Expect::Any);
    let command =
        crate::Command::by_bramble(Timestamp::default(), FunctionAction::PutFunction { spec, expect });
    let refusal = world
        .state
        .clone()
        .apply(command.clone())
        .into_result()
        .unwrap_err();
    let id = |refusal: Refusal| {
        refusal
            .with_message_id(&world.state, command.clone())
            .message()
            .id()
            .cloned()
    };

    assert_eq!(
        id(Refusal::Quota(refusal.to_string().into())).unwrap().id,
        "quota.exceeded"
    );
    assert_eq!(id(Refusal::Quota("in another version's words".into())), None);
}
