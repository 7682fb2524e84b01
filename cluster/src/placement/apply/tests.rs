use api::leader::sync::Phase;

use crate::{
    PlacementAction,
    testing::{World, bramble, changed, ids, pi},
};

#[test]
fn draining_replica_cannot_become_ready_again() {
    let world = bramble()
        .nodes(1)
        .deployed("env")
        .settled()
        .scaled("env", 0)
        .planned();
    let before = world.state.replicas().clone();
    let world = world.does(changed(1, 1, Phase::Ready));
    assert_eq!(*world.state.replicas(), before);
}

#[test]
fn a_node_reports_only_on_its_own_replicas() {
    let world = bramble().nodes(2).deployed("env").planned();
    let before = world.state.replicas().clone();
    let world = world.does(changed(1, 2, Phase::Ready));
    assert_eq!(*world.state.replicas(), before);
}

#[test]
fn a_node_cannot_drop_a_desired_replica() {
    let world = bramble()
        .nodes(1)
        .deployed("env")
        .settled()
        .does(PlacementAction::ReplicaPhases {
            node: pi(1),
            changes: [].into(),
            gone: ids([1]),
        });
    assert_eq!(world.state.replicas().len(), 1);
}

#[test]
fn the_generation_of_a_node_changes_only_when_its_desired_set_does() {
    let world = bramble().nodes(2).deployed("env").planned();
    let generation = |world: &World| world.state.generation(pi(1)).unwrap().number;
    let placed = generation(&world);
    let world = world.reported(Phase::Ready).deployed("other").down(2);
    assert_eq!(generation(&world), placed);
    let world = world.scaled("env", 0).planned();
    let drained = generation(&world);
    assert!(drained > placed);
    assert_eq!(generation(&world.reported(Phase::Ready)), drained);
}
