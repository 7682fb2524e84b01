//! Servers that never listen, hang, crash, or have demands on process 1.

use std::{thread, time::Duration};

use serde_json::json;

use crate::servers::{
    Lab, NAME,
    images::{self, Watchdog},
};

const PLAIN: &str = "ENV PORT=8080\nCMD [\"python3\", \"plain.py\"]";

fn plain() -> Option<Lab> {
    let mut lab = Lab::start(1)?;
    lab.deployment["image"] = json!(images::build("plain", &images::system(), Watchdog::None, PLAIN));
    Some(lab)
}

fn behind_watchdog(name: &str, variables: &str) -> Option<Lab> {
    let mut lab = Lab::start(1)?;
    let variables = format!("PORT=5000 {variables}");
    let image = images::behind_watchdog(name, &images::system(), "python3 plain.py", 5000, &variables);
    lab.deployment["image"] = json!(image);
    Some(lab)
}

#[test]
fn call_that_wakes_an_update_on_the_wrong_port_gets_the_old_version() {
    let Some(lab) = behind_watchdog("wrong-port", "") else {
        return;
    };
    lab.deploy(&json!({"VERSION": "old"}));
    assert_eq!(lab.call("0"), "old");
    lab.scale(0);
    lab.deploy(&json!({"VERSION": "new", "PORT": "3000"}));
    assert_eq!(lab.call("0"), "old");
    lab.wait_for_fallback("port 5000 of 127.0.0.1, but it listens on 0.0.0.0:3000");
    lab.wait_for_fallback("listening on 3000");
}

#[test]
fn old_version_returns_to_a_full_pi() {
    let Some(mut lab) = plain() else { return };
    // The machine that runs the demo has memory to spare, so the versions would overlap if they had reservations.
    lab.deployment["labels"] = json!({"com.openfaas.scale.zero": "true"});
    lab.deployment["requests"] = json!({"memory": "500Mi"});
    lab.deploy(&json!({"VERSION": "first"}));
    assert_eq!(lab.call("0"), "first");
    lab.under_load(|| {
        lab.deploy(&json!({"VERSION": "old"}));
        lab.wait_for_replicas(1..);
        lab.deploy(&json!({}));
        lab.wait_for_fallback("KeyError");
        assert_eq!(lab.call("0"), "old");
    });
}

#[test]
fn update_that_crashes_after_listening_is_given_up_but_its_restrictions_apply() {
    let Some(mut lab) = behind_watchdog("crashes", "") else {
        return;
    };
    for name in ["kept", "withdrawn"] {
        lab.demo
            .client()
            .post_json("/system/secrets", &json!({"name": name, "value": "x"}));
    }
    lab.deployment["secrets"] = json!(["kept", "withdrawn"]);
    lab.deploy(&json!({"VERSION": "old"}));
    assert_eq!(lab.call("ls /var/openfaas/secrets"), "kept\nwithdrawn");

    lab.deployment["secrets"] = json!(["kept"]);
    lab.deploy(&json!({"VERSION": "new", "CRASH_AFTER": "10"}));
    lab.wait("the new version", || lab.call("0") == "new");
    lab.wait_for_fallback("giving up");
    assert_eq!(lab.function()["fallback"]["is_final"], true);
    lab.wait("the old version", || {
        lab.replicas().len() == 1 && lab.function()["availableReplicas"] == 1
    });
    assert_eq!(lab.call("0"), "old");
    lab.wait("the secret to go", || {
        lab.call("ls /var/openfaas/secrets") == "kept"
    });

    let image = lab.deployment["image"].as_str().unwrap();
    let (succeeded, output) = lab.command(&["deploy", "--name", NAME, "--image", image, "--wait"]);
    assert!(
        !succeeded && output.contains("The previous version") && output.contains("KeyError"),
        "{output}"
    );
}

#[test]
fn hung_server_is_restarted_under_steady_calls() {
    for lab in [plain, || behind_watchdog("hangs", "")] {
        let Some(lab) = lab() else { return };
        lab.deploy(&json!({"VERSION": "1", "exec_timeout": "10s"}));
        assert_eq!(lab.call("0"), "1");
        let try_call = |body: &'static str| {
            let client = lab.client();
            thread::spawn(move || client.try_send("POST", &format!("/function/{NAME}"), body));
        };
        try_call("100000");
        lab.wait("the restart", || {
            try_call("0");
            thread::sleep(Duration::from_millis(500));
            lab.replicas()[0]["restarts"] == 1
        });
        lab.wait_for_replicas(1..);
        assert_eq!(lab.call("0"), "1");
    }
}

#[test]
fn longer_limit_of_an_image_holds_for_a_call_and_for_the_next_in_line() {
    let Some(lab) = behind_watchdog("patient", "exec_timeout=3m") else {
        return;
    };
    lab.deploy(&json!({"VERSION": "1"}));
    lab.wait_for_replicas(1..);
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(lab.call("80"), "1"));
        thread::sleep(Duration::from_secs(2));
        scope.spawn(|| assert_eq!(lab.call("0"), "1"));
        lab.wait("the replica to leave the route", || {
            lab.function()["availableReplicas"] != 1
        });
        assert_eq!(lab.call("0"), "1");
    });
    assert_eq!(lab.replicas()[0]["restarts"], 0);
}

#[test]
fn process_1_is_dockers_init_unless_the_image_needs_that_place() {
    let Some(mut lab) = plain() else { return };
    let first_process = |lab: &Lab, variables| {
        lab.deploy(&variables);
        lab.wait_for_replicas(1..);
        assert_eq!(lab.replicas()[0]["restarts"], 0);
        lab.call("cat /proc/1/comm")
    };
    assert_eq!(first_process(&lab, json!({"VERSION": "1"})), "docker-init");
    assert_eq!(
        first_process(&lab, json!({"VERSION": "1", "MUST_BE_FIRST": "1"})),
        "python3"
    );
    let with_tini = format!("ENTRYPOINT [\"tini\", \"--\"]\n{PLAIN}");
    lab.deployment["image"] = json!(images::build(
        "tini",
        &images::system(),
        Watchdog::None,
        &with_tini
    ));
    assert_eq!(first_process(&lab, json!({"VERSION": "1"})), "tini");

    let shell = json!({"mode": "streaming", "fprocess": "cat /proc/1/comm"});
    lab.deployment["image"] = json!("bramble/env");
    assert_eq!(first_process(&lab, shell.clone()), "fwatchdog\n");
    lab.deployment["image"] = json!(images::build("derived", "bramble/env", Watchdog::None, ""));
    assert_eq!(first_process(&lab, shell), "fwatchdog\n");
}
