//! Tests that a function's source code gets from the API to the files that its replicas read.

use std::{collections::BTreeSet, fs};

use api::NodeId;
use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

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

/// Returns the code that the replicas of `hello` on `node` run, or `None` if there is none.
fn code(node: NodeId) -> Option<String> {
    let home = agent::files::sources::home(node).join("hello.openfaas-fn");
    let current = fs::read_to_string(home.join("current")).ok()?;
    fs::read_to_string(home.join(current).join("handler.py")).ok()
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
