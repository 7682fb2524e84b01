use std::time::Duration;

use api::leader::{
    sync::{FunctionCounters, Routes},
    totals::FunctionTotals,
};

use super::*;
use crate::{
    FunctionAction, LeaderAction, Outcome, SettingsAction,
    testing::{World, bramble, counters, facts, generation, ids, moment, name, pi, report},
};

fn actions_for(world: &World, number: u128, request: &SyncRequest) -> Result<Vec<Action>, NotAdmitted> {
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    receive(&world.state, &mut memory, pi(number), request, moment(100))
}

fn single_action(actions: Result<Vec<Action>, NotAdmitted>) -> Action {
    let mut actions = actions.unwrap();
    assert_eq!(actions.len(), 1, "{actions:?}");
    actions.remove(0)
}

#[test]
fn an_idle_node_causes_no_writes() {
    let world = bramble().nodes(2).deployed("env").settled();
    assert_eq!(actions_for(&world, 1, &report(&world.state, 1)), Ok(vec![]));
}

#[test]
fn an_unknown_node_with_a_valid_certificate_is_admitted() {
    let world = bramble();
    let action = single_action(actions_for(&world, 7, &report(&world.state, 7)));
    assert_eq!(
        action,
        Action::Node(NodeAction::AdmitNode {
            id: pi(7),
            facts: Box::new(facts(7, 924)),
            controller: false,
            awaited: false,
        })
    );
    assert_eq!(
        orders_if_changed(&world.state, pi(7), &report(&world.state, 7)),
        None,
        "the request is held until admission"
    );
}

#[test]
fn report_from_a_removed_node_is_rejected() {
    let world = bramble().nodes(2).does(NodeAction::RemoveNode { id: pi(2) });
    assert_eq!(actions_for(&world, 2, &report(&world.state, 2)), Err(NotAdmitted));
}

#[test]
fn a_node_that_reports_again_is_marked_as_up() {
    let world = bramble().nodes(2).down(2);
    let action = single_action(actions_for(&world, 2, &report(&world.state, 2)));
    assert_eq!(
        action,
        Action::Node(NodeAction::MarkNode {
            id: pi(2),
            phase: NodePhase::Up
        })
    );
}

#[test]
fn changed_node_details_are_committed_only_once() {
    let world = bramble().nodes(1);
    let mut request = report(&world.state, 1);
    request.facts.version = "9.0.0".to_owned();
    let action = single_action(actions_for(&world, 1, &request));
    let world = world.does(action);
    assert_eq!(actions_for(&world, 1, &request), Ok(vec![]));
}

#[test]
fn replica_phase_changes_are_committed_but_progress_messages_are_not() {
    let world = bramble().nodes(1).deployed("env").planned();
    let mut request = report(&world.state, 1);
    let replicas = request.replicas.as_mut().unwrap();
    replicas.get_mut(&ReplicaId(1)).unwrap().reason = "41 % of the image fetched".into();
    assert_eq!(actions_for(&world, 1, &request), Ok(vec![]));
    let replicas = request.replicas.as_mut().unwrap();
    replicas.get_mut(&ReplicaId(1)).unwrap().phase = Phase::Ready;
    let action = single_action(actions_for(&world, 1, &request));
    let world = world.does(action);
    assert_eq!(world.serving_versions("env").len(), 1);
}

#[test]
fn replica_missing_from_a_report_no_longer_counts_as_serving() {
    let world = bramble().nodes(1).deployed("env").settled();
    let mut request = report(&world.state, 1);
    request.replicas = Some(BTreeMap::new());
    let action = single_action(actions_for(&world, 1, &request));
    let world = world.does(action);
    assert!(world.serving_versions("env").is_empty());
    assert_eq!(world.state.replicas().len(), 1, "it is still desired there");
}

#[test]
fn a_report_without_a_replica_list_changes_nothing() {
    let world = bramble().nodes(1).deployed("env").settled();
    let mut request = report(&world.state, 1);
    request.replicas = None;
    assert_eq!(actions_for(&world, 1, &request), Ok(vec![]));
}

#[test]
fn outdated_report_does_not_remove_a_draining_replica() {
    let before = bramble().nodes(1).deployed("env").settled();
    let mut late = report(&before.state, 1);
    late.replicas = Some(BTreeMap::new());
    let world = before.scaled("env", 0).planned();
    assert_eq!(
        actions_for(&world, 1, &late),
        Ok(vec![]),
        "the agent may not have the order yet"
    );
    late.generation = None;
    assert_eq!(
        actions_for(&world, 1, &late),
        Ok(vec![]),
        "a restarted agent has no orders yet"
    );
    let action = single_action(actions_for(&world, 1, &report(&world.state, 1)));
    assert_eq!(
        action,
        Action::Placement(PlacementAction::ReplicaPhases {
            node: pi(1),
            changes: [].into(),
            gone: ids([1])
        })
    );
    assert!(world.does(action).state.replicas().is_empty());
}

