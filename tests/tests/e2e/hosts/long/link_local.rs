//! A network without DHCP, where nodes have only link-local IPv6 addresses.

use serde_json::Value;
use tests::hosts::{Host, Lan, PASSWORD};

use crate::hosts::{CARD, FOUNDING_TIMEOUT, TIMEOUT};

/// Runs `curl` on the host itself, because the test cannot reach it over the network.
fn curl(host: &Host, arguments: &str) -> String {
    host.run(&format!(
        "curl --silent --max-time 10 --user admin:'{PASSWORD}' {arguments} || true"
    ))
}

fn nodes(host: &Host) -> Vec<Value> {
    let text = curl(host, "http://127.0.0.1:8080/api/v1/nodes");
    serde_json::from_str(&text).unwrap_or_default()
}

#[test]
fn nodes_with_only_link_local_addresses_form_a_working_bramble() {
    let Some(mut lan) = Lan::create() else { return };
    lan.add(3, CARD);
    for host in &lan.hosts {
        host.run("ip -4 addr flush dev eth0");
    }
    lan.hosts[0].power_on_alone();
    lan.wait("the first host to found a bramble", FOUNDING_TIMEOUT, |lan| {
        lan.hosts[0].authority()
    });
    lan.hosts[1..].iter_mut().for_each(Host::power_on);
    lan.wait("every host to list all nodes as up", FOUNDING_TIMEOUT, |lan| {
        let all = |host: &Host| {
            let nodes = nodes(host);
            nodes.len() == 3 && nodes.iter().all(|node| node["phase"] == "up")
        };
        lan.hosts.iter().all(all).then_some(())
    });
    for node in nodes(&lan.hosts[0]) {
        let address = node["address"].as_str().unwrap_or_default();
        assert!(
            address.starts_with("[fe80::") && !address.contains('%'),
            "{address}"
        );
    }
    lan.wait("three controllers that vote", TIMEOUT, |lan| {
        let nodes = nodes(&lan.hosts[1]);
        (nodes.iter().filter(|node| node["votes"] == true).count() == 3).then_some(())
    });

    // Every node can forward calls to every other node.
    let deployment = serde_json::json!({
        "service": "env", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "3"}
    });
    curl(
        &lan.hosts[2],
        &format!("--data '{deployment}' http://127.0.0.1:8080/system/functions"),
    );
    lan.wait("a replica on each host", TIMEOUT, |lan| {
        let text = curl(&lan.hosts[2], "http://127.0.0.1:8080/system/function/env");
        let function: Value = serde_json::from_str(&text).ok()?;
        (function["availableReplicas"] == 3).then_some(())
    });
    for host in &lan.hosts {
        let output = lan.wait("all three replicas to respond through this host", TIMEOUT, |_| {
            let calls = "for call in $(seq 20); do curl --silent --max-time 10 --output /dev/null \
                --write-out '%{http_code} %header{x-bramble-node}\\n' http://127.0.0.1:8080/function/env; done | sort -u";
            let responses = host.run(calls);
            (responses.lines().count() >= 3).then_some(responses)
        });
        assert!(output.lines().all(|line| line.starts_with("200 ")), "{output}");
    }

    // The bramble survives the loss of its leader.
    let leader = nodes(&lan.hosts[1])
        .into_iter()
        .find(|node| node["leader"] == true)
        .unwrap_or_default();
    let leads = |host: &Host| leader["name"] == host.name().unwrap_or_default();
    let leader_index = lan.hosts.iter().position(leads).expect("a leader");
    lan.hosts[leader_index].unplug();
    let survivor = (leader_index + 1) % 3;
    lan.wait("a new leader", TIMEOUT, |lan| {
        let nodes = nodes(&lan.hosts[survivor]);
        let leads = nodes.iter().find(|node| node["leader"] == true)?;
        (leads["name"] != leader["name"] && leads["phase"] == "up").then_some(())
    });
}
