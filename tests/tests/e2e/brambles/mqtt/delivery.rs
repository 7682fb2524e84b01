//! One message runs each matching function exactly once, on MQTT 5 and 3.1.1.

use std::{collections::BTreeMap, fs, iter::repeat_n, thread, time::Duration};

use parking_lot::Mutex;
use serde_json::json;
use tests::demo::Demo;

use super::{Broker, set_secret, start_mqtt3_proxy, trigger};

/// Counts each message in the key-value store, which survives deployments and leader changes.
const HANDLER: &str = r#"
from bramble import kv

def handle(event, context):
    if event.method == "GET":
        return {key: kv.get(key) for key in kv.keys()}
    kv.add(event.body.decode() or "tick")
"#;

/// How often a function has run for each message.
type Counts = BTreeMap<String, usize>;

/// A bramble whose functions count the MQTT messages they receive.
struct Fixture {
    demo: Demo,
    broker: Broker,
    is_mqtt3: bool,
    /// Each function's message counts at the time of the last check.
    checked: Mutex<BTreeMap<String, Counts>>,
}

impl Fixture {
    fn start(nodes: u8, is_mqtt3: bool) -> Self {
        let fixture = Self {
            demo: Demo::builder()
                .nodes(nodes.into())
                .controllers(nodes)
                .engine("process")
                .start(),
            broker: Broker::with_denied_wildcard(),
            is_mqtt3,
            checked: Mutex::default(),
        };
        fixture.set_broker("POST");
        fixture.deploy("POST", "marker", "marker");
        fixture
    }

    fn set_broker(&self, method: &str) {
        let port = self.broker.ports[0];
        let port = if self.is_mqtt3 {
            start_mqtt3_proxy(port).0
        } else {
            port
        };
        let address = format!("127.0.0.1:{port}");
        set_secret(&self.demo.client(), method, "mqtt-broker", &address);
    }

    fn send(&self, method: &str, name: &str, annotations: &serde_json::Value) {
        let source = json!({"runtime": "python", "files": {"handler.py": HANDLER}});
        let function = json!({"service": name, "source": source, "annotations": annotations});
        let response = self
            .demo
            .client()
            .send(method, "/system/functions", function.to_string());
        assert_eq!(response.status, 202, "{}", response.text());
    }

    fn deploy(&self, method: &str, name: &str, topic: &str) {
        self.send(method, name, &json!({"topic": topic}));
        self.wait_for_subscription(name);
    }

    fn wait_for_subscription(&self, name: &str) {
        self.demo.wait(&format!("the subscription of {name}"), || {
            let trigger = trigger(&self.demo.client(), name);
            (trigger.is_object() && trigger["problem"].is_null()).then_some(())
        });
    }

    fn remove(&self, name: &str) {
        let body = json!({"functionName": name}).to_string();
        assert_eq!(
            self.demo
                .client()
                .send("DELETE", "/system/functions", body)
                .status,
            202
        );
    }

    fn counts(&self, name: &str) -> Counts {
        self.demo.wait(&format!("the counts of {name}"), || {
            let response = self.demo.client().get(&format!("/function/{name}"));
            serde_json::from_str(&response.text())
                .ok()
                .filter(|_| response.status == 200)
        })
    }

    /// Returns the messages received since the last check, sorted and excluding scheduled runs.
    fn received(&self, name: &str) -> Vec<String> {
        let checked = self.checked.lock().get(name).cloned().unwrap_or_default();
        let counts = self
            .counts(name)
            .into_iter()
            .filter(|(message, _)| message != "tick");
        let new = counts.flat_map(|(message, count)| {
            let count = count - checked.get(&message).unwrap_or(&0);
            repeat_n(message, count)
        });
        new.collect()
    }

    /// Asserts which messages each function has received since the last check. A marker message ensures that no
    /// duplicate is still in flight.
    fn expect(&self, expected: &[(&str, &[&str])]) {
        self.demo.wait(&format!("{expected:?}"), || {
            let has_all = |(name, messages): &(&str, &[&str])| self.received(name).len() >= messages.len();
            expected.iter().all(has_all).then_some(())
        });
        let markers = self.received("marker").len();
        self.broker.publish("marker", "now", &[]);
        self.demo.wait("the marker and an empty queue", || {
            let is_marked = self.received("marker").len() > markers;
            (is_marked && self.demo.client().get("/api/v1/calls").text() == "[]").then_some(())
        });
        for (name, messages) in expected {
            assert_eq!(self.received(name), *messages, "{name} in {expected:?}");
            let counts = self.counts(name);
            self.checked.lock().insert((*name).to_owned(), counts);
        }
    }

