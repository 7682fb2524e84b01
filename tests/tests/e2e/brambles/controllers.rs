//! Controllers with damaged or full SD cards. The node keeps running, reports the problem and fetches a complete copy
//! from the others. The nodes are real processes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tests::{
    demo::wait_for,
    table::{KEY, Pi, Table},
};

/// Starts `count` Pis, all of which are voting controllers.
fn controllers(count: usize) -> Table {
    let mut table = Table::set(count, KEY);
    table.power_on();
    table.pis[0].first_visit();
    table.wait_for_votes();
    table
}

fn deploy(pi: &Pi, function: &Value) {
    let answer = pi.admin().post_json("/system/functions", function);
    assert_eq!(answer.status, 202, "{}", answer.text());
}

fn answers(pi: &Pi) -> bool {
    let answer = pi.client().try_send("GET", "/function/env", "");
    answer.is_some_and(|answer| answer.status == 200)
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
fn a_controller_with_a_damaged_log_fetches_a_complete_copy() {
    let mut table = controllers(3);
    let function =
        json!({"service": "env", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "3"}});
    deploy(&table.pis[0], &function);
    wait_for("the function to answer", || answers(&table.pis[2]).then_some(()));

    table.pis[2].unplug();
    table.pis[2].damage_log();
    table.pis[2].power_on();

    wait_for("it to be reported", || {
        has_problem(&table.pis[0], "controller-damaged")
    });
    wait_for("its gateway to answer", || answers(&table.pis[2]).then_some(()));
    // The node stays listed as a voter, but only votes once its copy is complete.
    wait_for("its copy to be complete", || {
        let nodes = table.pis[0].nodes();
        let is_whole = |node: &Value| {
            node["uptime_seconds"].is_number() && !node.to_string().contains("controller-damaged")
        };
        (nodes.iter().filter(|node| is_whole(node)).count() == 3).then_some(())
    });
    table.wait_for_votes();
    // The repaired controller and one other form a quorum.
    table.pis[0].unplug();
    wait_for("a change to be taken", || {
        let change = json!({"serviceName": "env", "replicas": 2}).to_string();
        let answer = table.pis[2]
            .admin()
            .try_send("POST", "/system/scale-function/env", change)?;
        (answer.status == 202).then_some(())
    });
}

#[test]
fn the_only_controller_reports_a_damaged_log_and_how_to_recover() {
    let mut table = controllers(1);
    table.pis[0].unplug();
    table.pis[0].damage_log();
    table.pis[0].power_on();
    let told = wait_for("it to say what is wrong", || {
        let answer = table.pis[0].client().try_send("GET", "/ui/", "")?;
        (answer.status == 503 && answer.text().contains("is damaged")).then(|| answer.text())
    });
    assert!(told.contains("`bramble restore`"), "{told}");
    assert!(table.pis[0].log().contains("`bramble restore`"));
}

#[test]
fn full_cards_block_changes_but_functions_keep_running() {
    let table = controllers(3);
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
    let all_answer = || table.pis.iter().all(answers).then_some(());
    wait_for("the function to answer everywhere", all_answer);

    table.pis.iter().for_each(|pi| pi.fill_card(Some(64 << 10)));
    let change = json!({"name": "late", "value": "x"});
    let late = table.pis[0].admin().post_json("/system/secrets", &change);
    assert_ne!(late.status, 202, "no controller can store it");
    let until = Instant::now() + Duration::from_secs(12);
    wait_for("a controller to stop", || {
        assert!(all_answer().is_some(), "functions need no controller");
        Instant::now() >= until && table.pis.iter().any(|pi| pi.log().contains("is not running"))
    });

    table.pis.iter().for_each(|pi| pi.fill_card(None));
    wait_for("changes to be taken again", || {
        let change = json!({"name": "later", "value": "x"}).to_string();
        let answer = table.pis[1].admin().try_send("POST", "/system/secrets", change)?;
        (answer.status == 202).then_some(())
    });
}
