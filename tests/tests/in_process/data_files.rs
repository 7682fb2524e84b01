//! Tests that a function's data files get from the API to the controllers' SD cards, and into the folders that replicas
//! read.

use std::{fs, io::Read as _, sync::Arc, time::Duration};

use api::{
    FunctionName, NodeId,
    encoding::versioned::encode,
    functions::source::{DATA_PREFIX, DataFile, MAX_DATA_BYTES, RUN_FILES_PATH, RunFiles},
};
use http::{Method, Request};
use serde_json::{Value, json};
use tests::{demo::TestResponse, in_process::Nodes, table::KEY};
use transport::{Body, Identity, Peer};

use super::{
    backup::{PASSPHRASE, back_up, restore},
    deploy_and_wait, find_node,
    lessons::pupil_client,
    running,
};

const SOURCE: &str = "/api/v1/functions/openfaas-fn/quiz/source";
const FILES: &str = "/api/v1/functions/openfaas-fn/quiz/files";
const EARLIER: &str = "/api/v1/functions/openfaas-fn/quiz/earlier-files";
const PICTURE: &[u8] = b"\x89PNG\0";

fn quiz(code: &str) -> Value {
    json!({"service": "quiz", "source": {"runtime": "python", "files": {"handler.py": code}}})
}

fn upload(nodes: &mut Nodes, name: &str, contents: &[u8]) -> TestResponse {
    nodes.request_bytes(
        &nodes.admin(0),
        "PUT",
        &format!("{FILES}/{name}"),
        contents.to_vec(),
    )
}

fn deploy_with_picture(nodes: &mut Nodes) {
    nodes.change(0, "POST", "/system/functions", &quiz("one"));
    let uploaded = upload(nodes, "cat.png", PICTURE);
    assert_eq!(uploaded.status, 200, "{}", uploaded.text());
}

fn id(node: &Value) -> NodeId {
    serde_json::from_value(node["id"].clone()).unwrap()
}

/// Waits until `count` nodes are up, and their replicas can read the picture.
fn wait_for_picture(nodes: &mut Nodes, through: usize, count: usize) {
    for node in nodes.wait_for_up(through, count) {
        nodes.wait("the picture to reach the node", |_| {
            let folder = tests::in_process::saved_code(id(&node), "quiz.openfaas-fn")?;
            (fs::read(folder.join("cat.png")).ok()? == PICTURE).then_some(())
        });
    }
}

#[test]
fn data_file_survives_failover_and_code_updates() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("three voters", |nodes| {
        (nodes.up(0).iter().filter(|node| node["votes"] == true).count() == 3).then_some(())
    });
    let up = nodes.up(0);
    deploy_with_picture(&mut nodes);
    let (leader, other) = (
        nodes.number(&find_node(&up, "leader", true)),
        nodes.number(&find_node(&up, "leader", false)),
    );
    nodes.unplug(leader);
    nodes.wait("a new leader", |nodes| {
        let saved = nodes.request(other, "PUT", SOURCE, &json!({"files": {"handler.py": "two"}}));
        (saved.status == 200).then_some(())
    });
    nodes.wait_for_up(other, 2);
    let mut everywhere = quiz("three");
    everywhere["labels"] = json!({"com.openfaas.scale.min": "2"});
    nodes.change(other, "PUT", "/system/functions", &everywhere);
    wait_for_picture(&mut nodes, other, 2);
    up.iter().map(id).for_each(node::traces::forget_secrets);
}

