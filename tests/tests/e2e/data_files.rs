//! Tests how long nodes keep a function's data files.

use std::thread;

use serde_json::json;
use tests::demo::Demo;

fn scores_path(function: &str) -> String {
    format!("/api/v1/functions/openfaas-fn/{function}/files/scores.txt")
}

fn upload(demo: &Demo, function: &str, contents: &str) {
    let response = demo
        .client()
        .send("PUT", &scores_path(function), contents.to_owned());
    assert_eq!(response.status, 200, "{}", response.text());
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
