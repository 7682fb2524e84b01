//! Lessons: pupils join with a code, and each works in a separate namespace.

mod classes;
mod returning;

use std::time::Duration;

use api::NodeId;
use serde_json::{Value, json};
use tests::{
    demo::{Client, TestResponse},
    in_process::Nodes,
    table::KEY,
};

/// Number of pupils who join at the same time.
const CLASS_SIZE: usize = 30;

/// Time limit for all pupils to join and have a running function.
const MAX_JOIN_TIME: Duration = Duration::from_secs(60);

/// Returns the spec of a function that responds with the name of its namespace.
fn hello(namespace: &str, name: &str) -> Value {
    let files = json!({"handler.py": format!("def handle(event, context):\n    return '{namespace}'\n")});
    json!({"service": name, "namespace": namespace, "source": {"runtime": "python", "files": files}})
}

/// Returns a pupil's client, signed in with the cookie from a join response.
pub(super) fn pupil_client(nodes: &Nodes, node: usize, response: &TestResponse) -> Client {
    assert_eq!(response.status, 200, "{}", response.text());
    let cookie = response.header("set-cookie").split(';').next().unwrap();
    let browser = nodes.visitor(node).with("cookie", cookie);
    browser.with("sec-fetch-site", "same-origin")
}

/// Asserts that a request from `client` fails with the given status and text.
fn assert_rejected(
    nodes: &mut Nodes,
    client: &Client,
    (method, path): (&str, &str),
    body: &Value,
    (status, expected): (u16, &str),
) {
    let response = nodes.request_as(client, method, path, body);
    let text = response.text();
    assert_eq!(response.status.as_u16(), status, "{method} {path}: {text}");
    assert!(text.contains(expected), "{method} {path}: {text}");
}

/// Counts the pupils whose `hello` function is ready, as reported by node 1.
fn running(nodes: &mut Nodes) -> usize {
    let functions = nodes.list(1, "/api/v1/functions");
    let ready = functions.iter().filter(|function| function["status"] == "ready");
    ready.filter(|function| function["name"] == "hello").count()
}

