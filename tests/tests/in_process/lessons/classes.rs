//! Tests of classes that last a school term: approving devices, and closing, merging and deleting classes.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};
use tests::{
    classroom::python,
    demo::{Client, TestResponse},
    in_process::Nodes,
    table::KEY,
};

use super::pupil_client;
use crate::{
    backup::{PASSPHRASE, back_up, restore, restore_part},
    running,
};

/// A class's join code and API path.
struct Class {
    code: String,
    path: String,
}

impl Class {
    fn start(nodes: &mut Nodes, private: bool) -> Self {
        let started = nodes.request(
            0,
            "POST",
            "/api/v1/lessons",
            &json!({"title": "7b", "private": private}),
        );
        let code = started.json()["code"].as_str().unwrap().to_owned();
        Self {
            path: format!("/api/v1/lessons/{code}"),
            code,
        }
    }

    /// Sends a join request from `device`, with the JSON field named by `flag` set to true.
    fn request_join(&self, nodes: &mut Nodes, device: &Client, name: &str, flag: &str) -> TestResponse {
        nodes.request_as(
            device,
            "POST",
            "/api/v1/join",
            &json!({"code": self.code, "name": name, flag: true}),
        )
    }

    /// Joins from a new device, and returns the signed-in browser.
    fn join(&self, nodes: &mut Nodes, name: &str) -> Client {
        let visitor = nodes.visitor(0);
        let response = self.request_join(nodes, &visitor, name, "again");
        pupil_client(nodes, 0, &response)
    }

    fn change(&self, nodes: &mut Nodes, method: &str, path: &str, body: &Value) {
        nodes.change(0, method, &format!("{}{path}", self.path), body);
    }

    fn get(&self, nodes: &mut Nodes, path: &str) -> Value {
        get(nodes, &format!("{}{path}", self.path))
    }

    /// Approves or refuses all pending join requests, and returns how many there were.
    fn decide(&self, nodes: &mut Nodes, decision: &str) -> usize {
        let requests = self.get(nodes, "/requests");
        let ids: Vec<_> = requests
            .as_array()
            .unwrap()
            .iter()
            .map(|request| &request["id"])
            .collect();
        self.change(
            nodes,
            "POST",
            &format!("/requests/{decision}"),
            &json!({"ids": ids}),
        );
        ids.len()
    }
}

fn get(nodes: &mut Nodes, path: &str) -> Value {
    nodes.request(0, "GET", path, &Value::Null).json()
}

fn assert_accepted(
    nodes: &mut Nodes,
    client: &Client,
    method: &str,
    path: &str,
    body: &Value,
) -> TestResponse {
    let response = nodes.request_as(client, method, path, body);
    assert!(
        response.status.is_success(),
        "{method} {path}: {}",
        response.text()
    );
    response
}

/// Returns the device cookie that `response` sets.
fn device_cookie(response: &TestResponse) -> String {
    let cookies = response.headers.get_all("set-cookie").iter();
    let cookie = cookies
        .map(|cookie| cookie.to_str().unwrap())
        .find(|cookie| cookie.contains("_device="));
    let (cookie, attributes) = cookie.unwrap().split_once(';').unwrap();
    assert!(
        attributes.contains("HttpOnly") && attributes.contains("Path=/api/v1/join;"),
        "{attributes}"
    );
    cookie.to_owned()
}

fn error_id(response: &TestResponse) -> (u16, Value) {
    (
        response.status.as_u16(),
        response.json()["error_i18n"]["id"].clone(),
    )
}

/// Returns the files below `path` whose names or contents contain `word`.
fn files_with(path: &Path, word: &str) -> Vec<PathBuf> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flatten()
            .flat_map(|entry| files_with(&entry.path(), word))
            .collect();
    }
    let contents = fs::read(path).unwrap_or_default();
    let text = format!("{} {}", path.display(), String::from_utf8_lossy(&contents));
    Vec::from_iter(text.contains(word).then(|| path.to_owned()))
}

