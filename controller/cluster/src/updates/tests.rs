mod system;

use api::{leader::sync::Phase, updates::UpdateReport, v1};

use super::*;
use crate::{
    NodeAction,
    leader::{memory::LeaderMemory, sync::receive},
    testing::{World, bramble, moment, pi, report},
};

fn version(text: &str) -> Version {
    text.parse().unwrap()
}

/// Creates `nodes` Pis with version 1.6.0. The first `voters` of them are voting controllers, and Pi 1 is the leader.
fn world(nodes: u128, voters: u128) -> (World, Membership) {
    let mut world = bramble();
    for number in 1..=nodes {
        world = world.node_with(number, 900, |facts| "1.6.0".clone_into(&mut facts.version));
        world = world.does(NodeAction::SetController {
            id: pi(number),
            controller: number <= voters,
        });
    }
    let voters: BTreeSet<NodeId> = (1..=voters).map(pi).collect();
    let members = Membership {
        caught_up: voters.clone(),
        voters,
        voters_before: None,
        learners: BTreeSet::new(),
        leader: pi(1),
    };
    (world.does(start("1.7.0")), members)
}

fn start(text: &str) -> Action {
    let change = UpdateChange::Start {
        version: version(text),
        source: pi(1),
    };
    Action::Update(UpdateAction::ChangeUpdate { change })
}

/// Changes the version that Pi `number` runs.
fn with_version(world: World, number: u128, version: &str) -> World {
    let mut facts = world.state.node(pi(number)).unwrap().facts.clone();
    version.clone_into(&mut facts.version);
    world.does(NodeAction::UpdateFacts {
        id: pi(number),
        facts: Box::new(facts),
    })
}

fn next(world: &World, members: &Membership) -> UpdateStep {
    next_at(world, members, 0)
}

/// Returns the next step of a leader that was elected `ms` milliseconds ago.
fn next_at(world: &World, members: &Membership, ms: u64) -> UpdateStep {
    let memory = LeaderMemory::new(&world.state, moment(0));
    step(&world.state, &memory.reports, members, moment(ms))
}

/// Returns the next step after Pi `number` has sent this update report.
fn next_after_report(
    world: &World,
    members: &Membership,
    number: u128,
    text: &str,
    failed: bool,
) -> UpdateStep {
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    let mut request = report(&world.state, number);
    request.update = Some(UpdateReport {
        number: world.state.updates().latest.as_ref().unwrap().number,
        words: text.into(),
        failed,
        needs_reboot: false,
    });
    receive(&world.state, &mut memory, pi(number), &request, moment(0)).unwrap();
    step(&world.state, &memory.reports, members, moment(0))
}

#[test]
fn update_order_is_workers_then_controllers_then_the_leader() {
    let (mut world, mut members) = world(5, 3);
    let mut turns = Vec::new();
    loop {
        match next(&world, &members) {
            UpdateStep::Propose(change) => {
                let UpdateChange::Turn { node, .. } = change else {
                    panic!("{change:?}");
                };
                world = world.does(UpdateAction::ChangeUpdate { change });
                assert!(matches!(next(&world, &members), UpdateStep::Wait(_)));
                assert_eq!(order(&world.state, node).unwrap().version, "1.7.0");
                assert_eq!(
                    world
                        .state
                        .nodes()
                        .keys()
                        .filter(|id| order(&world.state, **id).is_some())
                        .count(),
                    1
                );
                let number = (1..=5).find(|number| pi(*number) == node).unwrap();
                turns.push(number);
                world = with_version(world, number, "1.7.0");
            }
            UpdateStep::HandOver(successor) => {
                assert_eq!(turns, [4, 5, 2, 3], "all other nodes went first");
                members.leader = successor;
            }
            UpdateStep::Wait(message) => panic!("{message}"),
            UpdateStep::Reboot(order) => panic!("{order}"),
            UpdateStep::Nothing => break,
        }
    }
    assert_eq!(turns, [4, 5, 2, 3, 1]);
}

#[test]
fn sole_controller_is_updated_without_transferring_leadership() {
    let (world, members) = world(2, 1);
    let world = with_version(world, 2, "1.7.0");
    let UpdateStep::Propose(UpdateChange::Turn { node, .. }) = next(&world, &members) else {
        panic!("{:?}", next(&world, &members));
    };
    assert_eq!(node, pi(1));
}

#[test]
fn rollback_on_one_node_stops_the_update() {
    let (world, members) = world(3, 1);
    let UpdateStep::Propose(turn) = next(&world, &members) else {
        panic!("expected a node's turn");
    };
    let world = world.does(UpdateAction::ChangeUpdate { change: turn });
    let UpdateStep::Wait(message) = next_after_report(&world, &members, 2, "fetches the file", false) else {
        panic!("expected the update to continue");
    };
    assert!(message.ends_with(" fetches the file."), "{message}");
    let UpdateStep::Propose(stop) = next_after_report(&world, &members, 2, "went back to 1.6.0", true) else {
        panic!("expected the update to stop");
    };
    let world = world.does(UpdateAction::ChangeUpdate { change: stop });
    assert_eq!(next(&world, &members), UpdateStep::Nothing);
    assert!(
        world
            .state
            .nodes()
            .keys()
            .all(|id| order(&world.state, *id).is_none())
    );
    let memory = LeaderMemory::new(&world.state, moment(0));
    let view = view(&world.state, &memory.reports, &members, moment(0));
    assert_eq!(view.phase, v1::UpdatePhase::Stopped);
    assert!(
        view.sentences[1].ends_with(" went back to 1.6.0."),
        "{:?}",
        view.sentences
    );
}

