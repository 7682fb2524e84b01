//! When standby copies are renewed, and how their failures are explained.

use api::{
    NodeId,
    apps::sync::{CopyPhase, CopyReport, Report, Task, VolumeUsage},
    memory::{EngineHealth, MemoryReport},
};
use cluster::{
    AppAction, NodeAction,
    apps::{AppChange, orders::orders, standby::trouble},
    nodes::NodePhase,
};

use super::{Leader, card, facts, harness::assert_contains, outline, pi};

/// Makes the standby Pi report its free space and the condition of its engine.
fn report_vitals(leader: &mut Leader, free_mib: u64, engine: EngineHealth) {
    let mut request = fixtures::report(facts(3));
    (request.vitals.disk_total_bytes, request.vitals.disk_free_bytes) = (8 << 30, free_mib << 20);
    request.memory = Some(MemoryReport {
        engine,
        ..MemoryReport::default()
    });
    leader.receive_report(pi(3), &request).unwrap();
}

/// Makes a Pi report the same phase and size for all its copies.
fn report_copies(leader: &mut Leader, number: u128, phase: CopyPhase, mib: u64) {
    let usage = VolumeUsage {
        bytes: mib << 20,
        daily_write_bytes: None,
    };
    let copy = CopyReport {
        phase,
        volumes: [("data".to_owned(), usage)].into(),
        ..CopyReport::default()
    };
    let ids = orders(&leader.state, pi(number)).copies.into_keys();
    let report = Report {
        copies: ids.map(|id| (id, copy.clone())).collect(),
        ..Report::default()
    };
    leader.memory.apps.record(&leader.state, pi(number), report);
}

fn explanation(leader: &Leader) -> String {
    trouble(leader.nodes(), leader.shop(), leader.wall())
        .unwrap_or_default()
        .to_string()
}

#[test]
fn outgrown_copy_is_not_attempted_until_there_is_space() {
    let mut leader = Leader::with_standby();
    report_copies(&mut leader, 2, CopyPhase::Present, 860);
    report_vitals(&mut leader, 800, EngineHealth::Working);
    leader.second += 3600;
    assert_eq!(leader.planned(), []);
    assert_contains(
        leader.warnings(),
        "pi-3: the app needs 1180 MiB of disk space, but only 800",
    );
    report_vitals(&mut leader, 1180, EngineHealth::Working);
    assert_eq!(leader.planned(), [AppAction::change("shop", AppChange::Copy)]);
    assert_eq!(explanation(&leader), "");
}

#[test]
fn two_transfers_do_not_count_on_the_same_free_space() {
    let mut leader = Leader::with_standby();
    leader.does(leader.put("wiki", outline(64), card(2)));
    leader.settle();
    report_copies(&mut leader, 2, CopyPhase::Present, 2000);
    leader.second += 3600;
    assert_eq!(leader.planned(), [AppAction::change("shop", AppChange::Copy)]);
    leader.does(AppAction::change("wiki", AppChange::Move(card(3))));
    assert_eq!(leader.planned(), []);
}

#[test]
fn copy_is_abandoned_without_docker_and_reported_until_one_succeeds() {
    let mut leader = Leader::with_standby();
    leader.second += 3600;
    leader.step();
    report_vitals(&mut leader, 4000, EngineHealth::Down);
    leader.settle();
    leader.second += 600;
    assert_eq!(leader.planned(), []);
    assert_contains(explanation(&leader), "Docker is not responding on pi-3");
    report_vitals(&mut leader, 4000, EngineHealth::Working);
    assert!(leader.step());
    assert_contains(explanation(&leader), "was not updated");
    leader.settle();
    assert_eq!(explanation(&leader), "");
}

#[test]
fn overdue_copy_is_explained() {
    let mut leader = Leader::with_standby();
    leader.mark(3, NodePhase::Down);
    assert_eq!(explanation(&leader), "");
    leader.second += 7200;
    assert_contains(explanation(&leader), "pi-3 went offline");
    leader.mark(3, NodePhase::Up);
    leader.step();
    assert_eq!(explanation(&leader), "");
    leader.second += 900;
    assert_contains(explanation(&leader), "has stalled");
    leader.mark(2, NodePhase::Down);
    assert_eq!(explanation(&leader), "");
}

#[test]
fn missing_copy_is_renewed_at_once() {
    let mut leader = Leader::with_standby();
    report_copies(&mut leader, 3, CopyPhase::Missing, 0);
    assert_eq!(leader.planned(), [AppAction::change("shop", AppChange::Copy)]);
}

/// Returns a bramble whose app runs on Pi 2, and whose standby copy is about to move from Pi 3 to Pi 4.
fn with_moving_standby() -> Leader {
    let mut leader = Leader::with_standby();
    leader.admit(4, facts(4), 4000);
    leader.change(AppChange::MoveStandby {
        place: card(4),
        every_minutes: 60,
    });
    leader
}

/// Returns the Pi that was chosen for the standby copy, and the one that holds it.
fn standby_pis(leader: &Leader) -> (NodeId, Option<NodeId>) {
    let standby = leader.shop().standby.as_ref().unwrap();
    (
        standby.place.node,
        standby.copy.as_ref().map(|(copy, _)| copy.node),
    )
}

#[test]
fn copy_stays_until_the_one_on_another_pi_is_complete() {
    let mut leader = with_moving_standby();
    assert_eq!(explanation(&leader), "");
    assert!(leader.state.has_new_data());
    while standby_pis(&leader) == (pi(4), Some(pi(3))) {
        assert_eq!(leader.tasks(3), [Task::Keep]);
        assert!(leader.step());
    }
    leader.settle();
    assert_eq!(standby_pis(&leader), (pi(4), Some(pi(4))));
    assert_eq!(leader.tasks(3), []);
}

#[test]
fn app_continues_from_the_copy_that_was_about_to_be_replaced() {
    let mut leader = with_moving_standby();
    leader.step();
    leader.mark(2, NodePhase::Down);
    leader.second += 600;
    leader.settle();
    leader.change(leader.recover().unwrap());
    assert_eq!(leader.shop().home.node, pi(3));
}

#[test]
fn moving_copy_continues_on_one_pi_if_the_other_is_removed() {
    for (removed, remaining, copy) in [(3, 4, None), (4, 3, Some(pi(3)))] {
        let mut leader = with_moving_standby();
        leader.step();
        leader.mark(removed, NodePhase::Down);
        leader.does(NodeAction::RemoveNode { id: pi(removed) });
        assert_eq!(standby_pis(&leader), (pi(remaining), copy));
        assert!(leader.shop().transfer.is_none());
    }
}

#[test]
fn app_that_moves_to_either_pi_leaves_its_standby_copy_behind() {
    for (home, chosen) in [(3, 4), (4, 2)] {
        let mut leader = with_moving_standby();
        leader.change(AppChange::Move(card(home)));
        while leader.shop().home.node != pi(home) {
            assert!(leader.step());
        }
        assert_eq!(standby_pis(&leader), (pi(chosen), Some(pi(2))));
    }
}
