//! Tests that data and backups written by released versions can be opened without loss.
//!
//! Each archive in `released/` is the data folder of a four-node demo of that release, with throwaway keys and
//! passwords. The JSON file beside it records the responses of the 0.6 API for that data, without the values that
//! change at run time. These files never change. Later releases' data extends the 0.6 data, and uses its JSON file.

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};
use tempfile::TempDir;
use tests::{
    classroom::{change, python},
    demo::{Client, Demo},
};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/brambles/released");

/// Unpacks a release's data archive, and reads the API responses recorded for that data.
fn unpack(release: &str) -> (TempDir, Value) {
    let folder = tempfile::tempdir().unwrap();
    let unpacked = Command::new("tar")
        // The files in an app's volume must keep their owners.
        .args(["--extract", "--numeric-owner", "--file"])
        .arg(format!("{FOLDER}/{release}-bramble.tar.xz"))
        .current_dir(&folder)
        .status();
    assert!(unpacked.unwrap().success());
    let recorded = if release == "4e2c220" { release } else { "869adf19" };
    let record = fs::read(format!("{FOLDER}/{recorded}.json")).unwrap();
    (folder, serde_json::from_slice(&record).unwrap())
}

fn start(folder: &Path, engine: &'static str) -> Demo {
    let demo = Demo::builder().data(&folder.join("data"));
    demo.nodes(4).controllers(3).engine(engine).start()
}

/// Returns whether `actual` has everything that `expected` has, apart from the `ignored` fields. Objects may have gained
/// fields.
fn includes(actual: &Value, expected: &Value, ignored: &[&str]) -> bool {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => fields
            .iter()
            .all(|(name, value)| ignored.contains(&name.as_str()) || includes(&actual[name], value, ignored)),
        (Value::Array(actual), Value::Array(expected)) => {
            let mut pairs = actual.iter().zip(expected);
            actual.len() == expected.len()
                && pairs.all(|(actual, expected)| includes(actual, expected, ignored))
        }
        _ => actual == expected,
    }
}

/// Compares the API's responses with the recorded ones, apart from the `ignored` paths and fields.
fn assert_responses(demo: &Demo, record: &Value, ignored: &[&str]) {
    let admin = demo.client();
    for (path, expected) in record["responses"].as_object().unwrap() {
        if !ignored.contains(&path.as_str()) {
            let actual = admin.get(path).json();
            assert!(
                includes(&actual, expected, ignored),
                "{path}\nexpected: {expected}\n  actual: {actual}"
            );
        }
    }
}

/// Checks that every recorded event is still listed. The wording may differ, because event texts are regenerated when
/// the Raft log is replayed.
fn assert_events(demo: &Demo, record: &Value) {
    let events = demo.client().get("/api/v1/activity?limit=400").json();
    for expected in record["events"].as_array().unwrap() {
        let mut all = events.as_array().unwrap().iter();
        assert!(
            all.any(|event| includes(event, expected, &["text"])),
            "{expected} is missing from {events}"
        );
    }
}

/// Calls a function until it responds, and returns the response body.
fn call(demo: &Demo, function: &str, body: &'static str) -> String {
    demo.wait(&format!("{function} to respond"), || {
        let response = demo
            .client()
            .try_send("POST", &format!("/function/{function}"), body)?;
        (response.status == 200).then(|| response.text())
    })
}

/// Checks the secret's value by deploying a function that reads it, because the API never returns secret values.
fn assert_secret_is_readable(demo: &Demo) {
    demo.deploy(json!({
        "service": "reader",
        "image": "bramble/sh:latest",
        "envProcess": "cat /var/openfaas/secrets/api-key",
        "secrets": ["api-key"],
    }));
    assert_eq!(call(demo, "reader", ""), "s3cret");
}

