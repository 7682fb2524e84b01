//! Hosts with separate Docker Engines and container networks.

use std::{collections::BTreeSet, io::Write, process::Command};

use serde_json::json;
use tests::hosts::{Host, Lan};

use super::{CARD, FOUNDING_TIMEOUT, TIMEOUT};

/// Returns whether Docker is available, and prints a notice if it is not.
pub(crate) fn has_docker() -> bool {
    let reason = if std::env::var_os("BRAMBLE_TEST_WITHOUT_DOCKER").is_some() {
        "BRAMBLE_TEST_WITHOUT_DOCKER=1"
    } else if Command::new("dockerd").arg("--version").output().is_err() {
        "there is no `dockerd` program"
    } else {
        return true;
    };
    _ = std::io::stderr().write_all(format!("\nnot run: hosts with Docker Engines ({reason})\n").as_bytes());
    false
}

/// Calls the function through `host`, and returns the name of the container that responded, if any.
fn responding_container(host: &Host) -> Option<String> {
    let response = host.client().try_send("GET", "/function/nodeinfo", "")?;
    let text = response.text();
    let name = text.lines().find_map(|line| line.strip_prefix("Hostname: "));
    (response.status == 200)
        .then(|| name.map(str::to_owned))
        .flatten()
}

fn scale(host: &Host, replicas: u32) {
    let wanted = json!({"serviceName": "nodeinfo", "replicas": replicas});
    let response = host
        .client()
        .post_json("/system/scale-function/nodeinfo", &wanted);
    assert_eq!(response.status, 202, "{}", response.text());
}

#[test]
fn containerised_function_is_reachable_through_either_host() {
    if !has_docker() {
        return;
    }
    let Some(mut lan) = Lan::create() else { return };
    lan.add(2, CARD);
    for host in &mut lan.hosts {
        host.start_docker(&[]);
    }
    for host in &lan.hosts {
        let engine = host.docker.as_ref().unwrap();
        engine.wait();
        host.set_card(&CARD.replace(
            "\"process\"",
            &format!("\"docker\"\ndocker = \"{}\"", engine.address()),
        ));
    }
    lan.hosts[0].power_on_alone();
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);
    lan.hosts[1].power_on();
    lan.wait_for_one_bramble(FOUNDING_TIMEOUT);

    let deployment = json!({"service": "nodeinfo", "image": "bramble/nodeinfo:latest"});
    lan.wait("the deployment to be accepted", TIMEOUT, |lan| {
        let response = lan.hosts[0]
            .client()
            .try_send("POST", "/system/functions", deployment.to_string());
        response.filter(|response| response.status == 202)
    });
    scale(&lan.hosts[1], 2);
    lan.wait("a replica on each host", FOUNDING_TIMEOUT, |lan| {
        let function = lan.hosts[1]
            .client()
            .try_send("GET", "/system/function/nodeinfo", "")?
            .json();
        (function["availableReplicas"] == 2).then_some(())
    });
    let mut containers = BTreeSet::new();
    lan.wait("both containers to respond", TIMEOUT, |lan| {
        // A node prefers its local replica.
        containers.extend(lan.hosts.iter().filter_map(responding_container));
        (containers.len() == 2).then_some(())
    });

    // With only one replica left, the node that has no replica forwards invocations to the other node.
    scale(&lan.hosts[1], 1);
    lan.wait("one container to respond through both hosts", TIMEOUT, |lan| {
        let containers: Option<BTreeSet<_>> = (0..20)
            .map(|number| responding_container(&lan.hosts[number % 2]))
            .collect();
        (containers?.len() == 1).then_some(())
    });
}