#[test]
fn private_class_remembers_the_devices_of_its_pupils() {
    let mut nodes = running(1);
    let class = Class::start(&mut nodes, true);
    let visitor = nodes.visitor(0);
    let first = class.request_join(&mut nodes, &visitor, "Zoë", "suggest");
    let (zoe, tablet_cookie) = (pupil_client(&nodes, 0, &first), device_cookie(&first));
    let tablet = visitor.clone().with("cookie", &tablet_cookie);
    assert_accepted(
        &mut nodes,
        &zoe,
        "POST",
        "/system/functions",
        &python("dice", "zoe", "print(4)"),
    );
    let token = nodes.request_as(&zoe, "POST", "/api/v1/tokens", &json!({"name": "home"}));
    assert_eq!(error_id(&token), (403, json!("lessons.denied-token")));
    let similar = class.request_join(&mut nodes, &visitor, "Zoe", "suggest");
    assert_eq!(
        (similar.status.as_u16(), &similar.json()["similar"]),
        (409, &json!(["Zoë"]))
    );

    let waiting = class.request_join(&mut nodes, &visitor, "zoe\u{308}", "again");
    assert_eq!(
        (waiting.status.as_u16(), &waiting.json()["waiting"]),
        (202, &json!(true))
    );
    let laptop = visitor.clone().with("cookie", &device_cookie(&waiting));
    assert_eq!(class.decide(&mut nodes, "refuse"), 1);
    assert_eq!(
        class.request_join(&mut nodes, &laptop, "Zoë", "again").status,
        403
    );
    for (status, approved) in [(202, 1), (200, 0)] {
        assert_eq!(
            class.request_join(&mut nodes, &laptop, "Zoë", "again").status,
            status
        );
        assert_eq!(class.decide(&mut nodes, "approve"), approved);
    }

    nodes.wait("the function to run", |nodes| {
        nodes.invoke(0, "dice.zoe").then_some(())
    });
    class.change(
        &mut nodes,
        "PATCH",
        "",
        &json!({"closed": true, "joining_closed": true}),
    );
    nodes.wait("its replica to stop", |nodes| {
        (nodes.replicas(0) == 0).then_some(())
    });
    assert_eq!(
        nodes
            .request_as(&zoe, "GET", "/api/v1/functions", &Value::Null)
            .status,
        401
    );
    assert_eq!(
        error_id(&class.request_join(&mut nodes, &tablet, "Zoë", "again")),
        (403, json!("lessons.closed"))
    );
    assert!(
        nodes
            .request(0, "GET", &format!("{}/export", class.path), &Value::Null)
            .text()
            .contains("print(4)")
    );
    assert_eq!(
        nodes.request(0, "DELETE", &class.path, &Value::Null).status,
        409,
        "keeping would publish the work"
    );
    let key = tablet_cookie.split_once('=').unwrap().1;
    assert_eq!(files_with(&nodes.folder(0), key), [] as [PathBuf; 0]);

    let file = back_up(&mut nodes);
    nodes.unplug(0);
    nodes.power_on(0);
    nodes.wait(
        "joining to work, with only retryable errors until then",
        |nodes| {
            let sent = nodes.send(
                &visitor,
                "POST",
                "/api/v1/join/class",
                &json!({"code": class.code}),
            );
            let response = nodes
                .wait_for_response(sent)
                .filter(|response| response.status != 503)?;
            assert_eq!(response.status, 200, "{}", response.text());
            Some(())
        },
    );
    nodes.wait_for_up(0, 1);
    let next_week = |nodes: &mut Nodes| {
        let visitor = nodes.visitor(0);
        let found = assert_accepted(
            nodes,
            &visitor,
            "POST",
            "/api/v1/join/class",
            &json!({"code": class.code}),
        );
        assert_eq!(
            found.json(),
            json!({"title": "7b", "closed": true, "joining_closed": true})
        );
        class.change(nodes, "PATCH", "", &json!({"closed": false}));
        let rejoined = class.request_join(
            nodes,
            &visitor.clone().with("cookie", &tablet_cookie),
            "Zoë",
            "again",
        );
        assert_eq!(
            rejoined.json(),
            json!({"namespace": "zoe", "title": "7b", "function": "dice"})
        );
        assert_eq!(class.request_join(nodes, &visitor, "Zoë", "again").status, 202);
        assert_eq!(
            error_id(&class.request_join(nodes, &visitor, "Cleo", "again")),
            (403, json!("lessons.joining-closed"))
        );
        assert_eq!(nodes.replicas(0), 0);
        nodes.wait("a call to wake the function", |nodes| {
            nodes.invoke(0, "dice.zoe").then_some(())
        });
    };
    next_week(&mut nodes);
    drop(nodes);
    let mut nodes = running(1);
    let (status, restored) = restore(&mut nodes, file, PASSPHRASE, true);
    assert_eq!(status, 200, "{restored}");
    next_week(&mut nodes);
}

