//! SD cards that corrupt data or fail. `node::card::damage_tests` tests the individual files.

use std::{collections::BTreeSet, fs, time::Duration};

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{deploy_and_wait, env, name, running, wait_for_voters};

#[test]
fn node_survives_a_flipped_bit_in_every_file() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let all_vote = |nodes: &mut Nodes| -> BTreeSet<String> {
        nodes.wait("three controllers that vote", |nodes| {
            let mut up = nodes.up(0);
            up.retain(|node| node["votes"] == true);
            (up.len() == 3).then(|| up.iter().map(name).collect())
        })
    };
    let names = all_vote(&mut nodes);
    nodes.change(0, "POST", "/system/functions", &env(3));
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(2, "env").then_some(())
    });

    nodes.shut_down(2);
    nodes.damage_files(2, "");
    nodes.damage_files(2, "identity");
    nodes.damage_log(2);
    nodes.power_on(2);
    nodes.wait("its gateway to respond", |nodes| {
        nodes.invoke(2, "env").then_some(())
    });
    nodes.wait("its controller to fetch a complete copy", |nodes| {
        let log = nodes.log(2);
        log.contains("it is fetching a complete copy").then_some(())
    });
    assert_eq!(all_vote(&mut nodes), names);
    assert_eq!(
        nodes.list(0, "/api/v1/nodes").len(),
        3,
        "no node has a new identity"
    );
}

#[test]
fn replicas_move_off_a_node_whose_sd_card_becomes_read_only() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.set_available_memory(1, 900);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.wait_for_up(0, 2);
    nodes.change(0, "POST", "/system/functions", &env(2));
    nodes.wait("a replica on node 1", |nodes| {
        (nodes.replicas(1) == 1).then_some(())
    });

    nodes.advance(Duration::from_secs(2));
    let clients = nodes.clients(1, "env", 2, Duration::from_millis(200));

    let machine = nodes.machine(1);
    let write_kernel_file = |file: &str, text: &str| {
        let file = machine.join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    };
    let node_with_warning = |nodes: &mut Nodes, warning: &str| {
        let node = nodes.wait(warning, |nodes| {
            nodes
                .up(0)
                .into_iter()
                .find(|node| node.to_string().contains(warning))
        });
        nodes.number(&node)
    };
    let mount = "2 1 179:2 / / rw - ext4 /dev/mmcblk0p2 rw";
    write_kernel_file("proc/self/mountinfo", mount);
    write_kernel_file("sys/dev/block/179:2/uevent", "DEVNAME=mmcblk0p2\n");
    write_kernel_file("sys/block/mmcblk0/mmcblk0p2/partition", "2\n");
    write_kernel_file("sys/fs/ext4/mmcblk0p2/errors_count", "1\n");
    assert_eq!(node_with_warning(&mut nodes, "A file system error was found"), 1);
    nodes.advance(Duration::from_secs(5));
    assert_eq!((nodes.replicas(0), nodes.replicas(1)), (1, 1));

    write_kernel_file("proc/self/mountinfo", &format!("{mount},emergency_ro"));
    assert_eq!(node_with_warning(&mut nodes, "SD card has become read-only"), 1);
    nodes.change(
        0,
        "POST",
        "/system/scale-function/env",
        &json!({"serviceName": "env", "replicas": 4}),
    );
    nodes.wait("all replicas on the other node", |nodes| {
        ((nodes.replicas(0), nodes.replicas(1)) == (4, 0)).then_some(())
    });
    let (succeeded, failed) = clients.end();
    assert!(
        succeeded > 0 && failed == 0,
        "{succeeded} succeeded, {failed} failed"
    );
}

#[test]
fn controller_with_a_damaged_raft_log_recovers_from_its_peers() {
    let mut nodes = running(3);
    wait_for_voters(&mut nodes, 3);
    deploy_and_wait(&mut nodes, &env(3));

    nodes.unplug(2);
    nodes.damage_log(2);
    nodes.power_on(2);

    let is_damaged = |node: &Value| node["problems"].to_string().contains("controller-damaged");
    nodes.wait("the damage to be reported", |nodes| {
        nodes.up(0).iter().any(is_damaged).then_some(())
    });
    nodes.wait("the damaged node's gateway to respond", |nodes| {
        nodes.invoke(2, "env").then_some(())
    });
    // The node stays listed as a voter, but does not vote until it has a complete copy of the state.
    nodes.wait("its copy to be complete", |nodes| {
        let is_intact = |node: &&Value| node["uptime_seconds"].is_number() && !is_damaged(node);
        (nodes.up(0).iter().filter(is_intact).count() == 3).then_some(())
    });
    wait_for_voters(&mut nodes, 3);
    // The repaired controller and one other form a quorum.
    nodes.unplug(0);
    nodes.wait("a change to be accepted", |nodes| {
        let change = json!({"serviceName": "env", "replicas": 2});
        (nodes
            .request(2, "POST", "/system/scale-function/env", &change)
            .status
            == 202)
            .then_some(())
    });
}

#[test]
fn sole_controller_with_a_damaged_log_shows_recovery_instructions() {
    let mut nodes = running(1);
    nodes.unplug(0);
    nodes.damage_log(0);
    nodes.power_on(0);
    let page = nodes.wait("the portal to report the damage", |nodes| {
        let sent = nodes.send(&nodes.visitor(0), "GET", "/ui/", &Value::Null);
        let response = nodes.wait_for_response(sent)?;
        (response.status == 503 && response.text().contains("is damaged")).then(|| response.text())
    });
    assert!(page.contains("`bramble restore`"), "{page}");
    assert!(nodes.log(0).contains("`bramble restore`"));
}
