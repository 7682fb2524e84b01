//! Copies that nodes find on their disks.

use api::{
    Generation,
    apps::{
        copies::{CopyFolder, FoundCopy},
        sync::{Disk, Report, Task},
    },
    v1::KeptVolumes,
};
use cluster::{
    AppAction,
    apps::{AppChange, Place, copies, orders::orders, view},
};

use super::{Leader, harness::assert_contains, outline, pi};

fn on_disk(bramble: Option<&str>, generation: Generation) -> FoundCopy {
    FoundCopy {
        disk: Some("usb".to_owned()),
        folder: CopyFolder::parse(bramble, &format!("shop-{generation}")).unwrap(),
        label: None,
    }
}

/// Connects the disk to the Pi `number`, and applies what the leader makes of its copies.
fn plug_in(leader: &mut Leader, number: u128, found: &[FoundCopy]) -> Vec<KeptVolumes> {
    leader.complete_orders();
    let report = Report {
        disks: vec![Disk {
            id: "usb".to_owned(),
            ..Disk::default()
        }],
        found: found.to_vec(),
        ..Report::default()
    };
    leader.memory.apps.record(&leader.state, pi(number), report);
    while let Some(action) = copies::next(leader.nodes(), leader.wall()) {
        leader.does(action.clone());
        leader.refusal(action);
    }
    view::list(leader.nodes(), leader.wall()).kept
}

#[test]
fn copy_of_another_bramble_is_listed_once_and_follows_its_disk() {
    let mut leader = Leader::with_shop();
    let found = [on_disk(Some("0a1b"), leader.shop().home.generation)];
    let listed = plug_in(&mut leader, 1, &found).remove(0);
    assert!(listed.needs_project && !listed.automatic && !listed.reusable);
    assert_eq!((listed.node.as_str(), &listed.made_at), ("pi-1", &None));
    let id: Generation = listed.id.parse().unwrap();
    assert_contains(copies::use_copy(leader.nodes(), id).unwrap_err(), "--copy");

    let [moved] = &plug_in(&mut leader, 3, &found)[..] else {
        panic!("the copy should be listed once");
    };
    assert_eq!((moved.node.as_str(), &moved.id), ("pi-3", &listed.id));
    let order = orders(&leader.state, pi(3)).copies.remove(&id).unwrap();
    assert_eq!(
        (order.task, order.folder(id)),
        (Task::Keep, found[0].folder.clone())
    );

    leader.change(AppChange::Remove { volumes: true });
    leader.does(leader.put("shop", outline(64), super::card(2)));
    assert_ne!(leader.shop().home.generation, id, "only an admin uses it");
    assert_eq!(leader.tasks(3), [Task::Keep], "only an admin deletes it");
    leader.does(AppAction::DeleteVolumes { generation: id });
    assert_eq!(leader.tasks(3), [Task::Discard]);
}

#[test]
fn app_s_own_data_is_not_listed_when_its_disk_is_plugged_into_another_pi() {
    let mut leader = Leader::with_shop();
    leader.change(AppChange::Move(Place {
        node: pi(2),
        disk: Some("usb".to_owned()),
    }));
    leader.settle();
    let found = [on_disk(None, leader.shop().home.generation)];
    assert_eq!(plug_in(&mut leader, 3, &found), []);
}