#[test]
fn a_controller_restarts_only_if_a_majority_stays_up() {
    let (world, members) = world(3, 3);
    let world = world.down(3);
    let UpdateStep::Wait(message) = next(&world, &members) else {
        panic!("{:?}", next(&world, &members));
    };
    assert!(message.contains("more than half"), "{message}");
    assert!(matches!(next(&world.up(3), &members), UpdateStep::Propose(_)));
}

#[test]
fn an_offline_node_is_updated_when_it_returns() {
    let (world, members) = world(2, 1);
    let world = with_version(world.down(2), 1, "1.7.0");
    assert_eq!(next(&world, &members), UpdateStep::Nothing);
    let memory = LeaderMemory::new(&world.state, moment(0));
    let shown = view(&world.state, &memory.reports, &members, moment(0));
    assert_eq!(shown.phase, v1::UpdatePhase::Done);
    assert!(
        shown.sentences[1].starts_with("pi-3b-plus-0002 is offline"),
        "{:?}",
        shown.sentences
    );
    assert!(matches!(next(&world.up(2), &members), UpdateStep::Propose(_)));
}

#[test]
fn a_node_that_is_too_old_does_not_hold_up_the_update() {
    let (world, members) = world(2, 1);
    let world = with_version(with_version(world, 1, "1.7.0"), 2, "0.0.1").down(2);
    assert_eq!(next(&world, &members), UpdateStep::Nothing);
    let memory = LeaderMemory::new(&world.state, moment(0));
    let shown = view(&world.state, &memory.reports, &members, moment(0)).sentences;
    assert!(
        shown[1].starts_with("pi-3b-plus-0002 is too old for this bramble"),
        "{shown:?}"
    );
}

#[test]
fn update_to_an_older_or_installed_version_is_refused() {
    let (world, _) = world(2, 1);
    let world = with_version(world, 1, "1.7.0");
    let check = |text| check(&world.state, version(text).into());
    assert!(check("1.6.9").unwrap_err().contains("choose a newer file"));
    // One node has not been updated yet.
    assert_eq!(check("1.7.0"), Ok(()));
    assert_eq!(check("1.8.0"), Ok(()));
    let world = with_version(world, 2, "1.7.0");
    assert!(
        super::check(&world.state, version("1.7.0").into())
            .unwrap_err()
            .contains("already")
    );
}

#[test]
fn update_waits_for_ready_replicas_before_the_next_node() {
    let (world, members) = world(2, 1);
    let world = world.deployed("env").scaled("env", 2).deployed("alone").settled();
    assert_eq!(world.spread("env"), [(1, 1), (2, 1)]);
    let UpdateStep::Propose(turn) = next(&world, &members) else {
        panic!("expected the first node to start without waiting");
    };
    let world = world.does(UpdateAction::ChangeUpdate { change: turn });
    // The node was marked as down during its update, so its replica no longer counts as ready.
    let world = with_version(world.down(2).up(2), 2, "1.7.0");
    let UpdateStep::Wait(message) = next(&world, &members) else {
        panic!("{:?}", next(&world, &members));
    };
    assert!(
        message.contains("is waiting until env.openfaas-fn is also ready"),
        "{message}"
    );
    let is_next = |step: UpdateStep| matches!(step, UpdateStep::Propose(UpdateChange::Turn { node, .. }) if node == pi(1));
    assert!(is_next(next_at(&world, &members, 180_000)));
    assert!(is_next(next(&world.reported(Phase::Ready), &members)));
}

/// Returns the actions that follow when Pi 2 reports this version on its USB stick.
fn with_stick(world: &World, memory: &mut LeaderMemory, version: Option<&str>) -> Vec<Action> {
    let mut request = report(&world.state, 2);
    request.update_on_stick = version.map(str::to_owned);
    receive(&world.state, memory, pi(2), &request, moment(0)).unwrap()
}

#[test]
fn a_newer_version_on_a_usb_stick_is_offered_and_announced_once() {
    let (world, members) = world(2, 1);
    let mut memory = LeaderMemory::new(&world.state, moment(0));
    assert_eq!(with_stick(&world, &mut memory, None), []);
    assert_eq!(
        with_stick(&world, &mut memory, Some("1.7.0")),
        [],
        "this version is already being installed"
    );
    assert_eq!(on_stick(&world.state, &memory.reports), None);

    let actions = with_stick(&world, &mut memory, Some("1.8.0"));
    let [Action::Backup(BackupAction::NoteBackup { text, .. })] = &actions[..] else {
        panic!("{actions:?}");
    };
    let sentence = format!(
        "bramble-1.8.0.update is on the USB stick in {}.",
        world.state.node_name(pi(2))
    );
    assert!(text.starts_with(&sentence), "{text}");
    assert_eq!(with_stick(&world, &mut memory, Some("1.8.0")), []);
    let shown = view(&world.state, &memory.reports, &members, moment(0));
    assert_eq!(shown.on_stick.as_deref(), Some("1.8.0"));
    assert_eq!(shown.sentences.last().unwrap(), &sentence);

    let mut next_leader = LeaderMemory::new(&world.state, moment(0));
    assert_eq!(with_stick(&world, &mut next_leader, Some("1.8.0")), []);
    assert_eq!(
        on_stick(&world.state, &next_leader.reports),
        Some((version("1.8.0").into(), pi(2)))
    );
    with_stick(&world, &mut memory, None);
    assert_eq!(
        on_stick(&world.state, &memory.reports),
        None,
        "the stick was removed"
    );
}
