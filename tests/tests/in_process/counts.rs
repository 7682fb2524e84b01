//! The call count of a function never decreases when nodes are unplugged, stopped or restarted.

use serde_json::json;

use crate::{assert_status, deploy_and_wait, env, find_node, running, wait_for_calls, wait_for_voters};

const CALLS: u32 = 20;

#[test]
fn call_counts_are_kept_after_leader_loss_and_graceful_shutdown() {
    let mut nodes = running(3);
    wait_for_voters(&mut nodes, 3);
    deploy_and_wait(&mut nodes, &env(1));
    let leader = find_node(&nodes.up(0), "leader", true);
    let leader = nodes.number(&leader);
    let other = (leader + 1) % 3;
    for _ in 0..CALLS {
        assert!(nodes.invoke(leader, "env"));
    }
    wait_for_calls(&mut nodes, other, "env", CALLS);
    // The leader includes the call totals in every sync response. Once each node has started a new replica, it must
    // therefore have the totals too.
    let scale = json!({"serviceName": "env", "replicas": 3});
    nodes.change(leader, "POST", "/system/scale-function/env", &scale);
    nodes.wait("a replica on every node", |nodes| {
        (0..3).all(|node| nodes.replicas(node) == 1).then_some(())
    });

    // The leader both served all the calls and holds the totals, so unplugging it loses both records at once.
    nodes.unplug(leader);
    nodes.wait("another leader", |nodes| {
        let leads = nodes.up(other).into_iter().find(|node| node["leader"] == true)?;
        (nodes.number(&leads) != leader).then_some(())
    });
    wait_for_calls(&mut nodes, other, "env", CALLS);
    nodes.power_on(leader);
    nodes.wait_for_up(leader, 3);

    (0..3).for_each(|node| nodes.shut_down(node));
    nodes.power_on_all();
    wait_for_voters(&mut nodes, 3);
    wait_for_calls(&mut nodes, 0, "env", CALLS);

    // A new function with the same name starts at zero.
    assert_status(
        &mut nodes,
        "DELETE",
        "/system/functions",
        &json!({"functionName": "env"}),
        202,
    );
    deploy_and_wait(&mut nodes, &env(1));
    assert!(nodes.invoke(0, "env"));
    wait_for_calls(&mut nodes, 0, "env", 1);
}
