//! MQTT triggers and the helper library for functions, with Mosquitto as the broker.

mod broker;
mod delivery;
mod helpers;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::{Value, json};
use tests::demo::{Client, Demo, STEP_TIMEOUT};

use broker::{Broker, start_mqtt3_proxy};

fn trigger(client: &Client, function: &str) -> Value {
    let path = format!("/api/v1/functions/openfaas-fn/{function}");
    client.get(&path).json()["trigger"].clone()
}

fn set_secret(client: &Client, method: &str, name: &str, value: &str) {
    let secret = json!({"name": name, "value": value}).to_string();
    let response = client.send(method, "/system/secrets", secret);
    assert_eq!(response.status, 202, "{}", response.text());
}

fn invocation_count(client: &Client, function: &str) -> Option<f64> {
    let status = client.get(&format!("/system/function/{function}")).json();
    status["invocationCount"].as_f64()
}

mod smoke {
    use super::*;

    #[test]
    fn function_runs_for_each_message_on_its_topics() {
        let (demo, broker) = (Demo::builder().nodes(1).start(), Broker::start(&[]));
        let client = demo.client();
        // The file does not exist, so `cat` logs an error that contains the header values.
        let command = "sh -c 'cat /$Http_X_Topic/$Http_X_Mqtt_Unit/$Http_Content_Type; echo'";
        demo.deploy(json!({
            "service": "water", "image": "bramble/sh:latest", "envProcess": command,
            "annotations": {"topic": "garden/+/moist, other"},
        }));
        demo.deploy(
            json!({"service": "log", "image": "bramble/env:latest", "annotations": {"topic": "garden/#"}}),
        );
        let water = trigger(&client, "water");
        let description = water["by"].as_str().unwrap();
        assert!(
            description.starts_with("the topics garden/+/moist, other (through a connector"),
            "{description}"
        );
        assert!(water["problem"].is_null(), "{water}");
        assert!(water["notice"].as_str().unwrap().contains("no MQTT broker"));

        let address = format!("mqtt://garden:s3cret@127.0.0.1:{}", broker.ports[0]);
        set_secret(&client, "POST", "mqtt-broker", &address);
        assert_eq!(
            trigger(&client, "water")["by"],
            "the MQTT topics garden/+/moist, other"
        );
        demo.wait("the subscription", || {
            trigger(&client, "water")["problem"].is_null().then_some(())
        });
        let status = client.get("/api/v1/mqtt");
        assert!(status.json()["is_connected"] == true && !status.text().contains("s3cret"));
        broker.publish("garden/3/dry", "for the log", &[]);
        let unit = ["-D", "publish", "user-property", "unit", "percent"];
        let kind = ["-D", "publish", "content-type", "text/plain"];
        broker.publish("garden/3/moist", "12", &[&unit[..], &kind].concat());
        broker.publish("other", "", &[]);
        demo.wait("all runs", || {
            let is_done = client.get("/api/v1/calls").json() == json!([]);
            let counts = (
                invocation_count(&client, "water"),
                invocation_count(&client, "log"),
            );
            (is_done && counts >= (Some(2.0), Some(2.0))).then_some(())
        });
        assert_eq!(
            (
                invocation_count(&client, "water"),
                invocation_count(&client, "log")
            ),
            (Some(2.0), Some(2.0)),
            "once for each message, although the topics overlap"
        );
        assert!(trigger(&client, "water")["last"].is_string());
        demo.wait("the function's input", || {
            let log = client.get("/system/logs?name=water&follow=false").text();
            log.contains("cat: /garden/3/moist/percent/text/plain")
                .then_some(())
        });
        let removed = client.send("DELETE", "/system/secrets", r#"{"name":"mqtt-broker"}"#);
        assert_eq!(
            removed.text(),
            "MQTT messages no longer call these functions: log, water."
        );
    }
}

mod long {
    use super::*;

    #[test]
    fn tls_brokers_and_mqtt_3_brokers_are_supported() {
        // A typical hand-made certificate, which is self-signed and names a different host.
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["broker.garden".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let self_signed = params.self_signed(&key).unwrap().pem();
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let signed_key = KeyPair::generate().unwrap();
        let signed = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        let signed = signed.signed_by(&signed_key, &authority).unwrap().pem();
        let broker = Broker::start(&[
            (self_signed.clone(), key.serialize_pem()),
            (signed, signed_key.serialize_pem()),
        ]);

        let demo = Demo::builder().nodes(1).start();
        let client = demo.client();
        demo.deploy(
            json!({"service": "bell", "image": "bramble/env:latest", "annotations": {"topic": "door"}}),
        );
        let problem = || trigger(&client, "bell")["problem"].clone();
        let is_refused = || {
            let problem = problem();
            let mentions_fix = problem.as_str()?.contains("the secret mqtt-broker-ca");
            mentions_fix.then_some(())
        };
        let ring = |times: f64| {
            demo.wait("the connection", || problem().is_null().then_some(()));
            broker.publish("door", "open", &[]);
            demo.wait("the bell", || {
                (invocation_count(&client, "bell") == Some(times)).then_some(())
            });
        };
        let url = |scheme: &str, port: u16| format!("{scheme}://garden:s3cret@127.0.0.1:{port}");

        set_secret(&client, "POST", "mqtt-broker-ca", &authority.pem());
        set_secret(&client, "POST", "mqtt-broker", &url("mqtts", broker.ports[1]));
        demo.wait("an untrusted certificate", is_refused);
        set_secret(&client, "PUT", "mqtt-broker-ca", &self_signed);
        ring(1.0);
        set_secret(&client, "PUT", "mqtt-broker-ca", &authority.pem());
        demo.wait("the certificate to be untrusted again", is_refused);
        set_secret(&client, "PUT", "mqtt-broker", &url("mqtts", broker.ports[2]));
        ring(2.0);

        let (proxy_port, connected) = start_mqtt3_proxy(broker.ports[0]);
        set_secret(&client, "PUT", "mqtt-broker", &url("mqtt", proxy_port));
        connected.recv_timeout(STEP_TIMEOUT).unwrap();
        ring(3.0);
    }
}