/// Checks that the functions, stored keys, secret, user and lesson from version 0.6 still work. They are in both the
/// data folder and the backup.
fn assert_contents_of_0_6_work(demo: &Demo) {
    assert_eq!(
        call(demo, "visits", ""),
        "three 4",
        "the counter continues from 3"
    );
    assert_eq!(call(demo, "shout.lab", "hello"), "HELLO");
    assert_eq!(call(demo, "nightly", "").trim(), "tick");
    assert_secret_is_readable(demo);

    let visitor = Client::new(&demo.portal);
    let zoe = visitor.clone().signed_in("zoe", "zoe-password-1");
    assert_eq!(zoe.get("/api/v1/session").json()["user"], "zoe");
    let pupil = json!({"code": "purple-ostrich", "name": "Zoë", "again": true});
    // The class has become private, so the teacher approves her device.
    let (admin, class) = (demo.client(), "/api/v1/lessons/purple-ostrich");
    demo.wait("the class to be private", || {
        (admin.get(class).json()["private"] == true).then_some(())
    });
    let waiting = visitor.post_json("/api/v1/join", &pupil);
    assert_eq!(waiting.status, 202, "{}", waiting.text());
    let approval = json!({"ids": [admin.get(&format!("{class}/requests")).json()[0]["id"]]});
    change(&admin, "POST", &format!("{class}/requests/approve"), &approval);
    let device = waiting.header("set-cookie").split(';').next().unwrap();
    let joined = visitor.with("cookie", device).post_json("/api/v1/join", &pupil);
    assert_eq!(joined.json()["namespace"], "zoe-2", "{}", joined.text());
}

#[test]
fn data_from_version_0_1_opens_without_loss() {
    // Take a lock, because the node ids in the archive are fixed, so concurrent runs would use the same folders in
    // /run.
    let _lock = fixtures::lock("released-4e2c220");
    let (folder, record) = unpack("4e2c220");
    let demo = start(folder.path(), "process");
    assert_responses(&demo, &record, &[]);
    assert_events(&demo, &record);
    assert_eq!(call(&demo, "shout", "hello"), "HELLO");
    assert_secret_is_readable(&demo);
}

#[test]
fn data_from_version_0_6_opens_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("869adf19");
    let demo = start(folder.path(), "process");
    assert_responses(&demo, &record, &[]);
    assert_events(&demo, &record);
    demo.wait("the stored number of calls", || {
        let function = demo.client().get("/system/function/visits").json();
        (function["invocationCount"].as_f64() == Some(3.0)).then_some(())
    });
    assert_contents_of_0_6_work(&demo);

    let token = fs::read_to_string(folder.path().join("token.txt")).unwrap();
    let script = Client::new(&demo.portal).signed_in("admin", token.trim());
    assert_eq!(script.get("/api/v1/session").status, 200);
}

/// API paths and fields that differ after a restore. A backup contains no nodes, and the new bramble keeps its own
/// admin, without the old admin's token. The timestamps of functions and queued calls are set to the time of the
/// restore.
const NOT_RESTORED: [&str; 4] = ["/api/v1/nodes", "/api/v1/tokens", "createdAt", "queued_at"];

fn restore(demo: &Demo, backup: &Path) {
    let admin = demo
        .client()
        .with("x-bramble-passphrase", "released%20backup%20passphrase");
    let restored = admin.post("/api/v1/restore?confirmed=false", fs::read(backup).unwrap());
    assert_eq!(restored.status, 200, "{}", restored.text());
}

#[test]
fn backup_from_version_0_6_is_restored_without_loss() {
    let (folder, record) = unpack("869adf19");
    let demo = Demo::builder().nodes(1).engine("process").start();
    restore(&demo, &folder.path().join("869adf19.bramble"));
    assert_responses(&demo, &record, &NOT_RESTORED);
    assert_contents_of_0_6_work(&demo);
}

/// This path is not compared for the 0.7 data, because the function `wheel` was added after the responses were
/// recorded.
const FUNCTIONS: &str = "/system/functions?namespace=openfaas-fn";

const READ_RETAINED: &str = r#"
from paho.mqtt import subscribe
login = {"username": "bramble", "password": "released-broker"}
print(subscribe.simple("kept", hostname="mosquitto.broker", auth=login).payload.decode())
"#;

/// Checks that the Python wheel, namespace share, MQTT topic prefix and app from version 0.7 still work. They are in
/// both the data folder and the backup.
fn assert_contents_of_0_7_work(demo: &Demo) {
    assert_contents_of_0_6_work(demo);
    assert_eq!(call(demo, "wheel", "Ada"), "hello from a wheel Ada\n");
    let lab = demo.client().get("/api/v1/namespaces/lab").json();
    assert_eq!(lab["publish_prefixes"], json!(["garden"]));
    assert_eq!(lab["shares"]["queued_calls"]["limit"], 77);
    change(
        &demo.client(),
        "POST",
        "/system/functions",
        &python("retained", "lab", READ_RETAINED),
    );
    assert_eq!(call(demo, "retained.lab", ""), "still here\n");
}

#[test]
fn data_from_version_0_7_opens_without_loss() {
    // Take the same lock as the 0.6 test, because both archives have the same node ids. The app also uses a fixed port.
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("982c826a");
    let demo = start(folder.path(), "docker");
    assert_responses(&demo, &record, &[FUNCTIONS]);
    assert_contents_of_0_7_work(&demo);
}

