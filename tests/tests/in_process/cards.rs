//! Cards that lose bits. Each file by itself: `node::card_files`.

use std::{collections::BTreeSet, fs};

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

use crate::{env, name};

#[test]
fn a_node_with_a_flipped_bit_in_every_file_is_who_it_was_and_goes_on() {
    let mut nodes = Nodes::set(3, KEY);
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
    nodes.wait("the function to answer", |nodes| {
        nodes.invoke(2, "env").then_some(())
    });

    nodes.end(2);
    nodes.damage_files(2, "");
    nodes.damage_files(2, "identity");
    nodes.damage_log(2);
    nodes.power_on(2);
    nodes.wait("its gateway to answer", |nodes| {
        nodes.invoke(2, "env").then_some(())
    });
    nodes.wait("its controller to fetch a complete copy", |nodes| {
        let log = nodes.log(2);
        log.contains("it is fetching a complete copy").then_some(())
    });
    assert_eq!(all_vote(&mut nodes), names);
    assert_eq!(nodes.list(0, "/api/v1/nodes").len(), 3, "none is new");
}

#[test]
fn a_card_that_turns_read_only_is_named_keeps_its_replicas_and_gets_no_new_ones() {
    let mut nodes = Nodes::set(2, KEY);
    nodes.leave_memory(1, 900);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.wait_for_up(0, 2);
    nodes.change(0, "POST", "/system/functions", &env(2));
    nodes.wait("a replica there", |nodes| (nodes.replicas(1) == 1).then_some(()));

    let kernel = nodes.machine(1).join("proc/self");
    fs::create_dir(&kernel).unwrap();
    fs::write(
        kernel.join("mountinfo"),
        "2 1 179:2 / / rw - ext4 /dev/mmcblk0p2 rw,emergency_ro\n",
    )
    .unwrap();
    let named = nodes.wait("the warning", |nodes| {
        nodes
            .up(0)
            .into_iter()
            .find(|node| node.to_string().contains("Nothing can be written to the card"))
    });
    assert_eq!(nodes.number(&named), 1);
    nodes.change(
        0,
        "POST",
        "/system/scale-function/env",
        &json!({"serviceName": "env", "replicas": 4}),
    );
    nodes.wait("the new replicas", |nodes| (nodes.replicas(0) == 3).then_some(()));
    assert!(nodes.replicas(1) == 1 && nodes.invoke(1, "env"));
}
