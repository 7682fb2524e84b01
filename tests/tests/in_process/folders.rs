//! Tests the routes that check and deploy folders.

use api::functions::source::DataFile;
use serde_json::{Value, json};
use tests::{demo::TestResponse, in_process::Nodes};

use super::running;

const PICTURE: &[u8] = b"\x89PNG\0";

fn folder(name: &str, code: &str) -> Value {
    json!({
        "deployment": {"service": name, "source": {"runtime": "python", "files": {"handler.py": code}}},
        "data": {"cat.png": DataFile::of(PICTURE)},
    })
}

fn deploy(nodes: &mut Nodes, mut folder: Value, attached: Option<&[u8]>) -> TestResponse {
    folder["attached"] = json!(Vec::from_iter(attached.map(|_| "cat.png")));
    let mut body = format!("{folder:#}\0").into_bytes();
    body.extend(attached.unwrap_or_default());
    nodes.upload(0, "/api/v1/folders", body)
}

fn source(nodes: &mut Nodes, name: &str) -> TestResponse {
    let path = format!("/api/v1/functions/openfaas-fn/{name}/source");
    nodes.request(0, "GET", &path, &Value::Null)
}

#[test]
fn folder_is_deployed_whole_or_not_at_all_and_a_hash_grants_nothing() {
    let mut nodes = running(1);
    assert_eq!(
        deploy(&mut nodes, folder("quiz", "one"), Some(PICTURE)).status,
        200
    );
    let first = source(&mut nodes, "quiz").json();
    assert_eq!(first["data"]["cat.png"]["bytes"], PICTURE.len());

    for (attached, status) in [
        (None, 409),
        (Some(&b"\x89GIF\0"[..]), 400),
        (Some(&PICTURE[..2]), 400),
    ] {
        let response = deploy(&mut nodes, folder("copy", "one"), attached);
        assert_eq!(response.status, status, "{}", response.text());
        assert_eq!(source(&mut nodes, "copy").status, 404);
    }
    let mut too_large = folder("quiz", "two");
    too_large["data"]["film"] = json!(DataFile {
        bytes: u64::MAX,
        ..DataFile::of(b"film")
    });
    let mut stray_rule = folder("quiz", "two");
    stray_rule["deployment"]["bramble.auth"] = json!("required");
    for refused in [too_large, stray_rule] {
        assert_eq!(deploy(&mut nodes, refused, None).status, 400);
    }
    assert_eq!(deploy(&mut nodes, folder("quiz", "one"), None).status, 200);
    assert_eq!(source(&mut nodes, "quiz").json(), first);

    let report = deploy(&mut nodes, folder("quiz", "two"), None).json();
    assert_eq!(report["files"]["changed"], json!(["handler.py"]), "{report}");
    let id = serde_json::from_value(nodes.up(0)[0]["id"].clone()).unwrap();
    node::traces::forget_secrets(id);
}

#[test]
fn check_changes_nothing_and_finds_limits_that_a_stack_exceeds_only_as_a_whole() {
    let mut nodes = running(1);
    nodes.change(0, "POST", "/system/namespaces", &json!({"name": "lab"}));
    // Five functions with 7 MiB each exceed the namespace's 32 MiB.
    let folders = ["a", "b", "c", "d", "e"].map(|name| {
        let mut folder = folder(name, "");
        folder["deployment"]["namespace"] = json!("lab");
        folder["data"]["film"] = json!(DataFile {
            bytes: 7 << 20,
            ..DataFile::of(name.as_bytes())
        });
        folder
    });
    let mut check =
        |folders: &[Value]| nodes.request(0, "POST", "/api/v1/folders/check", &json!({"folders": folders}));
    let checked = check(&folders[..4]).json();
    assert_eq!(
        checked["reports"][3]["files"]["needed"],
        json!(["cat.png", "film"]),
        "{checked}"
    );
    let refused = check(&folders).text();
    assert!(
        refused.contains("e: the data files of namespace lab"),
        "{refused}"
    );
    assert!(nodes.list(0, "/system/functions?namespace=lab").is_empty());
}
