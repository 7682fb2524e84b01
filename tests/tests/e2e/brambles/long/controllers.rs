//! Tests controllers with full SD cards. The nodes are real processes, whose files the kernel limits in size.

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
