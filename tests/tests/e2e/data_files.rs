//! Tests which nodes can access a function's data files, and how long nodes keep those files.

use std::{sync::Arc, thread};

use api::{
    FunctionName,
    encoding::versioned::encode,
    functions::source::{DATA_PREFIX, DataFile, RUN_FILES_PATH, RunFiles},
};
use http::{Method, Request};
use serde_json::json;
use tests::demo::Demo;
use transport::{Body, Client, Identity, Peer};

fn deploy(demo: &Demo, name: &str, handler: &str) {
    demo.deploy(json!({"service": name, "source": {"runtime": "python", "files": {"handler.py": handler}}}));
}

fn scores_path(function: &str) -> String {
    format!("/api/v1/functions/openfaas-fn/{function}/files/scores.txt")
}

fn upload(demo: &Demo, function: &str, contents: &str) -> u64 {
    let response = demo
        .client()
        .send("PUT", &scores_path(function), contents.to_owned());
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()["version"].as_u64().unwrap()
}

/// Sends a request from `node` to the leader, and returns the status.
fn send_as(demo: &Demo, node: &str, method: Method, path: &str, body: Vec<u8>) -> u16 {
    let leader = demo
        .nodes()
        .into_iter()
        .find(|node| node["leader"] == true)
        .unwrap();
    let leader = Peer {
        id: leader["id"].as_str().unwrap().parse().unwrap(),
        address: leader["address"].as_str().unwrap().parse().unwrap(),
    };
    let identity = Identity::load(&demo.node_file(node, "identity")).unwrap();
    let request = Request::builder()
        .method(method)
        .uri(path)
        .body(Body::from(body))
        .unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::new(Arc::new(identity));
        client.request(leader, request).await.unwrap().status().as_u16()
    })
}

#[test]
fn node_can_access_data_files_only_for_functions_it_hosts() {
    let demo = Demo::builder().nodes(2).start();
    deploy(&demo, "quiz", "print(1)");
    deploy(&demo, "diary", "print(1)");
    upload(&demo, "diary", "private");
    let base = upload(&demo, "quiz", "old");
    let host = demo.function("quiz")["placements"][0]["node"]
        .as_str()
        .unwrap()
        .to_owned();
    let other = demo.node_names().into_iter().find(|node| *node != host).unwrap();

    for (node, contents, status) in [(&host, "old", 200), (&other, "old", 404), (&host, "private", 404)] {
        let path = format!(
            "{DATA_PREFIX}quiz.openfaas-fn/{}",
            DataFile::of(contents.as_bytes()).sha256
        );
        assert_eq!(
            send_as(&demo, node, Method::GET, &path, Vec::new()),
            status,
            "{node}: {contents}"
        );
    }
    for (node, user, contents) in [
        (&other, "admin", "old"),
        (&host, "nobody", "old"),
        (&host, "admin", "new"),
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
        let status = send_as(&demo, node, Method::POST, RUN_FILES_PATH, encode(&run));
        assert_eq!(
            matches!(status, 401 | 403),
            contents == "old",
            "{user} on {node}: {status}"
        );
        assert_eq!(demo.client().get(&scores_path("quiz")).text(), contents);
    }
    // The other node may have run the function before an outage, so its files were set aside.
    let earlier = demo
        .client()
        .get("/api/v1/functions/openfaas-fn/quiz/earlier-files")
        .json();
    assert_eq!(earlier["sets"][0]["cause"], "refused");
}

/// In this handler, a call with a body blocks until the last upload has arrived. Calls without a body report whether
/// the blocking call has started.
const SLOW_READER: &str = "
import pathlib, time, bramble
HERE = pathlib.Path(__file__).parent
def handle(event, context):
    if event.body:
        bramble.kv.set('started', True)
        while not bramble.kv.get('finished'):
            time.sleep(0.1)
    score = (HERE / 'scores.txt').read_text()
    if score == '5':
        bramble.kv.set('finished', True)
    return score + (' started' if bramble.kv.get('started') else '')
";

#[test]
fn running_call_still_sees_the_old_data_files_after_an_upload() {
    let demo = Demo::builder().nodes(1).start();
    demo.deploy(json!({
        "service": "quiz",
        "envVars": {"exec_timeout": "15m"},
        "source": {"runtime": "python", "files": {"handler.py": SLOW_READER}},
    }));
    let wait_for = |text: &str| {
        demo.wait("the response", || {
            demo.client().get("/function/quiz").text() == text
        })
    };
    upload(&demo, "quiz", "0");
    wait_for("0");
    let client = demo.client();
    let long_call = thread::spawn(move || client.send("POST", "/function/quiz", "wait".to_owned()));
    wait_for("0 started");
    for score in 1..=5 {
        upload(&demo, "quiz", &score.to_string());
        wait_for(&format!("{score} started"));
    }
    assert_eq!(long_call.join().unwrap().text(), "0 started");
}