#[test]
fn data_files_and_earlier_files_are_restored_from_a_backup() {
    let mut lost = running(1);
    deploy_with_picture(&mut lost);
    let set = upload(&mut lost, "cat.png", b"dog").json()["earlier"].clone();
    lost.advance(Duration::from_secs(31 * 60));
    let file = back_up(&mut lost);
    node::traces::forget_secrets(id(&lost.up(0)[0]));
    drop(lost);

    let mut nodes = running(1);
    let (status, restored) = restore(&mut nodes, file, PASSPHRASE, false);
    assert_eq!(status, 200, "{restored}");
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "quiz").then_some(())
    });
    let swap = format!("{EARLIER}/{set}/restore");
    let undo = nodes.request(0, "POST", &swap, &Value::Null).json()["earlier"].clone();
    wait_for_picture(&mut nodes, 0, 1);
    assert_eq!(nodes.request(0, "POST", &swap, &Value::Null).status, 404);
    let dog = format!("{EARLIER}/{undo}/files/cat.png");
    assert_eq!(nodes.request(0, "GET", &dog, &Value::Null).text(), "dog");
    nodes.change(0, "DELETE", &format!("{EARLIER}/{undo}"), &Value::Null);
    assert_eq!(nodes.request(0, "GET", &dog, &Value::Null).status, 404);

    nodes.change(
        0,
        "PUT",
        "/system/functions",
        &json!({"service": "quiz", "image": "bramble/env"}),
    );
    let set = nodes.request(0, "GET", EARLIER, &Value::Null).json()["sets"][0].clone();
    assert_eq!(set["cause"], "image");
    let status = nodes
        .request(0, "GET", "/api/v1/functions/openfaas-fn/quiz", &Value::Null)
        .text();
    assert!(status.contains("restore them from the earlier files"), "{status}");
    let swap = format!("{EARLIER}/{}/restore", set["id"]);
    assert_eq!(nodes.request(0, "POST", &swap, &Value::Null).status, 409);
    nodes.change(0, "POST", &format!("{swap}?with_code=true"), &Value::Null);

    let path = format!("{FILES}/cat.png");
    nodes.change(0, "DELETE", &path, &Value::Null);
    assert_eq!(nodes.request(0, "GET", &path, &Value::Null).status, 404);
    for (name, bytes, status) in [
        ("..%2Fx", 1, 400),
        ("handler.py", 1, 400),
        ("handler.py%2Fx", 1, 403),
        ("film", MAX_DATA_BYTES + 1, 413),
        ("empty", 0, 200),
    ] {
        assert_eq!(upload(&mut nodes, name, &vec![0; bytes]).status, status, "{name}");
    }
    node::traces::forget_secrets(id(&nodes.up(0)[0]));
}

#[test]
fn pupils_can_access_only_their_own_copies_of_data_files() {
    let mut nodes = running(1);
    deploy_with_picture(&mut nodes);
    let lesson = nodes.request(0, "POST", "/api/v1/lessons", &json!({})).json();
    let code = lesson["code"].as_str().unwrap();
    let response = nodes.request_as(
        &nodes.visitor(0),
        "POST",
        "/api/v1/join",
        &json!({"code": code, "name": "Ada"}),
    );
    let ada = pupil_client(&nodes, 0, &response);
    for method in ["GET", "PUT", "DELETE"] {
        assert_eq!(
            nodes
                .request_as(&ada, method, &format!("{FILES}/cat.png"), &Value::Null)
                .status,
            403,
            "{method}"
        );
    }
    for (method, rest) in [
        ("GET", ""),
        ("GET", "/1/files/cat.png"),
        ("POST", "/1/restore"),
        ("DELETE", "/1"),
    ] {
        let response = nodes.request_as(&ada, method, &format!("{EARLIER}{rest}"), &Value::Null);
        assert_eq!(response.status, 403, "{method} {rest}");
    }

    let (copy, original) = (
        format!("/api/v1/lessons/{code}/copy"),
        json!({"function": "quiz.openfaas-fn"}),
    );
    let own = "/api/v1/functions/ada/quiz/files/cat.png";
    nodes.change(0, "POST", &copy, &original);
    let download = nodes.request_as(&ada, "GET", own, &Value::Null);
    assert_eq!(
        (&download.body[..], download.header("content-disposition")),
        (PICTURE, "attachment")
    );
    assert_eq!(nodes.request_as(&ada, "PUT", own, &json!(42)).status, 200);
    let earlier = "/api/v1/functions/ada/quiz/earlier-files";
    for expected in [PICTURE, b"42"] {
        let listed = nodes.request_as(&ada, "GET", earlier, &Value::Null).json();
        let swap = format!("{earlier}/{}/restore", listed["sets"][0]["id"]);
        assert_eq!(nodes.request_as(&ada, "POST", &swap, &Value::Null).status, 200);
        assert_eq!(
            &nodes.request_as(&ada, "GET", own, &Value::Null).body[..],
            expected
        );
    }
    nodes.change(0, "POST", &copy, &original);

    let export = nodes.request(0, "GET", &format!("/api/v1/lessons/{code}/export"), &Value::Null);
    let mut files = json!({});
    for entry in tar::Archive::new(&export.body[..]).entries().unwrap() {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        files[entry.path().unwrap().display().to_string()] = json!(text);
    }
    assert_eq!(files[format!("{code}/ada/quiz/cat.png")], "42");
    assert_eq!(files[format!("{code}/ada/quiz/handler.py")], "one");
    node::traces::forget_secrets(id(&nodes.up(0)[0]));
}