#[test]
fn thirty_pupils_join_a_lesson_and_work_in_separate_namespaces() {
    let mut nodes = Nodes::new(4, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let up = nodes.wait_for_up(0, 4);
    let id = |node: &Value| serde_json::from_value::<NodeId>(node["id"].clone()).unwrap();
    let ids: Vec<NodeId> = up.iter().map(id).collect();
    let created = nodes.request(
        0,
        "POST",
        "/api/v1/lessons",
        &json!({"title": "Class 7b", "private": false}),
    );
    assert_eq!(created.status, 201, "{}", created.text());
    let code = created.json()["code"].as_str().unwrap().to_owned();
    let lesson = format!("/api/v1/lessons/{code}");

    let untitled = nodes.request(0, "POST", "/api/v1/lessons", &json!({})).json();
    assert_eq!(
        untitled["title"], "Lesson 1",
        "the title is public, so it must not be the join code"
    );

    // All pupils join at the same time, spread over all nodes.
    let started = nodes.now();
    let joining: Vec<_> = (0..CLASS_SIZE)
        .map(|number| {
            let visitor = nodes.visitor(number % 4);
            let join = json!({"code": code.replace('-', " "), "name": format!("Ada {number}")});
            nodes.send(&visitor, "POST", "/api/v1/join", &join)
        })
        .collect();
    let mut pupils = Vec::new();
    for (number, sent) in joining.into_iter().enumerate() {
        let response = nodes.wait_for_response(sent).unwrap();
        pupils.push(pupil_client(&nodes, number % 4, &response));
        assert_eq!(
            response.json(),
            json!({"namespace": format!("ada-{number}"), "title": "Class 7b"})
        );
    }
    let deploy = |(number, pupil): (usize, &Client)| {
        let function = hello(&format!("ada-{number}"), "hello");
        nodes.send(pupil, "POST", "/system/functions", &function)
    };
    let deploying: Vec<_> = pupils.iter().enumerate().map(deploy).collect();
    for sent in deploying {
        let response = nodes.wait_for_response(sent).unwrap();
        assert_eq!(response.status, 202, "{}", response.text());
    }
    nodes.wait("every function to run", |nodes| {
        (running(nodes) == CLASS_SIZE).then_some(())
    });
    let elapsed = nodes.now() - started;
    println!("{CLASS_SIZE} pupils joined, and their functions ran, after {elapsed:?}");
    assert!(elapsed < MAX_JOIN_TIME, "{elapsed:?}");
    assert!(nodes.invoke(3, "hello.ada-7"));

    let shown = nodes.request(2, "GET", &lesson, &Value::Null).json();
    let class = shown["pupils"].as_object().unwrap();
    assert_eq!(
        (class.len(), &class["ada-7"]["name"]),
        (CLASS_SIZE, &json!("Ada 7"))
    );
    let count_with_colour = |colour: u8| class.values().filter(|pupil| pupil["colour"] == colour).count();
    assert!(
        (0..12).all(|colour| (2..=3).contains(&count_with_colour(colour))),
        "{shown}"
    );

    // Each rejected request gets a response that states the reason.
    let (first, visitor) = (pupils[0].clone(), nodes.visitor(0));
    let join = |code: &str, name: &str| json!({"code": code, "name": name});
    let join_route = ("POST", "/api/v1/join");
    assert_rejected(
        &mut nodes,
        &visitor,
        join_route,
        &join("no-code", "Ben"),
        (404, "two words"),
    );
    assert_rejected(
        &mut nodes,
        &visitor,
        join_route,
        &join(&code, " "),
        (400, "first name"),
    );
    assert_rejected(
        &mut nodes,
        &visitor,
        join_route,
        &join(&code, "ada 0"),
        (409, "already joined"),
    );
    let cross_origin = visitor.clone().with("origin", "http://evil.example");
    assert_rejected(
        &mut nodes,
        &cross_origin,
        join_route,
        &join(&code, "Ben"),
        (403, "another origin"),
    );
    let deploy = ("POST", "/system/functions");
    assert_rejected(
        &mut nodes,
        &first,
        deploy,
        &hello("ada-1", "mine"),
        (403, "ada-1"),
    );
    assert_rejected(
        &mut nodes,
        &first,
        deploy,
        &hello("openfaas-fn", "mine"),
        (403, ""),
    );
    let small = json!({"memory": "16Mi"});
    let mut env =
        json!({"service": "env", "namespace": "ada-1", "image": "bramble/env:latest", "requests": small});
    env["annotations"] = json!({"bramble.devices": "gpio"});
    assert_rejected(&mut nodes, &pupils[1], deploy, &env, (403, "only your teacher"));
    env["annotations"] = json!({});
    let deployed = nodes.request_as(&pupils[1], deploy.0, deploy.1, &env);
    assert_eq!(deployed.status, 202, "{}", deployed.text());
    let env = nodes.request(0, "GET", "/system/function/env?namespace=ada-1", &Value::Null);
    assert_eq!(
        env.json()["limits"]["memory"],
        "128Mi",
        "no pupil's function takes a whole Pi"
    );
    let foreign_source = ("PUT", "/api/v1/functions/ada-1/hello/source");
    assert_rejected(
        &mut nodes,
        &first,
        foreign_source,
        &json!({"files": {"handler.py": ""}}),
        (403, "ada-1"),
    );
    assert_rejected(
        &mut nodes,
        &first,
        ("POST", "/api/v1/lessons"),
        &json!({}),
        (403, ""),
    );
    for number in 1..10 {
        let more = nodes.request_as(
            &first,
            deploy.0,
            deploy.1,
            &hello("ada-0", &format!("more-{number}")),
        );
        assert_eq!(more.status, 202, "{}", more.text());
    }
    let response = nodes.request_as(&first, deploy.0, deploy.1, &hello("ada-0", "too-many"));
    assert!(
        response.status.is_client_error() && response.text().contains("10"),
        "{}",
        response.text()
    );

    // A pupil returns on another device.
    let rejoin = json!({"code": code, "name": "ADA 7", "again": true});
    let response = nodes.request_as(&visitor, "POST", "/api/v1/join", &rejoin);
    assert_eq!(
        response.json(),
        json!({"namespace": "ada-7", "title": "Class 7b", "function": "hello"})
    );
    let seventh = pupil_client(&nodes, 0, &response);

    // The join code gives no access to an account that needs a password.
    let eighth = "/api/v1/users/ada-8";
    let admin = nodes.request(0, "PUT", eighth, &json!({"role": "admin"}));
    assert!(admin.text().contains("set a password"), "{}", admin.text());
    nodes.change(
        0,
        "PUT",
        eighth,
        &json!({"role": "viewer", "password": "purple rain"}),
    );
    let rejoin = json!({"code": code, "name": "Ada 8", "again": true});
    assert_rejected(&mut nodes, &visitor, join_route, &rejoin, (403, "has a password"));
    let again = json!({"role": "deployer", "namespaces": ["ada-8"]});
    nodes.change(0, "PUT", eighth, &again);

    // Pausing the lesson stops all functions and blocks deployments.
    nodes.change(0, "PUT", &format!("{lesson}/pause"), &json!({"paused": true}));
    nodes.wait("all functions to stop", |nodes| {
        (0..4).all(|node| nodes.replicas(node) == 0).then_some(())
    });
    assert_rejected(
        &mut nodes,
        &seventh,
        deploy,
        &hello("ada-7", "late"),
        (403, "paused"),
    );
    nodes.change(0, "PUT", &format!("{lesson}/pause"), &json!({"paused": false}));
    nodes.wait("the functions to run again", |nodes| {
        (running(nodes) == CLASS_SIZE).then_some(())
    });

    // The first pupil has reached the function quota, which does not apply to handouts.
    nodes.change(0, "POST", "/system/functions", &hello("openfaas-fn", "dice"));
    let copy = json!({"function": "dice.openfaas-fn"});
    let copied = nodes.request(0, "POST", &format!("{lesson}/copy"), &copy).json();
    assert_eq!(
        (&copied["copied"], &copied["kept"]),
        (&json!(CLASS_SIZE), &json!([])),
        "{copied}"
    );
    let handout = nodes.request(0, "GET", "/api/v1/functions/ada-0/dice", &Value::Null);
    assert_eq!(handout.status, 200);
    assert!(handout.json()["replicas"].is_null(), "zero is omitted");

    let files = nodes.request(1, "GET", &format!("{lesson}/export"), &Value::Null);
    let mut archive = tar::Archive::new(&*files.body);
    let names = archive
        .entries()
        .unwrap()
        .map(|entry| entry.unwrap().path().unwrap().display().to_string());
    let names: Vec<String> = names.collect();
    for file in ["stack.yaml", "hello/handler.py", "dice/handler.py"] {
        assert!(names.contains(&format!("{code}/ada-29/{file}")), "{names:?}");
    }

    nodes.change(0, "DELETE", &format!("{lesson}?work=remove"), &Value::Null);
    let remaining = nodes.list(0, "/api/v1/functions");
    assert_eq!((remaining.len(), &remaining[0]["name"]), (1, &json!("dice")));
    assert_rejected(
        &mut nodes,
        &seventh,
        ("GET", "/api/v1/functions"),
        &Value::Null,
        (401, ""),
    );
    assert_rejected(
        &mut nodes,
        &visitor,
        join_route,
        &join(&code, "Ada 7"),
        (404, "two words"),
    );
    ids.into_iter().for_each(node::traces::forget_secrets);
}