#[test]
fn backup_from_version_0_7_is_restored_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("982c826a");
    let demo = Demo::builder().nodes(1).engine("docker").start();
    restore(&demo, &folder.path().join("982c826a.bramble"));
    assert_responses(&demo, &record, &[&NOT_RESTORED[..], &[FUNCTIONS]].concat());
    assert_contents_of_0_7_work(&demo);
}

/// The lists that the 0.8 data extends.
const EXTENDED_IN_0_8: [&str; 4] = [
    FUNCTIONS,
    "/api/v1/lessons",
    "/api/v1/namespaces",
    "/api/v1/users",
];

/// Checks the data file, protected function, event trigger, webhook, class and app from version 0.8. They are in both
/// the data folder and the backup. The app's images are not in the archive, so the app cannot start.
fn assert_contents_of_0_8_work(demo: &Demo) {
    let admin = demo.client();
    let get = |path: &str| admin.get(&format!("/api/v1/{path}")).json();
    assert_eq!(get("notifications")["format"], "webhook");
    // Remove the webhook, so that the app's problem is not sent anywhere.
    change(&admin, "DELETE", "/api/v1/notifications/receiver", &Value::Null);

    assert_contents_of_0_7_work(demo);
    assert_eq!(call(demo, "diary", "tuesday"), "monday tuesday\n");

    let door = admin.get("/system/function/door").json();
    assert_eq!(door["annotations"]["bramble.events"], "node.lost");
    assert_eq!(call(demo, "door", ""), "open\n");
    let visitor = Client::new(&demo.portal);
    assert_eq!(visitor.get("/function/door").status, 401);
    assert_eq!(
        visitor
            .signed_in("zoe", "zoe-password-1")
            .get("/function/door")
            .text(),
        "open\n"
    );

    let class = json!({"closed": true, "private": true, "tasks": ["double.openfaas-fn"], "pupils": {"iris": {"name": "Iris"}}});
    assert!(
        includes(&get("lessons/wavy-bison"), &class, &[]),
        "{}",
        get("lessons")
    );
    let checks = &get("lessons/wavy-bison/progress")["iris"]["double"]["checks"];
    assert_eq!([&checks["passed"], &checks["total"]], [1, 2]);
    assert_eq!(
        get("drafts/iris")[0]["source"]["files"]["handler.py"],
        "# unsaved thought\n"
    );

    demo.wait("the app's file", || {
        let text = admin.get("/api/v1/apps/notes/file?path=data/version").text();
        (text == "2\n").then_some(()).ok_or(text)
    });
}

#[test]
fn data_from_version_0_8_opens_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("e162c446");
    let demo = start(folder.path(), "docker");
    assert_responses(&demo, &record, &EXTENDED_IN_0_8);
    assert_contents_of_0_8_work(&demo);

    // Rolling back needs the images, so check only that the earlier copy is offered and intact.
    let app = demo.client().get("/api/v1/apps/notes").json();
    assert_eq!(app["updates"]["rollback"]["volumes"], "1.142", "{app}");
    assert_earlier_copy_is_intact(&demo);
}

fn assert_earlier_copy_is_intact(demo: &Demo) {
    let copy = "apps/fc04d2fe24e938f4f74959e9cc56cf58/notes-1.142/volumes/data/version";
    assert_eq!(
        fs::read_to_string(demo.node_file("pi-3b-d271", copy)).unwrap(),
        "1\n"
    );
}

#[test]
fn backup_from_version_0_8_is_restored_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("e162c446");
    let demo = Demo::builder().nodes(1).engine("docker").start();
    restore(&demo, &folder.path().join("e162c446.bramble"));
    assert_responses(&demo, &record, &[NOT_RESTORED, EXTENDED_IN_0_8].concat());
    assert_contents_of_0_8_work(&demo);
}

/// Checks the earlier files, chosen port and extra name from version 0.9. They are in both the data folder and the backup.
fn assert_contents_of_0_9_work(demo: &Demo) {
    assert_contents_of_0_8_work(demo);
    let admin = demo.client();

    let earlier = "/api/v1/functions/openfaas-fn/diary/earlier-files";
    let sets = admin.get(earlier).json()["sets"].take();
    let set = json!([{"by": "admin", "cause": "restore"}]);
    assert!(includes(&sets, &set, &[]), "{sets}");
    let file = admin.get(&format!("{earlier}/{}/files/diary.txt", sets[0]["id"]));
    assert_eq!(file.text(), "sunday\n");

    let names = admin.get("/api/v1/apps/broker/names").json();
    assert_eq!(names["port"], json!({"service": "mosquitto", "target": 1883}));
    assert_eq!(names["extra"], json!(["broker.home.arpa"]));
}

