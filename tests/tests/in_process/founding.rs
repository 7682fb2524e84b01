//! Founding a bramble, and restarting it after a power cut.

use std::time::Duration;

use serde_json::Value;
use tests::{in_process::Nodes, table::KEY};

use crate::{env, running};

#[test]
fn nodes_with_peer_addresses_and_a_join_key_form_one_bramble() {
    for count in [1, 2, 4, 12] {
        let mut nodes = Nodes::new(count, KEY);
        nodes.power_on_all();
        nodes.first_visit(0);
        nodes.wait_for_up(count - 1, count);
        println!("{count} nodes are one bramble after {:?}", nodes.now());
        let founders = (0..count).filter(|node| nodes.log(*node).contains("founding a new one"));
        assert_eq!(founders.count(), 1);
    }
}

#[test]
fn a_bramble_recovers_from_total_power_loss() {
    let mut nodes = running(3);
    nodes.change(1, "POST", "/system/functions", &env(3));
    for _ in 0..3 {
        (0..3).for_each(|node| nodes.unplug(node));
        nodes.power_on_all();
        nodes.wait_for_up(2, 3);
        nodes.wait("the function to respond everywhere", |nodes| {
            (0..3).all(|node| nodes.invoke(node, "env")).then_some(())
        });
    }
}

#[test]
fn an_idle_bramble_records_no_events() {
    let mut nodes = Nodes::new(3, KEY);
    (0..3).for_each(|node| nodes.set_available_memory(node, 900));
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 3);
    nodes.change(0, "POST", "/system/functions", &env(2));
    let read_activity = |nodes: &mut Nodes| {
        let activity = nodes.request(0, "GET", "/api/v1/activity", &Value::Null);
        activity.text()
    };
    nodes.advance(Duration::from_secs(10));
    let before = read_activity(&mut nodes);
    nodes.advance(Duration::from_secs(60));
    assert_eq!(read_activity(&mut nodes), before);
}
