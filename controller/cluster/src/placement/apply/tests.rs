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
fn report_about_another_nodes_replica_is_ignored() {
    let world = bramble().nodes(2).deployed("env").planned();
    let before = world.state.replicas().clone();
    let world = world.does(changed(1, 2, Phase::Ready));
    assert_eq!(*world.state.replicas(), before);
}

#[test]
fn node_report_cannot_remove_a_replica_that_is_not_draining() {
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
fn node_generation_changes_only_when_its_desired_replicas_change() {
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