#[test]
fn data_from_version_0_9_opens_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("cc369997");
    let demo = start(folder.path(), "docker");
    assert_responses(&demo, &record, &EXTENDED_IN_0_8);
    assert_contents_of_0_9_work(&demo);

    let copies = demo.client().get("/api/v1/apps/notes").json()["updates"]["copies"].take();
    let copy = json!([{"id": "1.142", "reason": {"text": "Replaced by an earlier copy"}}]);
    assert!(includes(&copies, &copy, &[]), "{copies}");
    assert_earlier_copy_is_intact(&demo);
}

#[test]
fn backup_from_version_0_9_is_restored_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("cc369997");
    let demo = Demo::builder().nodes(1).engine("docker").start();
    restore(&demo, &folder.path().join("cc369997.bramble"));
    assert_responses(&demo, &record, &[NOT_RESTORED, EXTENDED_IN_0_8].concat());
    assert_contents_of_0_9_work(&demo);
}

/// Checks the accepted answer and its `comment` from version 0.10. They are in both the data folder and the backup.
fn assert_contents_of_0_10_work(demo: &Demo, comment: &str) {
    assert_contents_of_0_9_work(demo);
    let progress = demo.client().get("/api/v1/lessons/wavy-bison/progress").json();
    let review = json!({"accepted": {"outdated": false}, "comment": comment});
    assert!(includes(&progress["iris"]["double"], &review, &[]), "{progress}");
}

fn assert_task_with_examples_is_intact(demo: &Demo) {
    let task = demo
        .client()
        .get("/api/v1/functions/openfaas-fn/triple/source")
        .json();
    assert_eq!(
        task["files"]["teacher/checks.toml"],
        "[[check]]\nname=\"two\"\ninput=\"2\"\n[[check]]\nname=\"seven\"\ninput=\"7\"\n"
    );
}

#[test]
fn data_from_version_0_10_opens_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("21eccd3a");
    let demo = start(folder.path(), "docker");
    assert_responses(&demo, &record, &EXTENDED_IN_0_8);
    assert_contents_of_0_10_work(&demo, "Try it with input next time");
    assert_task_with_examples_is_intact(&demo);
    assert_earlier_copy_is_intact(&demo);
    // This function's update cannot start, so only its previous version can respond.
    assert_eq!(call(&demo, "loud", "hello"), "HELLO");
}

#[test]
fn backup_from_version_0_10_is_restored_without_loss() {
    let _lock = fixtures::lock("released-869adf19");
    let (folder, record) = unpack("21eccd3a");
    let demo = Demo::builder().nodes(1).engine("docker").start();
    restore(&demo, &folder.path().join("21eccd3a.bramble"));
    assert_responses(&demo, &record, &[NOT_RESTORED, EXTENDED_IN_0_8].concat());
    assert_contents_of_0_10_work(&demo, "Try it with input next time");
    assert_task_with_examples_is_intact(&demo);
    // The backup holds only the update.
    let loud = demo.client().get("/system/function/loud").json();
    assert_eq!(loud["envProcess"], "trr a-z A-Z");
}

/// A second example of format 6, which a commit before the release wrote.
mod long {
    use super::*;

    #[test]
    fn data_from_before_release_0_10_opens_without_loss() {
        let _lock = fixtures::lock("released-869adf19");
        let (folder, record) = unpack("1895b5cb");
        let demo = start(folder.path(), "docker");
        assert_responses(&demo, &record, &EXTENDED_IN_0_8);
        assert_contents_of_0_10_work(&demo, "Well explained.");
        assert_earlier_copy_is_intact(&demo);
        assert_eq!(call(&demo, "steady", ""), "works\n");
    }

    #[test]
    fn backup_from_before_release_0_10_is_restored_without_loss() {
        let _lock = fixtures::lock("released-869adf19");
        let (folder, record) = unpack("1895b5cb");
        let demo = Demo::builder().nodes(1).engine("docker").start();
        restore(&demo, &folder.path().join("1895b5cb.bramble"));
        assert_responses(&demo, &record, &[NOT_RESTORED, EXTENDED_IN_0_8].concat());
        assert_contents_of_0_10_work(&demo, "Well explained.");
    }
}