#[test]
fn unknown_replicas_in_a_report_are_ignored() {
    let world = bramble().nodes(1).deployed("env").settled();
    let mut request = report(&world.state, 1);
    let replicas = request.replicas.as_mut().unwrap();
    let stray = replicas[&ReplicaId(1)].clone();
    replicas.insert(ReplicaId(99), stray);
    assert_eq!(actions_for(&world, 1, &request), Ok(vec![]));
}

#[test]
fn calls_are_counted_once_despite_restarts_and_late_reports() {
    let world = bramble().nodes(1).deployed("env").settled();
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let mut total_after = |incarnation: u64, ended: u64| {
        let mut request = report(&world.state, 1);
        request.incarnation = incarnation;
        request.counters = vec![counters("env", ended, 0)];
        receive(&world.state, &mut memory, pi(1), &request, moment(100)).unwrap();
        memory.totals.total(&world.state, &name("env"))
    };
    assert_eq!(total_after(70, 10), 10);
    assert_eq!(total_after(31, 4), 14, "a different process on the node");
    assert_eq!(total_after(70, 9), 14, "a late report from the first process");
    assert_eq!(total_after(31, 5), 15);
    assert_eq!(total_after(99, 1), 16);
    assert_eq!(total_after(50, 1), 17);
    assert_eq!(total_after(50, 3), 19);
}

#[test]
fn waiting_calls_are_counted_only_on_nodes_that_are_up() {
    let mut world = bramble().nodes(2).deployed("env");
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    for number in [1, 2] {
        let mut request = report(&world.state, number);
        request.counters = vec![counters("env", 0, 3)];
        receive(&world.state, &mut memory, pi(number), &request, moment(1)).unwrap();
    }
    assert_eq!(memory.waiting(&world.state), [(name("env"), 6)].into());
    world = world.down(2);
    assert_eq!(memory.waiting(&world.state), [(name("env"), 3)].into());
}

#[test]
fn already_served_call_does_not_wake_a_sleeping_function() {
    let mut world = bramble().nodes(1).deployed("env").settled();
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let mut request = report(&world.state, 1);
    request.counters = vec![counters("env", 0, 1)];
    receive(&world.state, &mut memory, pi(1), &request, moment(1)).unwrap();
    memory.forget_served(&world.state);
    world = world.scaled("env", 0).settled();
    assert_eq!(memory.waiting(&world.state), [].into());
    // A later call wakes the function.
    receive(&world.state, &mut memory, pi(1), &request, moment(2)).unwrap();
    memory.forget_served(&world.state);
    assert_eq!(memory.waiting(&world.state), [(name("env"), 1)].into());
}

#[test]
fn up_to_date_agent_gets_only_a_heartbeat() {
    let world = bramble().nodes(1).deployed("env").settled();
    let request = report(&world.state, 1);
    assert_eq!(orders_if_changed(&world.state, pi(1), &request), None);
    let orders = orders_now(&world.state, pi(1), &request).unwrap();
    assert_eq!((orders.desired, orders.routes), (None, None));
}

#[test]
fn newly_started_agent_receives_its_replicas_and_all_routes() {
    let world = bramble().nodes(1).deployed("env").settled();
    let mut request = report(&world.state, 1);
    (request.generation, request.routes) = (None, None);
    let orders = orders_if_changed(&world.state, pi(1), &request).unwrap();
    let desired = orders.desired.unwrap();
    assert_eq!(desired.keys().copied().collect::<BTreeSet<_>>(), ids([1]));
    assert_eq!(desired[&ReplicaId(1)].spec.name, name("env"));
    assert_eq!(orders.routes.unwrap(), routes(&world.state));
}

#[test]
fn agent_that_is_ahead_of_the_leader_gets_no_orders() {
    let world = bramble().nodes(1).deployed("env").settled();
    let mut request = report(&world.state, 1);
    request.generation = Some(generation(2, 1));
    request.routes = Some(generation(2, 1));
    assert_eq!(orders_if_changed(&world.state, pi(1), &request), None);
}

