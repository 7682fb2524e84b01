//! Tests that a node's IP address can change, because nodes are identified by their keys.

use std::time::Instant;

use serde_json::json;
use tests::hosts::{Host, Lan};

use crate::hosts::{FOUNDING_TIMEOUT, TIMEOUT, start_bramble};

/// Waits until the function responds through each host.
fn wait_for_responses(lan: &Lan) {
    lan.wait("the function to respond through each host", TIMEOUT, |lan| {
        let responds = |host: &Host| {
            let response = host.client().try_send("GET", "/function/env", "");
            response.is_some_and(|response| response.status == 200)
        };
        lan.hosts.iter().all(responds).then_some(())
    });
}

#[test]
fn node_is_rediscovered_after_its_ip_address_changes() {
    let Some(mut lan) = start_bramble(3) else { return };
    let leader = lan.wait_for_controllers(3, TIMEOUT);
    let deployment = json!({"service": "env", "image": "bramble/env:latest"});
    let response = lan.hosts[leader]
        .client()
        .post_json("/system/functions", &deployment);
    assert_eq!(response.status, 202, "{}", response.text());
    wait_for_responses(&lan);
    for (role, host) in [("a node", (leader + 1) % 3), ("the leader", leader)] {
        let (before, address) = (lan.hosts[host].address(), lan.fresh_address());
        lan.hosts[host].set_address(address);
        let started = Instant::now();
        lan.wait_for_one_bramble(TIMEOUT);
        wait_for_responses(&lan);
        println!(
            "{role} is found again {:?} after {before} became {address}",
            started.elapsed()
        );
        let name = format!("{}.local", lan.hosts[host].name().unwrap());
        lan.wait("the node's name to resolve to its new address", TIMEOUT, |lan| {
            let answers = lan.resolve(&name);
            let all_match = answers.iter().all(|response| response.address == address);
            (all_match && !answers.is_empty()).then_some(())
        });
    }
}

#[test]
fn bramble_recovers_if_all_nodes_restart_with_new_ip_addresses() {
    let Some(mut lan) = start_bramble(3) else { return };
    lan.wait_for_controllers(3, TIMEOUT);
    lan.hosts.iter_mut().for_each(Host::unplug);
    for host in 0..3 {
        let address = lan.fresh_address();
        lan.hosts[host].set_address(address);
    }
    let started = Instant::now();
    lan.power_on();
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    println!(
        "one bramble again {:?} after power on, at other addresses",
        started.elapsed()
    );
}
