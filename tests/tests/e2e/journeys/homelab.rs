//! A homelab owner runs an MQTT broker as an app, connects functions to the broker, and recovers from a mistake and
//! from power cuts.

use std::time::Instant;

use serde_json::{Value, json};

use super::{
    shop, sleep,
    target::{Target, python},
};

const APP: &str = "/api/v1/apps/mosquitto";
const RECEIVER: &str = "/api/v1/notifications/receiver";
const BROKER_PASSWORD: &str = "violet-paper-otter";
const PASSPHRASE: &str = "green-otter-paper-violet";

/// A function that connects directly to the broker app. The input `TOPIC TEXT` publishes a retained message, and
/// `TOPIC` alone reads that message.
const GARDEN: &str = r#"
from paho.mqtt import publish, subscribe

def handle(event, context):
    with open("/var/openfaas/secrets/broker-password") as secret:
        broker = {"hostname": "mosquitto.mosquitto", "auth": {"username": "bramble", "password": secret.read()}}
    topic, _, text = event.body.decode().partition(" ")
    if text:
        publish.single(topic, text, qos=1, retain=True, **broker)
        return "published"
    return subscribe.simple(topic, **broker).payload.decode()
"#;

/// A function that stores each MQTT message it receives, and counts how often its schedule triggers it.
const DIARY: &str = r#"
import bramble

def handle(event, context):
    if event.body == b"read":
        return f"moisture {bramble.kv.get('moisture')}, ticks {bramble.kv.get('ticks', 0)}"
    if event.body:
        bramble.kv.set("moisture", event.body.decode())
    else:
        bramble.kv.add("ticks")
"#;

pub(super) fn journey(target: &mut Target) {
    set_up_the_broker(target);
    let secret = json!({"name": "broker-password", "value": BROKER_PASSWORD});
    target.send("POST", "/system/secrets", &secret);
    let mut garden = python("garden", "openfaas-fn", GARDEN);
    garden["secrets"] = json!(["broker-password"]);
    garden["labels"] = json!({"com.openfaas.scale.min": target.nodes().len().to_string()});
    target.deploy(&garden);
    let mut diary = python("diary", "openfaas-fn", DIARY);
    let schedule = if target.is_slow() {
        "@every 40s"
    } else {
        "@every 5s"
    };
    diary["annotations"] = json!({"topic": "garden/moisture", "schedule": schedule});
    target.deploy(&diary);
    target.expect("garden", "notes water the roses", "published");
    assert_everything_works(target);

    super::protection::protect_a_function(target);
    restore_after_a_mistake(target);
    assert_everything_works(target);
    shop::journey(target);
    survive_a_blackout(target);
    assert_everything_works(target);
    shop::assert_stock(target);
    check_lost_pi_alerts(target);
}

/// Checks the broker app's data, the function that connects to the broker, the MQTT trigger and the schedule.
pub(super) fn assert_everything_works(target: &Target) {
    target.wait_for_app("mosquitto", "running");
    target.expect("garden", "notes", "water the roses");
    target.wait("the subscription", || {
        let function = target.get("/api/v1/functions/openfaas-fn/diary");
        target.get("/api/v1/mqtt")["is_connected"] == true && function["trigger"]["problem"].is_null()
    });
    let moisture = fastrand::u32(..);
    let read = || {
        let response = target.visitor().try_send("POST", "/function/diary", "read")?;
        (response.status == 200).then(|| response.text())
    };
    // Publish repeatedly, as a sensor would, but not so often that the triggered calls pile up.
    let mut due = Instant::now();
    target.wait("a message to reach the function", || {
        if Instant::now() >= due {
            target.expect("garden", &format!("garden/moisture {moisture}"), "published");
            due = Instant::now() + target.limit / 60;
        }
        read().is_some_and(|text| text.starts_with(&format!("moisture {moisture},")))
    });
    let ticks = || read()?.rsplit(' ').next()?.parse::<u32>().ok();
    let before = target.wait("the number of ticks", ticks);
    target.wait("a scheduled call", || ticks() > Some(before));
}

fn set_up_the_broker(target: &Target) {
    let browser = target.browser();
    target.sign_in(&browser, "admin", &target.password);
    target.open(&browser, "/ui/store");
    browser.click("#categories [value=apps]");
    browser.wait_for_text("#cards li", "Works offline");
    browser.click("#cards [href$='store=mosquitto']");
    browser.wait_for_text("#verdict", "still missing");
    browser.type_into("#variable-MQTT_PASSWORD", BROKER_PASSWORD);
    browser.click("#namespaces [value=openfaas-fn]");
    browser.click("#deploy");
    browser.wait_for_text("#status", "Running");

    browser.click("#broker button");
    browser.wait_for_text("#broker-state", "This app is the bramble's broker");
    browser.click("#tab-options");
    browser.click("#remove");
    browser.wait_for_text("dialog", "MQTT triggers will stop working");
    browser.assert_no_errors("setting up the broker", &[]);
}