    fn check_overlapping_and_shared_filters(&self) {
        self.deploy("POST", "kind", "home/+/power");
        self.deploy("POST", "device", "home/plug/+, home/plug/power");
        self.deploy("POST", "worker", "$share/g/jobs/a");
        self.broker.publish("home/plug/power", "both", &["--repeat", "2"]);
        self.broker.publish("home/lamp/power", "lamp", &[]);
        self.broker.publish("home/lamp/colour", "nobody", &[]);
        self.broker.publish("jobs/a", "job", &[]);
        self.expect(&[
            ("kind", &["both", "both", "lamp"]),
            ("device", &["both", "both"]),
            ("worker", &["job"]),
        ]);
        self.deploy("PUT", "kind", "jobs/#");
        self.wait_until_removed(if self.is_mqtt3 {
            "$share/g/jobs/a"
        } else {
            "home/+/power"
        });
        self.broker.publish("jobs/a", "job", &[]);
        self.expect(&[("kind", &["job"]), ("worker", &["job"]), ("device", &[])]);
        self.remove("kind");
        self.remove("worker");
    }

    fn wait_until_removed(&self, filter: &str) {
        self.demo
            .wait(&format!("the end of the subscription {filter}"), || {
                let log = self.broker.log();
                let mut changes = log.lines().filter_map(|line| line.strip_suffix(filter));
                (changes.next_back()?.split_whitespace().count() == 1).then_some(())
            });
    }

    fn check_retained_messages(&self) {
        self.broker.publish("barn/door/state", "open", &["-r"]);
        self.deploy("POST", "door", "barn/door/state");
        self.expect(&[("door", &["open"])]);
        self.deploy("POST", "barn", "barn/#, barn/+/state");
        self.deploy("POST", "twin", "barn/door/state");
        self.expect(&[("door", &[]), ("barn", &["open"]), ("twin", &["open"])]);
        self.remove("barn");
        self.remove("twin");
        self.wait_until_removed("barn/#");
        self.deploy("PUT", "door", "barn/door/+");
        self.expect(&[("door", &[])]);
    }

    fn check_denied_filter(&self) {
        self.send("POST", "all", &json!({"topic": "#"}));
        self.demo.wait("the denial", || {
            let problem = trigger(&self.demo.client(), "all")["problem"].clone();
            (problem == "the broker does not allow this user to subscribe to #").then_some(())
        });
        self.wait_for_subscription("device");
        self.broker.publish("home/plug/power", "on", &[]);
        self.expect(&[("device", &["on"])]);
        self.remove("all");
    }

    fn check_oversized_message(&self) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("long");
        // With MQTT 5, the broker itself discards a message that is much too long.
        fs::write(
            &file,
            vec![b'x'; if self.is_mqtt3 { 17 << 20 } else { (1 << 20) + 1 }],
        )
        .unwrap();
        let file = file.to_str().unwrap();
        self.broker
            .run("mosquitto_pub", &["-t", "home/plug/photo", "-f", file]);
        self.expect(&[("device", &[])]);
        assert_eq!(trigger(&self.demo.client(), "device")["dropped"]["count"], 1);
    }

    fn wait_for_voters(&self) {
        self.demo.wait("three voters", || {
            let nodes = self.demo.nodes();
            nodes.iter().all(|node| node["votes"] == true).then_some(())
        });
    }

    fn check_leader_change(&self) {
        self.deploy("POST", "water", "garden/+/moisture");
        self.wait_for_voters();
        let leader = self.demo.leader();
        self.remove("water");
        self.demo.plug("unplug", &leader);
        self.broker.publish("home/plug/power", "waiting", &[]);
        self.expect(&[("device", &["waiting"]), ("door", &[])]);
        self.deploy("POST", "garden", "garden/#");
        self.wait_until_removed("garden/+/moisture");
        self.broker.publish("garden/bed1/moisture", "dry", &[]);
        self.expect(&[("garden", &["dry"]), ("door", &[])]);
    }

    /// Switches to a broker that holds a session with a stale subscription, of which the bramble has no record.
    fn check_inherited_session(&mut self) {
        let log = self.broker.log();
        let mut words = log.split_whitespace();
        let id = words.find(|word| word.starts_with("bramble-")).unwrap();
        let broker = Broker::with_denied_wildcard();
        let version = if self.is_mqtt3 { "mqttv311" } else { "mqttv5" };
        let filters = ["-t", "home/plug/+", "-t", "+/plug/power"];
        broker.run(
            "mosquitto_sub",
            &[&["-V", version, "-c", "-i", id, "-E"][..], &filters].concat(),
        );
        self.broker = broker;
        self.broker.publish("home/plug/state", "waiting", &[]);
        self.set_broker("PUT");
        self.demo.wait("a new session", || {
            (self.broker.log().matches(" marker\n").count() == 2).then_some(())
        });
        self.wait_for_subscription("device");
        self.broker.publish("home/plug/power", "on", &[]);
        self.expect(&[("device", &["on", "waiting"])]);
    }
}

