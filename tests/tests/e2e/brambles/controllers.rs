//! Tests controllers with damaged or full SD cards. The affected node must keep running and report the problem. A
//! damaged controller must fetch a complete copy of the state from the others, if there are any. The nodes are real
//! processes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tests::{
    demo::wait_for,
    table::{KEY, Pi, Table},
};

/// Starts `count` Pis, all of which are voting controllers.
fn start_controllers(count: usize) -> Table {
    let mut table = Table::new(count, KEY);
    table.power_on();
    table.pis[0].first_visit();
    table.wait_for_votes();
    table
}

fn deploy(pi: &Pi, function: &Value) {
    let response = pi.admin().post_json("/system/functions", function);
    assert_eq!(response.status, 202, "{}", response.text());
}

fn responds(pi: &Pi) -> bool {
    let response = pi.client().try_send("GET", "/function/env", "");
    response.is_some_and(|response| response.status == 200)
}

fn has_problem(pi: &Pi, code: &str) -> Option<()> {
    let nodes = pi.nodes();
    let mut problems = nodes
        .iter()
        .flat_map(|node| node["problems"].as_array())
        .flatten();
    problems.any(|problem| problem["code"] == code).then_some(())
}

#[test]
fn controller_with_a_damaged_raft_log_recovers_from_its_peers() {
    let mut table = start_controllers(3);
    let function =
        json!({"service": "env", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "3"}});
    deploy(&table.pis[0], &function);
    wait_for("the function to respond", || {
        responds(&table.pis[2]).then_some(())
    });

    table.pis[2].unplug();
    table.pis[2].damage_log();
    table.pis[2].power_on();

    wait_for("the damage to be reported", || {
        has_problem(&table.pis[0], "controller-damaged")
    });
    wait_for("the damaged node's gateway to respond", || {
        responds(&table.pis[2]).then_some(())
    });
    // The node stays listed as a voter, but does not vote until it has a complete copy of the state.
    wait_for("its copy to be complete", || {
        let nodes = table.pis[0].nodes();
        let is_intact = |node: &Value| {
            node["uptime_seconds"].is_number() && !node.to_string().contains("controller-damaged")
        };
        (nodes.iter().filter(|node| is_intact(node)).count() == 3).then_some(())
    });
    table.wait_for_votes();
    // The repaired controller and one other form a quorum.
    table.pis[0].unplug();
    wait_for("a change to be accepted", || {
        let change = json!({"serviceName": "env", "replicas": 2}).to_string();
        let response = table.pis[2]
            .admin()
            .try_send("POST", "/system/scale-function/env", change)?;
        (response.status == 202).then_some(())
    });
}

#[test]
fn sole_controller_with_a_damaged_log_shows_recovery_instructions() {
    let mut table = start_controllers(1);
    table.pis[0].unplug();
    table.pis[0].damage_log();
    table.pis[0].power_on();
    let page = wait_for("the portal to report the damage", || {
        let response = table.pis[0].client().try_send("GET", "/ui/", "")?;
        (response.status == 503 && response.text().contains("is damaged")).then(|| response.text())
    });
    assert!(page.contains("`bramble restore`"), "{page}");
    assert!(table.pis[0].log().contains("`bramble restore`"));
}

#[test]
fn functions_keep_running_when_all_sd_cards_are_full() {
    let table = start_controllers(3);
    let ballast = "x".repeat(30_000);
    for service in ["env", "second", "third"] {
        let function = json!({
            "service": service,
            "image": "bramble/env:latest",
            "annotations": {"ballast": ballast},
            "labels": {"com.openfaas.scale.min": "3"},
        });
        deploy(&table.pis[0], &function);
    }
    let all_respond = || table.pis.iter().all(responds).then_some(());
    wait_for("the function to respond on every node", all_respond);

    table.pis.iter().for_each(|pi| pi.fill_card(Some(64 << 10)));
    let change = json!({"name": "late", "value": "x"});
    let late = table.pis[0].admin().post_json("/system/secrets", &change);
    assert_ne!(late.status, 202, "no controller can store it");
    let until = Instant::now() + Duration::from_secs(12);
    wait_for("a controller to stop", || {
        assert!(all_respond().is_some(), "functions need no controller");
        Instant::now() >= until && table.pis.iter().any(|pi| pi.log().contains("is not running"))
    });

    table.pis.iter().for_each(|pi| pi.fill_card(None));
    wait_for("changes to be accepted again", || {
        let change = json!({"name": "later", "value": "x"}).to_string();
        let response = table.pis[1].admin().try_send("POST", "/system/secrets", change)?;
        (response.status == 202).then_some(())
    });
}
