//! Tests `bramble doctor`, both against a running bramble and on the local machine.

use std::{fs, net::TcpListener, thread};

use serde_json::Value;
use tests::demo::{Demo, engine, write_machine_files};

use crate::commands::{operator::Operator, warnings::HEALTHY};

fn verdict<'a>(report: &'a Value, part: &str) -> &'a str {
    let mut checks = report["checks"].as_array().unwrap().iter();
    checks.find(|check| check["part"] == part).unwrap()["verdict"]
        .as_str()
        .unwrap()
}

#[test]
fn doctor_command_checks_every_node_and_saves_a_report() {
    let demo = Demo::builder().nodes(2).start();
    let operator = Operator::new();
    operator.log_in(&demo);
    let printed = operator.succeeds("doctor --json --output report.json");
    assert_eq!(
        fs::read_to_string(operator.home.path().join("report.json")).unwrap(),
        printed
    );
    let results: Value = serde_json::from_str(&printed).unwrap();
    let reports = results["reports"].as_array().unwrap();
    assert_eq!(reports.len(), 2, "{printed}");
    let expected = if engine() == "docker" {
        "passed"
    } else {
        "not_applicable"
    };
    for report in reports {
        assert_eq!(
            ["docker", "memory_limits"].map(|part| verdict(report, part)),
            [expected; 2],
            "{printed}"
        );
        for time in ["cold_start_us", "warm_call_us"] {
            assert_eq!(report[time].is_u64(), engine() == "docker", "{printed}");
        }
    }
    assert!(!printed.contains(&demo.password));

    let leader = demo.leader();
    let text = operator.succeeds(&format!("doctor {leader}"));
    assert!(text.contains(&format!("{leader} passed its self-test")), "{text}");
    assert_eq!(operator.run("doctor no-such-node").code, 5);

    let other = demo
        .node_names()
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    demo.plug("unplug", &other);
    let result = operator.run("doctor --all");
    assert!(
        result.code == 3 && result.out.contains(&format!("{other} was not tested")),
        "{result:?}"
    );
}

#[test]
fn doctor_checks_the_local_machine_if_the_bramble_is_unreachable() {
    let operator = Operator::new();
    let home = operator.home.path();
    write_machine_files(home, HEALTHY);
    write_machine_files(home, &[("sys/class/leds/ACT/brightness", "0\n")]);
    fs::create_dir(home.join("state")).unwrap();
    let card = "join_key = \"otter paper violet engine\"\nadmin_password = \"green otter fields\"\n";
    operator.write_file("process.toml", &format!("{card}engine = \"process\"\n"));
    // A server that closes every connection.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || listener.incoming().for_each(drop));
    let local = "--state state --root machine --settings";

    let text = operator.succeeds(&format!("doctor --local {local} process.toml"));
    for expected in [
        "Raspberry Pi 4 Model B",
        "read back intact",
        "small writes a second",
        "`onboard` accepted the signal",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    assert_eq!(fs::read_dir(home.join("state")).unwrap().count(), 0);

    let result = operator.run(&format!("doctor -g {address} {local} process.toml"));
    assert!(
        result.code == 3 && result.err.contains("Testing this machine instead"),
        "{result:?}"
    );
    assert!(result.out.contains("read back intact"), "{result:?}");
    let result = operator.run(&format!("doctor -g {address} another-pi {local} process.toml"));
    assert!(
        result.code == 3 && result.out.is_empty() && result.err.contains("--local"),
        "{result:?}"
    );

    operator.write_file(
        "docker.toml",
        &format!("{card}docker = \"tcp://anna:otter@{address}\"\n"),
    );
    let result = operator.run(&format!("doctor --local {local} docker.toml"));
    assert!(
        result.code == 1 && result.out.contains("Docker is not responding"),
        "{result:?}"
    );
    for private in ["otter", "anna", "127.0.0.1"] {
        assert!(!result.out.contains(private), "{private}: {}", result.out);
    }
}
