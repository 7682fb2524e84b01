//! The self-test, through the management API.

use std::{fs, time::Duration};

use serde_json::{Value, json};
use tests::{
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use super::{find_node, name};

fn check<'a>(report: &'a Value, part: &str) -> &'a Value {
    let mut checks = report["checks"].as_array().unwrap().iter();
    checks.find(|check| check["part"] == part).unwrap()
}

#[test]
fn self_test_runs_on_any_node_and_reports_unreachable_nodes() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.power_on(2);
    let up = nodes.wait_for_up(0, 3);
    let (leader, follower) = (find_node(&up, "leader", true), find_node(&up, "leader", false));
    let path = |node: &Value| format!("/api/v1/nodes/{}/self-test", name(node));
    let leader_index = nodes.number(&leader);
    nodes.advance(Duration::from_secs(30));
    assert_eq!(
        nodes
            .request(leader_index, "GET", &path(&follower), &Value::Null)
            .status,
        404
    );

    let report = nodes
        .request(leader_index, "POST", &path(&follower), &Value::Null)
        .json();
    assert_eq!(report["node"], follower["name"], "{report}");
    assert_eq!(check(&report, "card")["verdict"], "not_applicable");
    for (part, expected) in [
        ("network", "2 other Pis responded"),
        ("clock", "differs from the leader's"),
    ] {
        assert!(
            check(&report, part)["measured"]
                .as_str()
                .unwrap()
                .contains(expected),
            "{report}"
        );
    }
    assert_eq!(
        nodes
            .request(leader_index, "GET", &path(&follower), &Value::Null)
            .json(),
        report
    );
    let activity = nodes
        .request(leader_index, "GET", "/api/v1/activity", &Value::Null)
        .text();
    assert!(
        activity.contains(&format!("{} passed its self-test", name(&follower))),
        "{activity}"
    );

    nodes.unplug(nodes.number(&follower));
    nodes.wait_for_up(leader_index, 2);
    let refused = nodes.request(leader_index, "POST", &path(&follower), &Value::Null);
    assert!(
        refused.status == 409 && refused.text().contains("is not responding"),
        "{}",
        refused.text()
    );
    let report = nodes
        .request(leader_index, "POST", &path(&leader), &Value::Null)
        .json();
    let network = check(&report, "network");
    assert_eq!(network["verdict"], "warning", "{report}");
    assert!(network["measured"].as_str().unwrap().contains(&name(&follower)));
}

#[test]
fn self_test_report_is_admin_only_and_contains_no_secrets() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.set_available_memory(0, 600);
    let machine = nodes.machine(0);
    fs::create_dir_all(machine.join("run/bramble")).unwrap();
    for (file, text) in [
        (
            "proc/cmdline",
            "root=PARTUUID=5049434c-02 bramble.system=0.7.0 systemd.setenv=A=kernel-secret",
        ),
        ("proc/cpuinfo", "Revision : b03114\nSerial : 10000000c0ffee42\n"),
        (
            "run/bramble/environment",
            "HTTPS_PROXY=http://anna:proxy-secret@proxy.example\n",
        ),
        (
            "run/bramble/bramble.toml",
            "[card]\nwifi_password = \"wifi-secret\"\n",
        ),
    ] {
        fs::write(machine.join(file), text).unwrap();
    }
    nodes.power_on(0);
    nodes.first_visit(0);
    let path = format!("/api/v1/nodes/{}/self-test", name(&nodes.wait_for_up(0, 1)[0]));
    let secret = json!({"name": "key", "value": "stored-secret"});
    nodes.change(0, "POST", "/system/secrets", &secret);
    let function =
        json!({"service": "env", "image": "bramble/env:latest", "envVars": {"A": "function-secret"}});
    nodes.change(0, "POST", "/system/functions", &function);
    let user = json!({"name": "zoe", "password": "deployer-secret", "role": "deployer"});
    nodes.change(0, "POST", "/api/v1/users", &user);

    let as_json = nodes.request(0, "POST", &path, &Value::Null).text();
    let as_text = nodes
        .request(0, "GET", &format!("{path}/text"), &Value::Null)
        .text();
    let log = nodes.log(0);
    let code = log
        .rsplit_once("with the code ")
        .unwrap()
        .1
        .lines()
        .next()
        .unwrap()
        .trim();
    let join_key = KEY.split('"').nth(1).unwrap();
    for report in [as_json, as_text] {
        assert!(
            report.contains("read back intact") && report.contains("b03114"),
            "{report}"
        );
        for private in [
            "-secret",
            "anna",
            join_key,
            code,
            PASSWORD,
            "c0ffee42",
            "127.0.0.1",
            "PRIVATE KEY",
        ] {
            assert!(!report.contains(private), "{private}: {report}");
        }
    }

    let deployer = nodes.signed_in(0, "zoe", "deployer-secret");
    for method in ["POST", "GET"] {
        assert_eq!(
            nodes.request_as(&deployer, method, &path, &Value::Null).status,
            403
        );
    }
}