fn check_delivery(is_mqtt3: bool) {
    let mut fixture = Fixture::start(3, is_mqtt3);
    fixture.check_overlapping_and_shared_filters();
    fixture.check_retained_messages();
    fixture.check_denied_filter();
    fixture.check_oversized_message();
    fixture.check_inherited_session();
    fixture.check_leader_change();
}

mod long {
    use super::*;

    #[test]
    fn mqtt_5_message_triggers_each_matching_function_once() {
        check_delivery(false);
    }

    #[test]
    fn mqtt_3_message_triggers_each_matching_function_once() {
        check_delivery(true);
    }

    #[test]
    fn mqtt_and_scheduled_triggers_keep_working_during_deployments() {
        let fixture = Fixture::start(1, false);
        fixture.deploy("POST", "other", "meter/+/power");
        fixture.send(
            "POST",
            "timed",
            &json!({"topic": "meter/1/+", "schedule": "@every 2s"}),
        );
        fixture.wait_for_subscription("timed");
        let mut sent = Vec::new();
        thread::scope(|scope| {
            let changes = scope.spawn(|| {
                fixture.deploy("PUT", "other", "meter/#");
                fixture.deploy("PUT", "other", "$share/g/meter/1/power");
                fixture.demo.wait("two scheduled runs", || {
                    (fixture.counts("timed").get("tick") >= Some(&2)).then_some(())
                });
            });
            while !changes.is_finished() {
                sent.push(format!("{:05}", sent.len()));
                fixture
                    .broker
                    .publish("meter/1/power", &sent[sent.len() - 1], &[]);
                thread::sleep(Duration::from_millis(50));
            }
        });
        fixture.expect(&[("timed", &sent.iter().map(String::as_str).collect::<Vec<_>>())]);
    }

    #[test]
    fn only_the_namespace_with_a_full_queue_loses_triggered_calls() {
        let fixture = Fixture::start(1, false);
        let client = fixture.demo.client();
        let change = |method: &str, path: &str, body: serde_json::Value| {
            let response = client.send(method, path, body.to_string());
            assert!(response.status.is_success(), "{}", response.text());
        };
        // Configure status 200 to trigger a retry, so that the first call stays in the queue.
        let deploy = |name: &str, key: &str, trigger: &str| {
            let annotations =
                json!({key: trigger, "com.openfaas.retry.codes": "200", "com.openfaas.retry.min_wait": "1h"});
            let function = json!({"service": name, "namespace": "lab", "image": "bramble/env:latest", "annotations": annotations});
            change("POST", "/system/functions", function);
        };
        let dropped = |name: &str| {
            let function = client.get(&format!("/api/v1/functions/lab/{name}")).json();
            function["trigger"]["dropped"].clone()
        };
        change("POST", "/system/namespace/", json!({"name": "lab"}));
        change(
            "PUT",
            "/api/v1/namespaces/lab",
            json!({"shares": {"queued_calls": 1}}),
        );
        deploy("stuck", "topic", "door");
        fixture.deploy("POST", "bell", "door");
        // Publish more messages than the broker delivers without an acknowledgement.
        fixture.broker.publish("door", "ring", &["--repeat", "70"]);
        fixture.demo.wait("69 dropped messages", || {
            (dropped("stuck")["count"] == 69).then_some(())
        });
        let reason = dropped("stuck")["reason"].to_string();
        assert!(
            reason.contains("full: namespace lab has used up its share"),
            "{reason}"
        );
        deploy("timed", "schedule", "@every 1s");
        fixture.demo.wait("a scheduled run despite the full queue", || {
            let runs = client.get("/api/v1/functions/lab/timed/scheduled-runs").json();
            runs.as_array()?
                .iter()
                .any(|run| run["status"] == 200)
                .then_some(())
        });
        change("DELETE", "/system/namespace/lab", json!({"name": "lab"}));
        fixture.expect(&[("bell", &["ring"; 70])]);
        assert!(trigger(&client, "bell")["dropped"].is_null());
    }
}
