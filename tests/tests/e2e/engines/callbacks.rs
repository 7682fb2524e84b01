//! Tests that when a function queues a call, the callback is subject to that function's network rules.

use std::{
    io::Write,
    net::{Ipv4Addr, TcpListener},
};

use serde_json::{Value, json};
use tests::demo::{Demo, engine};

/// A handler that queues a call with the headers listed in the request. At the path `/relay`, it instead requests a
/// callback through its response.
const HANDLER: &str = r#"
import http.client, json

def handle(event, context):
    if event.path == "/queued":
        return "done"
    if event.path == "/relay":
        return {"statusCode": 200, "body": "", "headers": json.loads(event.body)}
    gateway = http.client.HTTPConnection("gateway", 8080)
    if event.path == "/address":
        gateway.connect()
        return gateway.sock.getsockname()[0]
    gateway.request("POST", "/async-function/sender.lab/queued", "", json.loads(event.body))
    answer = gateway.getresponse()
    return f"{answer.status} {answer.read().decode()}"
"#;

#[test]
fn callbacks_obey_the_egress_rules_of_the_queuing_function() {
    if engine() != "docker" {
        _ = std::io::stderr().write_all(b"\nnot run: callbacks from closed networks (no Docker)\n");
        return;
    }
    let demo = Demo::builder().nodes(2).start();
    let admin = demo.client();
    let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
    receiver.set_nonblocking(true).unwrap();
    let port = receiver.local_addr().unwrap().port();
    assert_eq!(
        admin
            .post_json("/system/namespace/", &json!({"name": "lab"}))
            .status,
        201
    );
    // Place the function on the other node, so that its requests are forwarded to the leader.
    let other = demo
        .node_names()
        .into_iter()
        .find(|name| *name != demo.leader())
        .unwrap();
    let function = json!({
        "service": "sender",
        "namespace": "lab",
        "constraints": [format!("node={other}")],
        "source": {"runtime": "python", "files": {"handler.py": HANDLER}},
    });
    assert_eq!(admin.post_json("/system/functions", &function).status, 202);
    let queue = |headers: Value| {
        demo.wait("the function to respond", || {
            let response = admin.post_json("/function/sender.lab", &headers);
            (response.status == 200).then(|| response.text())
        })
    };

    let refused = queue(json!({"X-Callback-Url": format!("http://127.0.0.1:{port}/")}));
    assert!(
        refused.starts_with("403 ") && refused.contains("loopback"),
        "{refused}"
    );
    // Not even a client without network rules can have a result sent to a container.
    let container: Ipv4Addr = admin
        .get("/function/sender.lab/address")
        .text()
        .trim()
        .parse()
        .unwrap();
    assert!(container.is_private(), "{container}");
    let direct = admin
        .clone()
        .with("x-callback-url", &format!("http://{container}:8080/queued"));
    let refused = direct.post("/async-function/sender.lab/queued", "");
    assert!(
        refused.status == 403 && refused.text().contains("container address"),
        "{refused:?}"
    );

    // A host name is only resolved when the result is sent, so these calls are accepted.
    let by_name = format!("http://localhost:{port}/");
    for mut headers in [
        json!({}),
        json!({"X-Bramble-Caller": "env.openfaas-fn"}),
        json!({"Connection": "x-bramble-caller"}),
    ] {
        headers["X-Callback-Url"] = json!(by_name);
        assert_eq!(queue(headers), "202 ");
    }
    let chained = admin
        .clone()
        .with("x-callback-url", "http://gateway:8080/function/sender.lab/queued");
    let relay_headers = json!({"X-Callback-Url": by_name});
    assert_eq!(
        chained
            .post_json("/async-function/sender.lab/relay", &relay_headers)
            .status,
        202
    );
    let dead_letters = demo.wait("four dead letters", || {
        let calls = admin.get("/api/v1/calls?state=failed").json();
        calls.as_array().filter(|calls| calls.len() == 4).cloned()
    });
    for call in &dead_letters {
        assert!(call["reason"].as_str().unwrap().contains("loopback"), "{call}");
    }
    assert!(receiver.accept().is_err(), "a callback got through");

    // Without any egress, the call is refused at once. This shows that the leader knows which function queued it.
    let closed = json!({"egress": "none"}).to_string();
    assert_eq!(admin.send("PUT", "/api/v1/namespaces/lab", closed).status, 204);
    demo.wait("the new rules", || {
        let response = queue(json!({"X-Callback-Url": by_name}));
        response.contains("its egress is none").then_some(())
    });
}