#[test]
fn disputed_name_admits_only_the_device_that_the_teacher_picks() {
    let mut nodes = running(1);
    let class = Class::start(&mut nodes, true);
    class.join(&mut nodes, "Ben");
    let ada = class.join(&mut nodes, "Ada");
    let visitor = nodes.visitor(0);
    let devices = ["Ben", "Ben", "Ada"].map(|name| {
        let waiting = class.request_join(&mut nodes, &visitor, name, "again");
        let device = visitor.clone().with("cookie", &device_cookie(&waiting));
        (name, device, waiting.json()["symbol"].clone())
    });
    let statuses = |nodes: &mut Nodes| {
        devices
            .each_ref()
            .map(|(name, device, _)| class.request_join(nodes, device, name, "again").status.as_u16())
    };
    assert_eq!(class.decide(&mut nodes, "approve"), 3);
    assert_eq!(statuses(&mut nodes), [202, 202, 200]);

    let rows = class.get(&mut nodes, "/requests");
    let row = rows
        .as_array()
        .unwrap()
        .iter()
        .find(|row| row["symbol"] == devices[1].2);
    let picked = json!({"ids": [row.unwrap()["id"]]});
    class.change(
        &mut nodes,
        "POST",
        "/requests/approve?skip_disputed=true",
        &picked,
    );
    assert_eq!(statuses(&mut nodes), [202, 202, 200]);
    class.change(&mut nodes, "POST", "/requests/approve", &picked);
    assert_eq!(class.decide(&mut nodes, "approve"), 0);
    assert_eq!(statuses(&mut nodes), [403, 200, 200]);

    let joined = class.request_join(&mut nodes, &devices[1].1, "Ben", "again");
    let ben = pupil_client(&nodes, 0, &joined);
    assert_accepted(&mut nodes, &ben, "GET", "/api/v1/drafts/ben", &Value::Null);
    class.change(&mut nodes, "DELETE", "/pupils/ben/devices", &Value::Null);
    assert_eq!(statuses(&mut nodes), [202, 202, 200]);
    let drafts = nodes.request_as(&ben, "GET", "/api/v1/drafts/ben", &Value::Null);
    assert_eq!(drafts.status, 401);
    assert_accepted(&mut nodes, &ada, "GET", "/api/v1/drafts/ada", &Value::Null);
}

