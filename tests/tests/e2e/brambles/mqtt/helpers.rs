//! Functions call each other and publish messages, from any node.

use serde_json::{Value, json};
use tests::demo::Demo;

use super::{Broker, set_secret, start_mqtt3_proxy, trigger};

/// A handler that calls the function named in the query string, or publishes the request body to the topic named there.
/// When triggered by an MQTT message, it republishes to the same topic.
const HANDLER: &str = r#"
import bramble

def handle(event, context):
    try:
        if "X-Topic" in event.headers:
            bramble.kv.add("runs")
            bramble.publish(event.headers["X-Topic"], event.body)
        elif "call" in event.query:
            return bramble.call(event.query["call"])
        elif "topic" in event.query:
            bramble.publish(event.query["topic"], event.body)
            return "published"
        else:
            return [bramble.kv.get("runs", 0), bramble.kv.get("error")]
    except bramble.Error as error:
        if "X-Topic" in event.headers:
            bramble.kv.set("error", error.status)
        return f"{error.status} {error.message}"
"#;

fn start() -> Demo {
    let demo = Demo::builder().nodes(2).engine("process").start();
    let created = demo
        .client()
        .send("POST", "/system/namespace/", r#"{"name":"lab"}"#);
    assert_eq!(created.status, 201);
    demo
}

fn deploy(demo: &Demo, name: &str, (runtime, file, code): (&str, &str, &str), annotations: &Value) {
    let (service, namespace) = name.split_once('.').unwrap();
    let function = json!({
        "service": service, "namespace": namespace, "annotations": annotations,
        "source": {"runtime": runtime, "files": {file: code}}, "labels": {"com.openfaas.scale.min": "2"},
    });
    let response = demo
        .client()
        .send("POST", "/system/functions", function.to_string());
    assert_eq!(response.status, 202, "{}", response.text());
}

#[test]
fn functions_can_call_each_other_up_to_a_depth_limit() {
    let demo = start();
    let recursive = "module.exports = () => require('bramble').call('back');";
    for (name, source) in [
        ("caller.lab", ("python", "handler.py", HANDLER)),
        ("who.lab", ("shell", "handler.sh", "printf lab")),
        ("who.openfaas-fn", ("shell", "handler.sh", "printf default")),
        ("forth.lab", ("javascript", "handler.js", recursive)),
        ("back.lab", ("shell", "handler.sh", "call forth")),
    ] {
        deploy(&demo, name, source, &json!({}));
    }
    for node in demo.node_names() {
        for (name, expected) in [
            ("who", "lab"),
            ("who.openfaas-fn", "default"),
            ("Lab/who", "lab"),
            ("nobody", "404 the function `nobody` does not exist"),
            (
                "forth",
                "508 the call to `forth` failed with status 508: functions have called",
            ),
        ] {
            demo.wait(&format!("the call of {name} through {node}"), || {
                let response = demo
                    .node_visitor(&node)
                    .get(&format!("/function/caller.lab?call={name}"));
                response.text().starts_with(expected).then_some(())
            });
        }
    }
    assert_eq!(demo.client().get("/system/call?name=who").status, 403);
}

#[test]
fn function_can_publish_only_to_topics_allowed_for_its_namespace() {
    let (demo, broker) = (start(), Broker::start(&[]));
    let client = demo.client();
    let source = ("python", "handler.py", HANDLER);
    deploy(&demo, "sender.lab", source, &json!({}));
    deploy(
        &demo,
        "echo.openfaas-fn",
        source,
        &json!({"topic": "garden/loop"}),
    );
    let publish = |topic: &str, message: &str| {
        let path = format!("/function/sender.lab?topic={topic}");
        client.send("POST", &path, message.to_owned()).text()
    };
    let expect_result = |topic: &str, expected: &str| {
        demo.wait(expected, || {
            publish(topic, "on").starts_with(expected).then_some(())
        });
    };
    let change = |namespace: &str, change: Value| {
        let path = format!("/api/v1/namespaces/{namespace}");
        client.send("PUT", &path, change.to_string()).status
    };
    expect_result("garden/pump", "403 namespace lab is not allowed to publish");
    assert_eq!(change("lab", json!({"publish_prefixes": ["garden/#"]})), 400);
    for namespace in ["lab", "openfaas-fn"] {
        assert_eq!(change(namespace, json!({"publish_prefixes": ["garden"]})), 204);
    }
    expect_result("garden/pump", "503 no MQTT broker is configured");
    expect_result("gardens", "403 namespace lab can publish only");
    expect_result("garden/%23", "400 invalid topic");
    assert!(publish("garden", &"x".repeat(300 << 10)).starts_with("413 "));
    assert_eq!(
        client.send("POST", "/system/publish?topic=garden", "on").status,
        403
    );

    let url = |port: u16| format!("mqtt://garden:s3cret@127.0.0.1:{port}");
    set_secret(&client, "POST", "mqtt-broker", &url(broker.ports[0]));
    demo.wait("the subscription", || {
        trigger(&client, "echo")["problem"].is_null().then_some(())
    });
    // A persistent session stores the message until the client returns.
    let subscriber = ["-c", "-i", "reader", "-t", "garden/pump"];
    broker.run("mosquitto_sub", &[&subscriber[..], &["-E"]].concat());
    assert_eq!(publish("garden/pump", "on"), "published");
    broker.run(
        "mosquitto_sub",
        &[&subscriber[..], &["-C", "1", "-W", "10"]].concat(),
    );

    assert_eq!(publish("garden/loop", "again"), "published");
    let counted = demo.wait("the end of the loop", || {
        let counted: Value = serde_json::from_str(&client.get("/function/echo").text()).ok()?;
        (!counted[1].is_null()).then_some(counted)
    });
    assert_eq!(counted[1], 508);
    assert_eq!(client.get("/function/echo").json(), json!([10, 508]));

    set_secret(
        &client,
        "PUT",
        "mqtt-broker",
        &url(start_mqtt3_proxy(broker.ports[0]).0),
    );
    assert_eq!(publish("garden/pump", "with MQTT 3.1.1"), "published");
    set_secret(&client, "PUT", "mqtt-broker", &url(broker.ports[0]));
    drop(broker);
    expect_result("garden/pump", "503 the MQTT broker is not available");
    assert_eq!(change("lab", json!({"shares": {"mqtt_messages": 0}})), 204);
    expect_result("garden/pump", "429 ");
    assert_eq!(change("lab", json!({"publish_prefixes": []})), 204);
    expect_result("garden/pump", "403 ");
}
