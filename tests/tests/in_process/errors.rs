//! Who can see why a call failed (docs/functions/errors.md).

use serde_json::{Value, json};
use tests::{
    http_client::{Client, TestResponse},
    in_process::Nodes,
    reserved::Reserved,
};

use crate::running;

const CALL: &str = "/function/hello.lab";
const HELLO: &str = "/api/v1/functions/lab/hello";
const PASSWORD: &str = "purple rain";

/// Starts two nodes with the public function `hello` in the namespace `lab`, and `caller` in `openfaas-fn`. Zoe may
/// change `lab`, and Vic is a viewer.
fn lab() -> Nodes {
    let mut nodes = running(2);
    nodes.change(0, "POST", "/system/namespace/", &json!({"name": "lab"}));
    for user in [
        json!({"name": "zoe", "password": PASSWORD, "role": "deployer", "namespaces": ["lab"]}),
        json!({"name": "vic", "password": PASSWORD, "role": "viewer"}),
    ] {
        nodes.change(0, "POST", "/api/v1/users", &user);
    }
    for (service, namespace) in [("hello", "lab"), ("caller", "openfaas-fn")] {
        let function = json!({
            "service": service,
            "namespace": namespace,
            "image": "bramble/env:latest",
            "labels": {"bramble.public": "true"},
            "annotations": {"com.openfaas.retry.attempts": "1"},
        });
        nodes.change(0, "POST", "/system/functions", &function);
        let name = format!("{service}.{namespace}");
        nodes.wait("a replica", |nodes| nodes.invoke(1, &name).then_some(()));
    }
    nodes
}

fn user(nodes: &Nodes, name: &str) -> Client {
    nodes.visitor(0).signed_in(name, PASSWORD)
}

fn fail(nodes: &mut Nodes, client: &Client) -> TestResponse {
    let response = nodes.request_as(client, "POST", CALL, &json!("raise"));
    assert_eq!(response.status, 500, "{}", response.text());
    response
}

fn shows_cause(response: &TestResponse) -> bool {
    format!("{:?} {}", response.headers, response.text()).contains("handler.py")
}

fn error_key(nodes: &mut Nodes, client: &Client) -> String {
    let key = nodes.get(client, "/api/v1/namespaces/lab/error-key").json();
    key["key"].as_str().unwrap_or_default().to_owned()
}

fn accepts(nodes: &mut Nodes, key: &str) -> bool {
    let client = nodes.visitor(1).with("x-bramble-error-key", key);
    shows_cause(&fail(nodes, &client))
}

#[test]
fn caller_gets_the_call_id_with_which_only_an_owner_finds_the_error() {
    let mut nodes = lab();
    let (zoe, vic) = (user(&nodes, "zoe"), user(&nodes, "vic"));
    for node in 0..2 {
        let visitor = nodes.visitor(node);
        let hidden = fail(&mut nodes, &visitor);
        let id = hidden.header("x-call-id");
        assert!(!shows_cause(&hidden) && hidden.text().contains(id), "{hidden:?}");

        let path = format!("{HELLO}/errors/{id}");
        let error = nodes.get(&zoe, &path).json();
        assert_eq!(error["status"], 500);
        assert_eq!(error["headers"]["x-function-error"], "handler.py:3");
        assert!(error["text"].as_str().unwrap().contains("marker-error"));
        assert_eq!(nodes.get(&vic, &path).status, 403);
    }
    assert_eq!(nodes.get(&zoe, &format!("{HELLO}/errors/unknown")).status, 404);

    let tab = nodes.visitor(1).with("accept", "text/html,*/*");
    let page = fail(&mut nodes, &tab);
    let link = format!("/ui/functions/lab/hello?call={}", page.header("x-call-id"));
    assert!(!shows_cause(&page) && page.text().contains(&link), "{page:?}");
    let page = fail(&mut nodes, &tab.with("x-call-id", "\"><b>"));
    assert!(!page.text().contains("<b>"), "{page:?}");

    let chosen = nodes.get(&nodes.visitor(1), &format!("{CALL}/busy"));
    assert_eq!((chosen.status.as_u16(), &*chosen.text()), (503, "hello"));
}

