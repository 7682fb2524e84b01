//! Dead and failing cards.

use api::problems::ProblemKind;
use serde_json::{Value, json};
use tests::{
    advice::{Cleared, Owner, Pis as _, Row, subject},
    in_process::Nodes,
};

use super::{change_card, restart, start, write};

const MOUNTS: &str = "proc/self/mountinfo";
const ROOT: &str = "2 1 179:2 / / rw - ext4 /dev/mmcblk0p2 rw";

fn set_errors(nodes: &Nodes, node: usize, count: &str) {
    write(nodes, node, "sys/block/mmcblk0/mmcblk0p2/partition", "2");
    write(nodes, node, "sys/fs/ext4/mmcblk0p2/errors_count", count);
}

/// Replaces the card of the Pi that the problem links to, which must be the second one.
fn follow_link(mut owner: Owner<Nodes>) -> Cleared {
    let problem = owner.sees_problem();
    let node = subject(&problem);
    assert_eq!(problem["link"], format!("/ui/replace?node={node}"));
    owner.replaces(node, |nodes| change_card(nodes, 1));
    owner.sees_it_clear()
}

pub(super) fn dead_card(row: Row) -> Cleared {
    let mut owner = start(row, 2);
    owner.pis.unplug(1);
    follow_link(owner)
}

pub(super) fn read_only_card(row: Row) -> Cleared {
    let owner = start(row, 2);
    set_errors(&owner.pis, 1, "1");
    write(&owner.pis, 1, MOUNTS, &format!("{ROOT},emergency_ro"));
    follow_link(owner)
}

/// This has no row, because the advice ends with a new bramble instead of an all-clear.
#[test]
fn only_pi_with_a_read_only_card_sends_an_alert_and_offers_a_backup() {
    let row = Row {
        kind: ProblemKind::CardReadOnly,
        alerts: 1,
        advice: "Replace this Pi",
    };
    let mut owner = start(row, 1);
    set_errors(&owner.pis, 0, "1");
    write(&owner.pis, 0, MOUNTS, &format!("{ROOT},emergency_ro"));
    let path = format!("/api/v1/replacements/{}", subject(&owner.sees_problem()));
    assert_eq!(owner.request("GET", &path, &Value::Null)["step"], "only_node");
    let change = owner
        .pis
        .exchange(0, "PUT", "/api/v1/name", &json!({"name": "Shed"}));
    assert_eq!(change.unwrap().status, 503);
    owner.downloads_backup();
}

pub(super) fn worn_card(row: Row) -> Cleared {
    let owner = start(row, 2);
    write(&owner.pis, 1, "sys/block/mmcblk0/device/life_time", "0x0a 0x0a");
    follow_link(owner)
}

pub(super) fn read_only_system(row: Row) -> Cleared {
    let mut owner = start(row, 1);
    let data = format!(
        "3 2 179:3 / {} rw - ext4 /dev/mmcblk0p3 rw",
        owner.pis.folder(0).display()
    );
    write(&owner.pis, 0, "etc/fstab", "/dev/mmcblk0p2 / ext4 defaults 0 1");
    write(&owner.pis, 0, MOUNTS, &format!("{ROOT},emergency_ro\n{data}"));
    let problem = owner.sees_problem();
    owner.downloads_backup();
    restart(&mut owner, &problem);
    write(&owner.pis, 0, MOUNTS, &format!("{ROOT}\n{data}"));
    owner.sees_it_clear()
}

pub(super) fn file_system_errors(row: Row) -> Cleared {
    let mut owner = start(row, 1);
    set_errors(&owner.pis, 0, "3");
    let problem = owner.sees_problem();
    restart(&mut owner, &problem);
    set_errors(&owner.pis, 0, "0");
    owner.sees_it_clear()
}
