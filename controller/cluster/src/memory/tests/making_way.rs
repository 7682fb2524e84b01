use super::*;

/// Starts `b` and then `a` in `namespace`, and lets both become idle.
fn with_two_idle(world: World, namespace: &str) -> Leader {
    ["b", "a"].iter().fold(Leader::new(world), |leader, function| {
        leader
            .deploy(&cached(&format!("{function}.{namespace}"), 230))
            .run(3)
    })
}

/// Returns a pupil whose two replicas are used up, and whose `c` and `d` are asleep.
fn full_quota() -> Leader {
    let world = nodes(1).lesson(&["zoe"]).deployed("c.zoe").deployed("d.zoe");
    let mut world = world.scaled("c.zoe", 0).scaled("d.zoe", 0);
    Arc::make_mut(world.state.namespaces.get_mut("zoe").unwrap())
        .quota
        .replicas = Some(2);
    with_two_idle(world, "zoe")
}

/// Returns a node whose slots are all taken.
fn full_slots() -> Leader {
    Leader::new((0..350).fold(nodes(1), |world, number| {
        world.deployed(&cached(&format!("f{number}"), 24))
    }))
}

#[test]
fn the_least_recently_used_function_makes_way_within_a_quota() {
    let mut leader = full_quota();
    leader.called.push("c.zoe");
    assert_eq!(leader.problem("c.zoe"), None);
    assert_eq!(leader.pass().pass().placed(), ["a", "c"]);

    let mut leader = full_quota();
    leader.called = vec!["c.zoe", "d.zoe"];
    assert_eq!(leader.pass().pass().placed(), ["c", "d"]);
}

#[test]
fn a_handout_that_never_sleeps_makes_way_within_a_quota() {
    let copies = vec!["a.zoe".parse().unwrap()];
    let world = nodes(1).lesson(&["zoe"]).deployed("c.zoe").scaled("c.zoe", 0);
    let mut world = world.does(crate::TaskAction::MarkHandouts { copies });
    Arc::make_mut(world.state.namespaces.get_mut("zoe").unwrap())
        .quota
        .replicas = Some(1);
    let awake = r#"a.zoe,"labels":{"com.openfaas.scale.zero":"false"}"#;
    let mut leader = Leader::new(world).deploy(awake).run(3);
    leader.called.push("c.zoe");
    assert_eq!(leader.pass().pass().placed(), ["c"]);
}

#[test]
fn running_work_keeps_its_quota_and_the_caller_learns_why() {
    let mut leader = full_quota();
    leader.occupy("a.zoe");
    leader.occupy("b.zoe");
    leader.called.push("c.zoe");
    let leader = leader.run(4);
    assert_eq!(leader.placed(), ["b", "a"]);
    assert!(leader.problem("c.zoe").unwrap().contains("quota of 2 replicas"));
}

#[test]
fn idle_functions_make_way_only_for_a_deployment_that_can_fit() {
    let Leader {
        world,
        mut memory,
        ms,
        ..
    } = full_quota();
    let large = spec(r#"new.zoe,"labels":{"com.openfaas.scale.min":"3"}"#);
    assert_eq!(
        memory.make_way_for(&world.state, &large, moment(ms)),
        Some(vec![])
    );
    let actions = memory
        .make_way_for(&world.state, &spec("new.zoe"), moment(ms))
        .unwrap();
    let world = actions.into_iter().fold(world, World::does).deployed("new.zoe");
    assert_eq!(Leader::new(world).placed(), ["a", "new"]);
}

#[test]
fn making_way_takes_longer_if_no_call_is_waiting() {
    let leader = full_slots().deploy(&cached("new", 24)).run(5);
    assert_eq!(leader.world.spread("new"), []);
    assert_eq!(leader.run(8).world.spread("new"), [(1, 1)]);
}

#[test]
fn the_freed_memory_goes_to_the_call_that_has_waited_longest() {
    for [first, second] in [["x", "y"], ["y", "x"]] {
        let world = nodes(1)
            .deployed(&reserved("a", 460))
            .deployed(&reserved("b", 230));
        let leader = Leader::new(world)
            .deploy(&reserved("x", 230))
            .deploy(&reserved("y", 230));
        let world = leader.world.waiting(first).waiting(second).scaled("b", 0);
        assert_eq!(Leader::new(world).placed(), ["a", first]);
    }
}

#[test]
fn an_idle_function_gives_up_its_slot() {
    let mut leader = full_slots().deploy(&cached("new", 24)).run(2);
    assert_eq!(
        (leader.world.spread("new"), leader.problem("new")),
        (vec![], None)
    );
    leader.called.push("new");
    let leader = leader.run(1);
    assert_eq!(
        (leader.world.spread("new"), leader.placed().len()),
        (vec![(1, 1)], 350)
    );
}

#[test]
fn a_handler_without_a_client_keeps_its_function_awake() {
    let world = nodes(1).deployed("a").deployed("b");
    let mut leader = Leader::new(world.does(crate::SettingsAction::SetSleep { after_s: Some(5) }));
    leader.occupy("a");
    assert_eq!(leader.run(10).placed(), ["a"]);
}