#[test]
fn error_key_ends_with_its_credential_or_right_and_never_works_on_the_public_port() {
    let mut nodes = lab();
    let (zoe, vic) = (user(&nodes, "zoe"), user(&nodes, "vic"));
    assert_eq!(error_key(&mut nodes, &vic), "");
    let token = nodes.request_as(&zoe, "POST", "/api/v1/tokens", &json!({"name": "ci"}));
    let [token, id] = ["token", "id"].map(|field| token.json()[field].as_str().unwrap().to_owned());
    let script = nodes.visitor(0).with("authorization", &format!("Bearer {token}"));
    let portal = nodes.signed_in(0, "zoe", PASSWORD);
    let keys = [&zoe, &script, &portal].map(|client| error_key(&mut nodes, client));
    let accepted = |nodes: &mut Nodes| keys.each_ref().map(|key| accepts(nodes, key));
    assert_eq!(accepted(&mut nodes), [true; 3]);

    let port = Reserved::new();
    nodes.change(
        0,
        "PUT",
        "/api/v1/gateway",
        &json!({"public_port": port.address.port()}),
    );
    let outside = Client::new(&format!("http://{}", port.address))
        .with("x-bramble-error-key", &keys[0])
        .with("accept", "text/html");
    let response = nodes.wait("the public port", |nodes| {
        let sent = nodes.send(&outside, "POST", CALL, &json!("raise"));
        nodes.wait_for_response(sent)
    });
    assert!(response.status == 500 && !shows_cause(&response) && !response.text().contains("/ui/"));

    nodes.request_as(&zoe, "DELETE", &format!("/api/v1/tokens/{id}"), &Value::Null);
    assert_eq!(accepted(&mut nodes), [true, false, true]);
    nodes.request_as(&portal, "POST", "/ui/sign-out", &Value::Null);
    assert_eq!(accepted(&mut nodes), [true, false, false]);
    nodes.change(0, "PUT", "/api/v1/users/zoe", &json!({"role": "viewer"}));
    assert_eq!(accepted(&mut nodes), [false; 3]);
}

#[test]
fn jobs_and_callbacks_carry_an_error_only_to_owners() {
    let mut nodes = lab();
    for (name, is_owner) in [("zoe", true), ("vic", false)] {
        let response = nodes.request_as(&user(&nodes, name), "POST", "/map/hello.lab", &json!(["raise"]));
        assert_eq!(shows_cause(&response), is_owner, "{response:?}");
        assert_eq!(response.text().contains("only its owner"), !is_owner);
    }

    let zoe = user(&nodes, "zoe");
    let key = error_key(&mut nodes, &zoe);
    let queuing = (nodes.visitor(1))
        .with("x-bramble-error-key", &key)
        .with("x-callback-url", "http://gateway:8080/function/caller/result");
    let queued = nodes.request_as(&queuing, "POST", "/async-function/hello.lab", &json!("raise"));
    let result = nodes.wait("the callback", |nodes| {
        nodes.received().into_iter().find(|call| call.path == "/result")
    });
    assert!(!format!("{result:?}").contains("handler.py"), "{result:?}");
    assert_eq!(result.headers["x-function-status"], "500");
    assert!(!format!("{:?}", nodes.received()).contains(&key));
    let path = format!("{HELLO}/errors/{}", queued.header("x-call-id"));
    assert!(shows_cause(&nodes.get(&zoe, &path)));
}

#[test]
fn secret_is_masked_in_an_error_also_after_it_has_been_replaced() {
    let mut nodes = lab();
    let secret = |value| json!({"name": "key", "namespace": "lab", "value": value});
    nodes.change(0, "POST", "/system/secrets", &secret("marker-error\n"));
    nodes.change(0, "PATCH", HELLO, &json!({"secrets": ["key"]}));
    let zoe = user(&nodes, "zoe");
    let key = error_key(&mut nodes, &zoe);
    let wait_for_error = |nodes: &mut Nodes, expected: &str| {
        for node in 0..2 {
            let owner = nodes.visitor(node).with("x-bramble-error-key", &key);
            nodes.wait(expected, |nodes| {
                (fail(nodes, &owner).text() == expected).then_some(())
            });
        }
    };
    wait_for_error(&mut nodes, "handler.py, line 3: there is nothing called `***`.");
    nodes.change(0, "PUT", "/system/secrets", &secret("nothing"));
    wait_for_error(&mut nodes, "handler.py, line 3: there is *** called `***`.");
}

#[test]
fn viewer_sees_that_a_function_fails_but_not_why() {
    let mut nodes = lab();
    let subscription = json!({"annotations": {"bramble.events": "function.failing"}});
    nodes.change(0, "PATCH", "/api/v1/functions/openfaas-fn/caller", &subscription);
    let (zoe, vic, visitor) = (user(&nodes, "zoe"), user(&nodes, "vic"), nodes.visitor(0));
    nodes.request_as(&visitor, "POST", "/async-function/hello.lab", &json!("raise"));
    let event = nodes.wait("an event about the error", |nodes| {
        fail(nodes, &visitor);
        let mut received = nodes.received().into_iter();
        received.find(|call| call.body.contains("function.failing"))
    });
    assert!(!event.body.contains("handler.py"), "{event:?}");
    for path in [HELLO, "/api/v1/functions", "/api/v1/activity", "/api/v1/calls"] {
        assert!(shows_cause(&nodes.get(&zoe, path)), "{path}");
        let response = nodes.get(&vic, path);
        assert!(
            response.text().contains("hello") && !shows_cause(&response),
            "{response:?}"
        );
    }
    assert_eq!(nodes.get(&vic, HELLO).json()["failing"], true);
}
