//! Tests that a function's source code gets from the API to the files that its replicas read.

use std::{collections::BTreeSet, fs};

use agent::files::{secrets, sources};
use api::NodeId;
use serde_json::{Value, json};
use tests::{
    in_process::{Nodes, saved_code, version_folders},
    table::KEY,
};

const FUNCTION: &str = "/api/v1/functions/openfaas-fn/hello";
const SOURCE: &str = "/api/v1/functions/openfaas-fn/hello/source";

fn files(text: &str) -> Value {
    json!({"handler.py": text})
}

/// Returns the spec of a Python function with two replicas and `text` as its handler.
fn hello(text: &str) -> Value {
    json!({
        "service": "hello",
        "source": {"runtime": "python", "files": files(text)},
        "labels": {"com.openfaas.scale.min": "2"},
    })
}

/// Returns the saved code of `hello` on `node`, or `None` if there is none.
fn code(node: NodeId) -> Option<String> {
    fs::read_to_string(saved_code(node, "hello.openfaas-fn")?.join("handler.py")).ok()
}

fn wait_for_code(nodes: &mut Nodes, ids: &[NodeId], text: Option<&str>) {
    nodes.wait(&format!("{text:?} to be on each node"), |_| {
        ids.iter().all(|id| code(*id).as_deref() == text).then_some(())
    });
}

fn replicas(nodes: &mut Nodes) -> BTreeSet<String> {
    let function = nodes.request(0, "GET", FUNCTION, &Value::Null).json();
    let placements = function["placements"].as_array().unwrap().iter();
    placements
        .map(|placement| placement["replica"].as_str().unwrap().to_owned())
        .collect()
}

/// Saves `text` through `node`, and returns the response's status and body.
fn save(nodes: &mut Nodes, node: usize, text: &str, based_on: &Value) -> (u16, Value) {
    let response = nodes.request(
        node,
        "PUT",
        SOURCE,
        &json!({"files": files(text), "based_on": based_on}),
    );
    (response.status.as_u16(), response.json())
}

#[test]
fn source_code_is_edited_and_reverted_without_replacing_replicas() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let up = nodes.wait_for_up(0, 2);
    let id = |node: &Value| serde_json::from_value::<NodeId>(node["id"].clone()).unwrap();
    let ids: Vec<NodeId> = up.iter().map(id).collect();

    let without_code = json!({"service": "hello", "image": "bramble/python"});
    let refused = nodes.request(0, "POST", "/system/functions", &without_code);
    assert_eq!(refused.status, 400, "{}", refused.text());
    nodes.change(0, "POST", "/system/functions", &hello("one"));
    wait_for_code(&mut nodes, &ids, Some("one"));
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "hello").then_some(())
    });
    let (first, shown) = (
        replicas(&mut nodes),
        nodes.request(1, "GET", SOURCE, &Value::Null).json(),
    );
    assert_eq!((first.len(), &shown["files"]), (2, &files("one")));
    let function = nodes.request(0, "GET", FUNCTION, &Value::Null).json();
    assert_eq!(
        function["source"],
        json!({"runtime": "python", "version": shown["version"]})
    );

    // Two users edit the same version, so the second save conflicts.
    let (status, saved) = save(&mut nodes, 0, "two", &shown["version"]);
    assert_eq!(status, 200, "{saved}");
    let (status, conflict) = save(&mut nodes, 1, "other", &shown["version"]);
    assert_eq!(
        (status, &conflict["version"]),
        (409, &saved["version"]),
        "{conflict}"
    );
    assert_eq!(conflict["by"], "admin");
    wait_for_code(&mut nodes, &ids, Some("two"));
    nodes.wait("every replica to report the new version", |nodes| {
        let function = nodes.request(0, "GET", FUNCTION, &Value::Null).json();
        let mut placements = function["placements"].as_array()?.iter();
        placements
            .all(|placement| placement["source"] == saved["version"])
            .then_some(())
    });

    // Change the code by redeploying the function, then revert to the first version.
    nodes.change(1, "PUT", "/system/functions", &hello("three"));
    wait_for_code(&mut nodes, &ids, Some("three"));
    let old = nodes.request(0, "GET", &format!("{SOURCE}/{}", shown["version"]), &Value::Null);
    let (status, undone) = save(
        &mut nodes,
        0,
        old.json()["files"]["handler.py"].as_str().unwrap(),
        &Value::Null,
    );
    assert_eq!(status, 200, "{undone}");
    wait_for_code(&mut nodes, &ids, Some("one"));
    let changes = format!("{SOURCE}/{}/changes", undone["version"]);
    let changes = nodes.request(0, "GET", &changes, &Value::Null).text();
    assert!(
        changes.contains("\n-three") && changes.contains("\n+one"),
        "{changes}"
    );
    let shown = nodes.request(0, "GET", SOURCE, &Value::Null).json();
    assert_eq!(shown["versions"].as_array().unwrap().len(), 4);
    assert_eq!(replicas(&mut nodes), first);

    nodes.change(
        0,
        "DELETE",
        "/system/functions",
        &json!({"functionName": "hello"}),
    );
    wait_for_code(&mut nodes, &ids, None);
    assert_eq!(nodes.request(0, "GET", SOURCE, &Value::Null).status, 404);
    ids.into_iter().for_each(node::traces::forget_secrets);
}