#[test]
fn draining_replicas_are_omitted_from_desired_state_and_routes() {
    let world = bramble()
        .nodes(1)
        .deployed("env")
        .settled()
        .scaled("env", 0)
        .planned();
    assert!(desired(&world.state, pi(1)).is_empty());
    let Routes { functions, .. } = routes(&world.state);
    assert!(functions[&name("env")].ready.is_empty());
}

#[test]
fn old_and_new_replicas_get_their_own_specs_during_a_rollout() {
    let world = bramble()
        .nodes(2)
        .deployed(r#"env,"envVars":{"A":"1"}"#)
        .settled();
    let world = world.deployed(r#"env,"envVars":{"A":"2"}"#).planned();
    let all = [desired(&world.state, pi(1)), desired(&world.state, pi(2))];
    let values: Vec<_> = all
        .iter()
        .flat_map(|desired| desired.values())
        .map(|d| d.spec.env["A"].as_str())
        .collect();
    assert_eq!(values, ["1", "2"]);
}

/// Returns a report from Pi `number` with `ended` finished calls to the function `env`. `incarnation` identifies the
/// reporting process.
fn invoked(state: &State, number: u128, incarnation: u64, ended: u64) -> SyncRequest {
    let mut request = report(state, number);
    request.incarnation = incarnation;
    request.counters = vec![FunctionCounters {
        created: Some(state.function(&name("env")).unwrap().created),
        ..counters("env", ended, 0)
    }];
    request
}

#[test]
fn new_leader_recovers_call_totals_from_any_node() {
    let world = bramble().nodes(3).deployed("env");
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let total = |memory: &LeaderMemory| memory.totals.total(&world.state, &name("env"));
    for (pi_number, incarnation, ended) in [(1, 11, 100), (2, 21, 10), (2, 22, 1)] {
        let request = invoked(&world.state, pi_number, incarnation, ended);
        receive(&world.state, &mut memory, pi(pi_number), &request, moment(1)).unwrap();
    }
    assert_eq!(total(&memory), 111);

    let sent = memory.totals.unsaved(&world.state);
    let mut next = LeaderMemory::new(&world.state, moment(0));
    for _ in 0..2 {
        let mut request = invoked(&world.state, 3, 31, 5);
        request.totals = sent.clone();
        receive(&world.state, &mut next, pi(3), &request, moment(1)).unwrap();
        assert_eq!(total(&next), 116);
    }
    next.renew(&world.state, moment(2));
    assert_eq!(total(&next), 116, "the totals survive a re-election");
}

#[test]
fn recreated_function_starts_with_a_call_count_of_zero() {
    let world = bramble().nodes(1).deployed("env");
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let before = invoked(&world.state, 1, 1, 100);
    receive(&world.state, &mut memory, pi(1), &before, moment(1)).unwrap();
    let checkpoint = memory.totals.checkpoint(&world.state).unwrap();
    let sent = memory.totals.unsaved(&world.state);

    let remove = FunctionAction::RemoveFunction { name: name("env") };
    let mut world = world.does(remove).deployed("env");
    // This checkpoint was in flight when the function was removed.
    world.apply(checkpoint);
    let total = |memory: &LeaderMemory| memory.totals.total(&world.state, &name("env"));
    let codes = |memory: &LeaderMemory| {
        memory.finished_by_status(&name("env"), world.state.function(&name("env")).unwrap())
    };
    assert_eq!((total(&memory), codes(&memory)), (0, BTreeMap::new()));
    let late = SyncRequest {
        totals: sent,
        ..before
    };
    receive(&world.state, &mut memory, pi(1), &late, moment(2)).unwrap();
    assert_eq!((total(&memory), codes(&memory)), (0, BTreeMap::new()));
    let now = invoked(&world.state, 1, 1, 3);
    receive(&world.state, &mut memory, pi(1), &now, moment(3)).unwrap();
    assert_eq!(total(&memory), 3);
    assert_eq!(
        LeaderMemory::new(&world.state, moment(0))
            .totals
            .total(&world.state, &name("env")),
        0
    );
}

#[test]
fn call_totals_continue_from_a_checkpoint_with_several_processes_of_a_node() {
    let mut world = bramble().nodes(1).deployed("env");
    let mut stored = FunctionTotals {
        base: 1_000,
        ..FunctionTotals::default()
    };
    (1..=3).for_each(|incarnation| stored.observe(pi(1), incarnation, 100));
    world.apply(LeaderAction::CheckpointTotals {
        totals: [(name("env"), stored)].into(),
    });
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    for (incarnation, ended, total) in [(3, 150, 1_350), (4, 7, 1_357), (5, 1, 1_358), (4, 8, 1_359)] {
        let request = invoked(&world.state, 1, incarnation, ended);
        receive(&world.state, &mut memory, pi(1), &request, moment(1)).unwrap();
        assert_eq!(memory.totals.total(&world.state, &name("env")), total);
    }
}

#[test]
fn call_totals_survive_process_restarts_and_leader_changes() {
    let mut world = bramble().nodes(1).deployed("env");
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let send_report = |memory: &mut LeaderMemory, state: &State, incarnation: u64, ended: u64| {
        let mut request = report(state, 1);
        request.incarnation = incarnation;
        request.counters = vec![
            counters("env", ended, 0),
            FunctionCounters {
                finished: BTreeMap::new(),
                ..counters("gone", 0, 0)
            },
        ];
        receive(state, memory, pi(1), &request, moment(1)).unwrap();
    };
    send_report(&mut memory, &world.state, 1, 100);
    assert_eq!(
        memory.totals.due(&world.state, moment(1_000)),
        None,
        "not due yet"
    );
    let ten_minutes = Moment::new(Duration::from_secs(601));
    let checkpoint = memory.totals.due(&world.state, ten_minutes).unwrap();
    assert!(matches!(world.apply(checkpoint), Outcome::Applied(_)));
    assert_eq!(memory.totals.checkpoint(&world.state), None, "nothing new");

    let mut memory = LeaderMemory::new(&world.state, moment(0));
    assert_eq!(memory.totals.total(&world.state, &name("env")), 100);
    send_report(&mut memory, &world.state, 1, 130);
    send_report(&mut memory, &world.state, 2, 5);
    assert_eq!(memory.totals.total(&world.state, &name("env")), 135);
    assert_eq!(
        memory.finished_by_status(&name("env"), world.state.function(&name("env")).unwrap()),
        [(200, 5)].into()
    );
}

#[test]
fn nodes_are_notified_when_the_sleep_setting_changes() {
    let opts_out = r#"busy,"labels":{"com.openfaas.scale.zero":"false"}"#;
    let world = bramble().nodes(1).deployed("env").deployed(opts_out).settled();
    let may_sleep = |world: &World| -> Vec<String> {
        let all = desired(&world.state, pi(1)).into_values();
        let sleeping = all.filter(|replica| replica.spec.idle_limit(None).is_some());
        sleeping
            .map(|replica| replica.spec.name.name().to_owned())
            .collect()
    };
    assert!(may_sleep(&world).is_empty());
    let before = world.state.generation(pi(1));
    let world = world.does(SettingsAction::SetSleep { after_s: Some(60) });
    assert_eq!(may_sleep(&world), ["env"]);
    assert!(world.state.generation(pi(1)) > before);
    let world = world.does(SettingsAction::SetSleep { after_s: None });
    assert!(may_sleep(&world).is_empty());
}

#[test]
fn shutdown_order_is_sent_only_after_the_node_is_marked_as_down() {
    let world = bramble().nodes(1).ordered_off(&[1]);
    let request = report(&world.state, 1);
    let power_order =
        |world: &World, request: &SyncRequest| orders_now(&world.state, pi(1), request).unwrap().power;
    assert_eq!(power_order(&world, &request), None);
    let world = world.down(1);
    assert_eq!(power_order(&world, &request), Some(PowerAction::Shutdown));
    assert_eq!(
        actions_for(&world, 1, &request),
        Ok(vec![]),
        "it is not marked as up"
    );

    let restarted = SyncRequest {
        incarnation: 2,
        ..request
    };
    assert_eq!(power_order(&world, &restarted), None);
    let mark_up = single_action(actions_for(&world, 1, &restarted));
    let world = world.does(mark_up);
    let node = world.state.node(pi(1)).unwrap();
    assert_eq!(
        (node.phase, node.power, node.cordoned),
        (NodePhase::Up, None, false)
    );
    assert_eq!(actions_for(&world, 1, &restarted), Ok(vec![]));
}

#[test]
fn shutdown_order_is_cancelled_when_the_node_restarts() {
    let world = bramble().nodes(1).ordered_off(&[1]);
    let restarted = SyncRequest {
        incarnation: 2,
        ..report(&world.state, 1)
    };
    let mark_up = single_action(actions_for(&world, 1, &restarted));
    let world = world.does(mark_up);
    assert_eq!(world.state.node(pi(1)).unwrap().power, None);
}

#[test]
fn only_changed_routes_are_sent() {
    let world = bramble().nodes(1).deployed("env").settled();
    let request = SyncRequest {
        routes: Some(world.state.routes_revision()),
        ..report(&world.state, 1)
    };
    let world = world.deployed("cows");
    let orders = orders_if_changed(&world.state, pi(1), &request).unwrap();
    assert_eq!(orders.routes, None);
    assert!(
        orders
            .route_changes
            .unwrap()
            .functions
            .into_keys()
            .eq([name("cows")])
    );
}

#[test]
fn partial_report_does_not_reset_call_counts() {
    let state = &bramble().nodes(1).deployed("env").state;
    let mut memory = LeaderMemory::new(state, moment(0));
    let complete = invoked(state, 1, 1, 100);
    let mut busy = SyncRequest {
        brief: true,
        ..complete.clone()
    };
    busy.counters[0].waiting = 1;
    let idle = SyncRequest {
        counters: Vec::new(),
        ..busy.clone()
    };
    for (request, waiting) in [(&complete, 0), (&busy, 1), (&idle, 0), (&complete, 0)] {
        receive(state, &mut memory, pi(1), request, moment(1)).unwrap();
        assert_eq!(memory.waiting(state).len(), waiting);
        let env = name("env");
        assert_eq!(
            memory.finished_by_status(&env, state.function(&env).unwrap())[&200],
            100
        );
        assert_eq!(
            memory.rates.ended(&env).all,
            0,
            "old calls are not taken for new ones"
        );
        let mut orders = orders_now(state, pi(1), request).unwrap();
        let now = crate::leader::lights::Now {
            wall: Default::default(),
            minute_of_day: 0,
        };
        memory.complete(&mut orders, state, pi(1), now);
        assert_eq!([orders.brief, orders.totals.is_empty()], [request.brief; 2]);
    }
}

#[test]
fn leader_forgets_removed_functions() {
    for (is_replaced, ms) in [(false, 2), (true, 1001)] {
        let mut world = bramble().nodes(1).deployed("env");
        let mut memory = LeaderMemory::new(&world.state, moment(0));
        memory.decisions.insert((name("env"), "up"), 1);
        memory.sweep(&world.state, moment(1));
        world = world.does(FunctionAction::RemoveFunction { name: name("env") });
        if is_replaced {
            world = world.deployed("cows");
        }
        memory.sweep(&world.state, moment(ms));
        assert!(memory.decisions.is_empty());
    }
}

#[test]
fn call_totals_are_copied_to_a_limited_number_of_nodes() {
    let world = bramble().nodes(35).down(2).does(NodeAction::SetController {
        id: pi(35),
        controller: true,
    });
    let sent = [33, 34, 35].map(|number| crate::leader::totals::are_sent_to(&world.state, pi(number)));
    assert_eq!(sent, [true, false, true]);
}

#[test]
fn replicas_that_a_brief_request_omits_are_unchanged() {
    let world = bramble().nodes(1).deployed("env").settled();
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let mut request = report(&world.state, 1);
    let mut send = |request: &SyncRequest| {
        let actions = receive(&world.state, &mut memory, pi(1), request, moment(1)).unwrap();
        (actions.len(), memory.report(pi(1), ReplicaId(1)).unwrap().phase)
    };
    assert_eq!(send(&request), (0, Phase::Ready));

    let mut replicas = request.replicas.take().unwrap();
    request.brief = true;
    request.changed_replicas = Some(BTreeMap::new());
    assert_eq!(send(&request), (0, Phase::Ready));

    replicas.get_mut(&ReplicaId(1)).unwrap().phase = Phase::Failing;
    request.changed_replicas = Some(replicas);
    assert_eq!(send(&request), (1, Phase::Failing));
}

#[test]
fn totals_of_many_functions_are_sent_less_often() {
    let names: Vec<_> = (0..100).map(|number| format!("f{number}")).collect();
    let world = names
        .iter()
        .fold(bramble().nodes(1), |world, name| world.deployed(name));
    let mut request = report(&world.state, 1);
    request.counters = names.iter().map(|function| counters(function, 1, 0)).collect();
    let now = crate::leader::lights::Now {
        wall: api::Timestamp::default(),
        minute_of_day: 0,
    };
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    for expected in [(false, 100), (true, 0), (false, 100)] {
        receive(&world.state, &mut memory, pi(1), &request, moment(1)).unwrap();
        let mut orders = orders_now(&world.state, pi(1), &request).unwrap();
        memory.complete(&mut orders, &world.state, pi(1), now);
        assert_eq!((orders.brief, orders.totals.0.len()), expected);
    }
}
