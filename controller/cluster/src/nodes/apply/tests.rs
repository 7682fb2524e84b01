use api::leader::sync::Phase;

use crate::{
    Action, NodeAction, Outcome,
    nodes::NodePhase,
    state::outcome::Refusal,
    testing::{World, bramble, facts, pi},
};

#[test]
fn a_bramble_is_founded_once() {
    let mut world = bramble();
    assert!(world.state.is_founded());
    let again = world.apply(NodeAction::Found {
        name: "other".to_owned(),
        may_rename: false,
    });
    assert_eq!(again, Outcome::Refused(Refusal::AlreadyFounded));
    assert_eq!(world.state.name(), "bramble");
}

#[test]
fn replica_phases_reported_by_a_lost_node_are_discarded() {
    let world = bramble()
        .nodes(1)
        .deployed("env")
        .scaled("env", 2)
        .settled()
        .scaled("env", 1)
        .planned()
        .down(1);
    let phases: Vec<_> = world
        .state
        .replicas()
        .values()
        .map(|replica| replica.phase)
        .collect();
    assert_eq!(
        phases,
        [Phase::Starting],
        "the draining one is forgotten, the other is not ready"
    );
}

#[test]
fn removing_a_node_deletes_its_replicas_and_records_the_removal() {
    let world = bramble()
        .nodes(2)
        .deployed("env")
        .settled()
        .does(NodeAction::RemoveNode { id: pi(1) });
    assert!(world.state.replicas().is_empty() && world.state.is_removed(pi(1)));
    let world = world.node(1, 700);
    assert!(!world.state.is_removed(pi(1)), "readmission clears the removal");
}

#[test]
fn only_relevant_node_changes_make_placement_plans_stale() {
    let world = bramble().nodes(1);
    let epoch = world.state.node(pi(1)).unwrap().epoch;
    let with = |change: fn(&mut api::NodeFacts)| {
        let mut facts = facts(1, 924);
        change(&mut facts);
        let world = bramble().nodes(1).does(NodeAction::UpdateFacts {
            id: pi(1),
            facts: Box::new(facts),
        });
        world.state.node(pi(1)).unwrap().epoch
    };
    assert_eq!(with(|facts| facts.version = "0.2.0".to_owned()), epoch);
    assert_eq!(
        with(|facts| facts.address = "10.0.0.9:7443".parse().unwrap()),
        epoch
    );
    assert!(with(|facts| facts.memory = api::Memory::from_mib(400)) > epoch);
}

#[test]
fn every_outage_of_a_node_is_recorded() {
    let mut world = bramble().nodes(2);
    for _ in 0..3 {
        world = world.down(2);
        world.wait_ms(900_000);
        world = world.up(2);
        world.wait_ms(900_000);
    }
    let lost = world
        .state
        .activity()
        .filter(|event| event.text == "pi-3b-plus-0002 is unplugged or unreachable.");
    assert_eq!(lost.count(), 3);
    assert_eq!(world.state.node(pi(2)).unwrap().phase, NodePhase::Up);
}

#[test]
fn node_name_set_by_a_user_overrides_the_reported_name() {
    let mut world = bramble().node_with(1, 1024, |_| {}).node_with(2, 1024, |_| {});
    let rename = |node: u128, name: &str| {
        Action::Node(NodeAction::NameNode {
            id: pi(node),
            name: name.to_owned(),
        })
    };
    assert!(world.apply(rename(1, "window-left")).into_result().is_ok());
    let taken = Outcome::Refused(Refusal::NameTaken("window-left".to_owned()));
    assert_eq!(world.apply(rename(2, "window-left")), taken);
    let update = NodeAction::UpdateFacts {
        id: pi(1),
        facts: Box::new(facts(1, 1024)),
    };
    world = world.does(update);
    assert_eq!(world.state.node_name(pi(1)), "window-left");
}

#[test]
fn a_refused_node_stays_out_until_it_is_admitted() {
    let refuse = NodeAction::RefuseNode {
        id: pi(9),
        name: "pi-4b-0009".to_owned(),
    };
    let mut world = bramble().does(refuse.clone()).does(refuse);
    assert!(world.state.is_refused(pi(9)));
    let events = world
        .state
        .activity()
        .filter(|event| event.text.contains("was refused"));
    assert_eq!(events.count(), 1);
    world = world.does(NodeAction::AdmitNode {
        id: pi(9),
        facts: Box::new(facts(9, 1024)),
        controller: false,
        awaited: false,
    });
    assert!(!world.state.is_refused(pi(9)) && world.state.node(pi(9)).is_some());
}

#[test]
fn an_admitted_node_gets_no_replicas_until_it_reports() {
    let world = bramble().node(1, 724).does(NodeAction::AdmitNode {
        id: pi(2),
        facts: Box::new(facts(2, 924)),
        controller: false,
        awaited: true,
    });
    let world = world
        .deployed(r#"env,"labels":{"com.openfaas.scale.min":"2"}"#)
        .planned();
    assert_eq!(
        world.spread("env"),
        [(1, 2)],
        "none on a node that has not reported"
    );
    let event_count = |world: &World| world.state.activity().count();
    let before = event_count(&world);
    let world = world.up(2);
    assert_eq!(world.state.node(pi(2)).unwrap().phase, NodePhase::Up);
    assert_eq!(event_count(&world), before, "the join was already recorded");
    let world = world.down(2);
    assert!(
        !world.state.node(pi(2)).unwrap().awaited,
        "it is no longer awaited"
    );
}