/// Starts one node whose function `hello` runs the code "one" with the secret `old`.
fn node_with_hello() -> (Nodes, NodeId) {
    let mut nodes = Nodes::new(1, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    let id: NodeId = serde_json::from_value(nodes.wait_for_up(0, 1)[0]["id"].clone()).unwrap();
    for name in ["old", "new"] {
        nodes.change(
            0,
            "POST",
            "/system/secrets",
            &json!({"name": name, "value": "first"}),
        );
    }
    nodes.change(0, "POST", "/system/functions", &with_secret("one", "old"));
    wait_for_trial(&mut nodes, "passed");
    (nodes, id)
}

fn with_secret(text: &str, secret: &str) -> Value {
    let mut spec = hello(text);
    spec["secrets"] = json!([secret]);
    spec
}

/// Returns the function once its trial has this `result`.
fn wait_for_trial(nodes: &mut Nodes, result: &str) -> Value {
    nodes.wait(&format!("the trial to have {result}"), |nodes| {
        let function = nodes.request(0, "GET", FUNCTION, &Value::Null).json();
        (function["trial"]["result"] == result).then_some(function)
    })
}

#[test]
fn previous_version_keeps_its_own_code_and_secrets_beside_a_broken_update() {
    let (mut nodes, id) = node_with_hello();
    let first = nodes.request(0, "GET", SOURCE, &Value::Null).json()["version"].to_string();
    assert!(nodes.invoke(0, "hello/break"));
    let mut update = hello("two");
    update["secrets"] = json!(["old", "new"]);
    nodes.change(0, "PUT", "/system/functions", &update);
    let cause = wait_for_trial(&mut nodes, "failed")["trial"]["cause"].to_string();
    assert!(cause.contains("handler.py, line 3"), "{cause}");

    let old_code = &version_folders(&sources::home(id), "hello.openfaas-fn")[0];
    assert_eq!(fs::read_to_string(old_code.join("current")).unwrap(), first);
    assert_eq!(code(id).as_deref(), Some("two"));
    let folders = version_folders(&secrets::home(id), "hello.openfaas-fn");
    let sees_new = Vec::from_iter(folders.iter().map(|folder| folder.join("new").exists()));
    assert_eq!(sees_new, [false, true]);
    assert!(nodes.invoke(0, "hello"));
    node::traces::forget_secrets(id);
}

#[test]
fn containers_of_the_previous_release_still_get_new_code_and_secrets() {
    let (mut nodes, id) = node_with_hello();
    let shared = |kind: &str| sources::home(id).with_file_name(kind).join("hello.openfaas-fn");
    for kind in ["sources", "secrets"] {
        fs::create_dir_all(shared(kind)).unwrap();
    }
    nodes.change(
        0,
        "PUT",
        "/system/secrets",
        &json!({"name": "old", "value": "second"}),
    );
    assert_eq!(save(&mut nodes, 0, "two", &Value::Null).0, 200);
    let read = |kind: &str, name: &str| fs::read_to_string(shared(kind).join(name)).ok();
    nodes.wait("the changes to reach the shared folders", |_| {
        let handler = read("sources", &format!("{}/handler.py", read("sources", "current")?))?;
        (handler == "two" && read("secrets", "old")? == "second").then_some(())
    });

    nodes.change(
        0,
        "DELETE",
        "/system/functions",
        &json!({"functionName": "hello"}),
    );
    nodes.wait("the shared folders to be removed", |_| {
        (!shared("sources").exists() && !shared("secrets").exists()).then_some(())
    });
    node::traces::forget_secrets(id);
}