#[test]
fn work_from_an_ended_lesson_can_be_merged_into_a_new_class() {
    let mut nodes = running(1);
    let old = Class::start(&mut nodes, false);
    let ada = old.join(&mut nodes, "Ada");
    let secret = json!({"name": "key", "namespace": "ada", "value": "s3cret"});
    assert_accepted(&mut nodes, &ada, "POST", "/system/secrets", &secret);
    let mut dice = python("dice", "ada", "print('last term')");
    dice["secrets"] = json!(["key"]);
    assert_accepted(&mut nodes, &ada, "POST", "/system/functions", &dice);
    let token = assert_accepted(
        &mut nodes,
        &ada,
        "POST",
        "/api/v1/tokens",
        &json!({"name": "home"}),
    )
    .json();
    let at_home = nodes
        .visitor(0)
        .signed_in("ada", token["token"].as_str().unwrap());
    for (closed, status) in [(true, 401), (false, 200)] {
        old.change(&mut nodes, "PATCH", "", &json!({"closed": closed}));
        assert_eq!(
            nodes
                .request_as(&at_home, "GET", "/api/v1/functions", &Value::Null)
                .status,
            status
        );
    }
    let draft = json!({"function": "dice", "source": python("", "", "print(6)")["source"]});
    assert_accepted(&mut nodes, &at_home, "PUT", "/api/v1/drafts/ada/laptop", &draft);
    old.change(&mut nodes, "DELETE", "?work=keep", &Value::Null);

    let class = Class::start(&mut nodes, true);
    let ada = class.join(&mut nodes, "Ada");
    class.join(&mut nodes, "Ben");
    assert_accepted(
        &mut nodes,
        &ada,
        "POST",
        "/system/functions",
        &python("dice", "ada-2", "print('today')"),
    );
    let leftovers = class.get(&mut nodes, "/leftovers");
    assert_eq!(
        (&leftovers[0]["namespace"], &leftovers[0]["functions"]),
        (&json!("ada"), &json!(["dice", "dice-draft-1"]))
    );
    let pupil = format!("{}/pupils/ada-2", class.path);
    let mut merge = |from: &str| nodes.request(0, "POST", &format!("{pupil}/merge"), &json!({"from": from}));
    for from in ["openfaas-fn", "ada-2", "nobody"] {
        assert_eq!(merge(from).status, 400, "{from}");
    }
    assert_eq!(merge("ada").json(), json!({"renamed": {"dice": "dice-2"}}));
    assert_eq!(class.get(&mut nodes, "/leftovers"), json!([]));
    let source = assert_accepted(
        &mut nodes,
        &ada,
        "GET",
        "/api/v1/functions/ada-2/dice-2/source",
        &Value::Null,
    );
    assert!(source.text().contains("last term"));
    nodes.wait("the function to start with its secret", |nodes| {
        nodes.invoke(0, "dice-2.ada-2").then_some(())
    });

    for (name, status) in [("BEN", 409), (" ", 400), ("Ada L.", 204)] {
        assert_eq!(
            nodes.request(0, "PATCH", &pupil, &json!({"name": name})).status,
            status,
            "{name}"
        );
    }
    class.change(&mut nodes, "DELETE", "/pupils/ben", &Value::Null);
    assert_eq!(
        class.get(&mut nodes, "")["pupils"],
        json!({"ada-2": {"name": "Ada L.", "colour": 0}})
    );
}

#[test]
fn old_work_of_a_pupil_who_rejoined_is_restored_for_merging() {
    let mut nodes = running(1);
    let class = Class::start(&mut nodes, true);
    let emil = class.join(&mut nodes, "Emil");
    class.join(&mut nodes, "Ada");
    let mut dice = python("dice", "emil", "print('old')");
    dice["secrets"] = json!(["key"]);
    let draft = json!({"function": "dice", "source": python("", "", "print('unsaved')")["source"]});
    for (method, path, body) in [
        (
            "POST",
            "/system/secrets",
            json!({"name": "key", "namespace": "emil", "value": "s3cret"}),
        ),
        ("POST", "/system/functions", dice),
        (
            "PUT",
            "/api/v1/functions/emil/dice/files/diary.db",
            json!("Monday"),
        ),
        ("PUT", "/api/v1/drafts/emil/tablet", draft),
    ] {
        assert_accepted(&mut nodes, &emil, method, path, &body);
    }
    let file = back_up(&mut nodes);
    for path in ["/pupils/emil", "/pupils/ada"] {
        class.change(&mut nodes, "DELETE", path, &Value::Null);
    }
    let emil = class.join(&mut nodes, "Emil");
    let dice = python("dice", "emil", "print('new')");
    assert_accepted(&mut nodes, &emil, "POST", "/system/functions", &dice);

    for is_repeated in [false, true] {
        let (status, restored) = restore_part(&mut nodes, file.clone(), "class:7b");
        assert_eq!(
            (status, restored["added"] == json!([])),
            (200, is_repeated),
            "{restored}"
        );
        assert!(
            restored["warnings"]
                .to_string()
                .contains("“Emil (backup)” under “Merge")
        );
    }
    assert_eq!(class.get(&mut nodes, "")["pupils"]["ada"]["name"], "Ada");
    let old = nodes.request_as(
        &emil,
        "GET",
        "/api/v1/functions/emil-backup/dice/source",
        &Value::Null,
    );
    assert_eq!(old.status, 403, "he may be another Emil");

    class.change(
        &mut nodes,
        "POST",
        "/pupils/emil/merge",
        &json!({"from": "emil-backup"}),
    );
    assert_eq!(restore_part(&mut nodes, file, "class:7b").1["added"], json!([]));
    for (path, text) in [
        ("functions/emil/dice/source", "'new'"),
        ("functions/emil/dice-2/source", "'old'"),
        ("functions/emil/dice-2/files/diary.db", "Monday"),
        ("drafts/emil", "'unsaved'"),
    ] {
        let response = assert_accepted(&mut nodes, &emil, "GET", &format!("/api/v1/{path}"), &Value::Null);
        assert!(response.text().contains(text), "{path}: {}", response.text());
    }
}