fn restore_after_a_mistake(target: &Target) {
    // Restart Mosquitto before the backup, because it writes its messages to disk when it stops.
    for (action, status) in [("stop", "stopped"), ("start", "running")] {
        target.send("POST", &format!("{APP}/{action}"), &Value::Null);
        target.wait_for_app("mosquitto", status);
    }
    let backup = target.send("POST", "/api/v1/backup", &json!({"passphrase": PASSPHRASE}));

    target.send("DELETE", &format!("{APP}?volumes=true"), &Value::Null);
    for name in ["garden", "diary"] {
        target.remove(name, "openfaas-fn");
    }
    target.send("DELETE", "/system/secrets", &json!({"name": "broker-password"}));
    target.wait("the volumes to be deleted", || {
        let apps = target.get("/api/v1/apps");
        apps["apps"] == json!([]) && apps["kept"] == json!([])
    });

    let admin = target.admin().with("x-bramble-passphrase", PASSPHRASE);
    let selection =
        "select=app:mosquitto&select=function:garden&select=function:diary&select=secret:broker-password";
    let restored = admin.post(
        &format!("/api/v1/restore/selection?confirmed=true&{selection}"),
        backup.body,
    );
    assert_eq!(restored.status, 200, "{}", restored.text());
}

fn name(node: &Value) -> &str {
    node["name"].as_str().unwrap()
}

pub(super) fn wait_for_all_nodes(target: &Target) {
    target.wait("every Pi", || {
        target.nodes().iter().all(|node| node["phase"] == "up")
    });
}

fn survive_a_blackout(target: &mut Target) {
    sleep::deploy_the_forecast(target);
    // Cut the power just after this deployment is acknowledged.
    target.deploy(&json!({"service": "env", "image": "bramble/env:latest"}));
    cut_the_power(target);
    sleep::wake_and_edit_the_forecast(target);
}

/// Switches every Pi off and on, and waits until the bramble works again.
pub(super) fn cut_the_power(target: &mut Target) {
    let nodes = target.nodes();
    for is_on in [false, true] {
        for node in &nodes {
            target.set_power(name(node), is_on);
        }
    }
    target.expect("env", "", "Http_Method=POST");
    wait_for_all_nodes(target);
}

/// Unplugs the leader and then another Pi. Each outage must cause exactly one alert and one notification that it is
/// resolved.
fn check_lost_pi_alerts(target: &mut Target) {
    let Some(inbox) = target.inbox() else {
        println!("omitted: notifications, which need a server on the Pis' network");
        let nodes = target.nodes();
        if nodes.iter().filter(|node| node["votes"] == true).count() >= 3 {
            let leader = name(nodes.iter().find(|node| node["leader"] == true).unwrap());
            target.set_power(leader, false);
            deploy_and_plug_back_in(target, leader);
        } else {
            println!("omitted: the loss of the leader, which needs three controllers");
        }
        return;
    };
    target.send("PUT", RECEIVER, &json!({"format": "webhook", "url": inbox.url}));
    target.send("POST", &format!("{RECEIVER}/test"), &Value::Null);
    // A slow start after the power cut may have raised alerts, so wait until those are resolved.
    target.wait("three voters, and earlier problems to end", || {
        let messages = inbox.messages();
        let count = |status| {
            let matching = messages.iter().filter(|message| message.starts_with(status));
            matching
                .map(|message| message.matches(' ').count())
                .sum::<usize>()
        };
        target.nodes().iter().all(|node| node["votes"] == true)
            && count("problem") == count("resolved")
            && target.get("/api/v1/notifications")["pending"] == 0
            && inbox.messages() == messages
    });
    let mut expected = inbox.messages();
    let mut previous = String::new();
    for is_leader in [true, false] {
        let node = target.wait("a Pi to unplug", || {
            target
                .nodes()
                .into_iter()
                .find(|node| node["leader"] == is_leader && name(node) != previous)
        });
        let node = name(&node);
        let unplugged = Instant::now();
        target.set_power(node, false);
        expected.push(format!("problem node-lost:{node}"));
        target.wait("the alert", || inbox.messages().len() >= expected.len());
        println!("alert after {:.1?} (leader: {is_leader})", unplugged.elapsed());
        deploy_and_plug_back_in(target, node);
        expected.push(format!("resolved node-lost:{node}"));
        target.wait("the all-clear", || inbox.messages().len() >= expected.len());
        assert_eq!(inbox.messages(), expected);
        node.clone_into(&mut previous);
    }
    target.wait("three voters", || {
        target.nodes().iter().all(|node| node["votes"] == true)
    });
    assert_eq!(inbox.messages(), expected);
}

fn deploy_and_plug_back_in(target: &mut Target, node: &str) {
    target.wait("a leader among the others", || {
        target
            .nodes()
            .iter()
            .any(|other| other["leader"] == true && name(other) != node)
    });
    let update = json!({"service": "env", "image": "bramble/env:latest", "envVars": {"LOST": node}});
    target.send("PUT", "/system/functions", &update);
    target.expect("env", "", &format!("LOST={node}"));

    target.set_power(node, true);
    wait_for_all_nodes(target);
    assert_everything_works(target);
}