/// Sends a request from `node` to the leader, and returns the status.
fn send_as(nodes: &mut Nodes, node: usize, method: Method, path: &str, body: Vec<u8>) -> u16 {
    let leader = find_node(&nodes.up(0), "leader", true);
    let leader = Peer {
        id: id(&leader),
        address: nodes.node_port(nodes.number(&leader)),
    };
    let identity = Identity::load(&nodes.folder(node).join("identity")).unwrap();
    let request = Request::builder().method(method).uri(path).body(Body::from(body));
    nodes.run(async {
        let client = transport::Client::new(Arc::new(identity));
        client
            .request(leader, request.unwrap())
            .await
            .unwrap()
            .status()
            .as_u16()
    })
}

#[test]
fn node_can_access_data_files_only_for_functions_it_hosts() {
    let mut nodes = running(2);
    let admin = nodes.admin(0);
    deploy_and_wait(&mut nodes, &quiz("print(1)"));
    let host = (0..2).find(|node| nodes.replicas(*node) == 1).unwrap();
    let other = 1 - host;
    let mut diary = quiz("print(1)");
    diary["service"] = json!("diary");
    deploy_and_wait(&mut nodes, &diary);
    let private = "/api/v1/functions/openfaas-fn/diary/files/scores.txt";
    nodes.wait("the second controller to accept files", |nodes| {
        (nodes.request_bytes(&admin, "PUT", private, "private").status == 200).then_some(())
    });
    let base = upload(&mut nodes, "scores.txt", b"old").json()["version"]
        .as_u64()
        .unwrap();

    for (node, contents, status) in [(host, "old", 200), (other, "old", 404), (host, "private", 404)] {
        let path = format!(
            "{DATA_PREFIX}quiz.openfaas-fn/{}",
            DataFile::of(contents.as_bytes()).sha256
        );
        assert_eq!(
            send_as(&mut nodes, node, Method::GET, &path, Vec::new()),
            status,
            "{node}: {contents}"
        );
    }
    for (node, user, contents) in [
        (other, "admin", "old"),
        (host, "nobody", "old"),
        (host, "admin", "new"),
    ] {
        let run = RunFiles {
            function: FunctionName::new("quiz", "openfaas-fn").unwrap(),
            user: user.to_owned(),
            base,
            changes: [("scores.txt".to_owned(), Some(b"new".to_vec()))].into(),
            killed: false,
            failed: false,
            emptied: Default::default(),
            lost: false,
        };
        let status = send_as(&mut nodes, node, Method::POST, RUN_FILES_PATH, encode(&run));
        assert_eq!(
            matches!(status, 401 | 403),
            contents == "old",
            "{user} on {node}: {status}"
        );
        assert_eq!(nodes.get(&admin, &format!("{FILES}/scores.txt")).text(), contents);
    }
    // The other node may have run the function before an outage, so its files were set aside.
    assert_eq!(nodes.get(&admin, EARLIER).json()["sets"][0]["cause"], "refused");
}