#[test]
fn deleting_a_class_erases_its_data_from_the_api_and_all_cards() {
    // This text matches both the pupil's name and her namespace, and appears in all of her work.
    const MARKER: &str = "ilhelmina";
    const FUNCTION: &str = "/api/v1/functions/wilhelmina/dice";
    let mut nodes = Nodes::new(3, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("three voters", |nodes| {
        (nodes.up(0).iter().filter(|node| node["votes"] == true).count() == 3).then_some(())
    });
    let class = Class::start(&mut nodes, true);
    let pupil = class.join(&mut nodes, "Wilhelmina");
    let secret = json!({"name": "key", "namespace": "wilhelmina", "value": MARKER});
    assert_accepted(&mut nodes, &pupil, "POST", "/system/secrets", &secret);
    assert_accepted(
        &mut nodes,
        &pupil,
        "POST",
        "/system/functions",
        &python("dice", "wilhelmina", MARKER),
    );
    assert_accepted(
        &mut nodes,
        &pupil,
        "PUT",
        &format!("{FUNCTION}/files/diary.db"),
        &json!(MARKER),
    );
    nodes.wait("the function to run", |nodes| {
        nodes.invoke(0, "dice.wilhelmina").then_some(())
    });
    nodes.change(
        0,
        "PUT",
        "/api/v1/namespaces/wilhelmina",
        &json!({"quota": {"functions": 20}}),
    );
    class.change(&mut nodes, "PUT", "/pause", &json!({"paused": true}));
    nodes.change(0, "POST", "/async-function/dice.wilhelmina", &json!(MARKER));
    let on_cards =
        |nodes: &Nodes| Vec::from_iter((0..3).flat_map(|node| files_with(&nodes.folder(node), MARKER)));
    assert!(on_cards(&nodes).len() >= 3);

    // One controller is offline during the deletion, and later catches up from a snapshot instead of the delete
    // command.
    let absent = nodes
        .up(0)
        .into_iter()
        .find(|node| node["leader"] != true && nodes.number(node) != 0);
    let absent = nodes.number(&absent.unwrap());
    nodes.unplug(absent);
    nodes.wait_for_up(0, 2);
    class.change(&mut nodes, "DELETE", "?work=remove", &Value::Null);
    nodes.wait("the first card's log to be clean", |nodes| {
        files_with(&nodes.folder(0).join("raft"), MARKER)
            .is_empty()
            .then_some(())
    });
    nodes.power_on(absent);
    nodes.wait_for_up(0, 3);
    // Cleaning up a data file can take half an hour.
    for _ in 0..200 {
        if !on_cards(&nodes).is_empty() {
            nodes.advance(std::time::Duration::from_secs(10));
        }
    }
    assert_eq!(on_cards(&nodes), [] as [PathBuf; 0]);

    let description = get(&mut nodes, "/openapi.json");
    let paths = description["paths"].as_object().unwrap().iter();
    let lists = paths.filter(|(path, methods)| {
        let is_json = methods["get"]["responses"]["200"]["content"]["application/json"].is_object();
        is_json && !path.contains('{')
    });
    let mut texts: Vec<_> = lists
        .map(|(path, _)| (path.as_str(), nodes.request(0, "GET", path, &Value::Null).text()))
        .collect();
    assert!(texts.iter().any(|(_, text)| text.contains("was deleted")));
    texts.extend((0..3).map(|node| ("/metrics", nodes.metrics(node))));
    texts.extend((0..3).map(|node| ("a node's log", nodes.log(node))));
    for (path, text) in texts {
        assert!(!text.contains(MARKER), "{path}: {text}");
    }
}
