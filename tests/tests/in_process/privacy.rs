//! Private classes and tasks: what classmates, other users and visitors can find out.

mod walk;

use std::time::Duration;

use serde_json::{Value, json};
use tests::{demo::Client, in_process::Nodes};

use crate::{lessons::pupil_client, running};

const HELLO: &str = "/api/v1/functions/ada/hello";

/// The kinds of private data that the pupil Ada and the teacher store. Each stored item contains `marker-KIND`, so that
/// a leak can be found in responses.
const MARKERS: [&str; 11] = [
    "code", "old", "file", "variable", "secret", "key", "value", "body", "error", "answer", "draft",
];

const EVENTS: &str = "/api/v1/events";

struct School {
    nodes: Nodes,
    /// The join code of the class that Ada and Ben are in.
    code: String,
    ada: Client,
    ben: Client,
    /// A pupil in another class.
    cleo: Client,
}

fn succeed(nodes: &mut Nodes, client: &Client, method: &str, path: &str, body: &Value) -> Value {
    let response = nodes.request_as(client, method, path, body);
    assert!(
        response.status.is_success(),
        "{method} {path}: {}",
        response.text()
    );
    response.json()
}

/// Starts two nodes with two private classes. Ada runs `hello` and `main`, and Ben runs `caller`.
fn school() -> School {
    let mut nodes = running(2);
    let [code, other] = ["7b", "8a"].map(|title| {
        let class = nodes.request(
            0,
            "POST",
            "/api/v1/lessons",
            &json!({"title": title, "private": true}),
        );
        class.json()["code"].as_str().unwrap().to_owned()
    });
    let [ada, ben, cleo] = [("Ada", &code), ("Ben", &code), ("Cleo", &other)].map(|(name, code)| {
        let (visitor, join) = (nodes.visitor(1), json!({"code": code, "name": name}));
        let response = nodes.request_as(&visitor, "POST", "/api/v1/join", &join);
        pupil_client(&nodes, 1, &response)
    });
    for (pupil, namespace, name) in [
        (&ada, "ada", "hello"),
        (&ada, "ada", "main"),
        (&ben, "ben", "caller"),
    ] {
        let function = json!({
            "service": name,
            "namespace": namespace,
            "annotations": {"com.openfaas.retry.attempts": "1"},
            "envVars": {"colour": if namespace == "ada" { "marker-variable" } else { "teal" }},
            "source": {"runtime": "python", "files": {"handler.py": if namespace == "ada" { "# marker-old" } else { "pass" }}},
        });
        succeed(&mut nodes, pupil, "POST", "/system/functions", &function);
        let full_name = format!("{name}.{namespace}");
        nodes.wait("a replica", |nodes| nodes.invoke(1, &full_name).then_some(()));
    }
    School {
        nodes,
        code,
        ada,
        ben,
        cleo,
    }
}

fn user(nodes: &mut Nodes, name: &str, role: &str) -> Client {
    let user = json!({"name": name, "password": "purple rain", "role": role});
    nodes.change(0, "POST", "/api/v1/users", &user);
    nodes.signed_in(1, name, "purple rain")
}

fn plant_markers(nodes: &mut Nodes, ada: &Client) {
    let files = json!({"files": {"handler.py": "# marker-code", "marker-file.txt": ""}});
    succeed(nodes, ada, "PUT", &format!("{HELLO}/source"), &files);
    succeed(
        nodes,
        ada,
        "PUT",
        &format!("{HELLO}/kv/marker-key"),
        &json!("marker-value"),
    );
    let draft = json!({"source": {"runtime": "python", "files": {"handler.py": "# marker-draft"}}});
    succeed(nodes, ada, "PUT", "/api/v1/drafts/ada/laptop", &draft);
    let secret = json!({"name": "marker-secret", "namespace": "ada", "value": "x"});
    succeed(nodes, ada, "POST", "/system/secrets", &secret);
    let task = json!({
        "service": "greet",
        "annotations": {"bramble.task": "true"},
        "source": {"runtime": "python", "files": {"README.md": "# Greet", "handler.py": "pass", "teacher/answer.py": "# marker-answer"}},
    });
    nodes.change(0, "POST", "/system/functions", &task);
    succeed(
        nodes,
        ada,
        "POST",
        "/async-function/hello.ada",
        &json!("raise marker-body"),
    );
    nodes.wait("an event about the error", |nodes| {
        nodes.request_as(ada, "POST", "/function/hello.ada", &json!("raise"));
        let events = json!(nodes.list(0, "/api/v1/activity")).to_string();
        events.contains("marker-error").then_some(())
    });
}

/// Returns the URLs that could leak Ada's function or the teacher's task: every GET route of the API, and the related
/// portal pages.
fn addresses(nodes: &mut Nodes, code: &str) -> Vec<String> {
    let routes = nodes.request(0, "GET", "/openapi.json", &Value::Null).json();
    let routes = routes["paths"].as_object().unwrap().iter();
    let paths = routes.filter(|(_, methods)| methods["get"].is_object());
    let pages = [
        "/ui/",
        "/ui/functions/{namespace}/{name}",
        "/ui/functions/{namespace}/{name}/code",
    ];
    let paths: Vec<&str> = paths.map(|(path, _)| path.as_str()).chain(pages).collect();
    let call = nodes.list(0, "/api/v1/calls")[0]["number"].to_string();
    let node = crate::name(&nodes.up(0)[0]);
    let mut addresses = Vec::new();
    for (namespace, name) in [("ada", "hello"), ("openfaas-fn", "greet")] {
        let source = format!("/api/v1/functions/{namespace}/{name}/source");
        let version = nodes.request(0, "GET", &source, &Value::Null).json()["version"].to_string();
        for path in &paths {
            let name_in_path = if path.contains("/nodes/") {
                &node
            } else if path.contains("/namespace") {
                namespace
            } else {
                name
            };
            let address = path
                .replace("{namespace}", namespace)
                .replace("{name}", name_in_path)
                .replace("{code}", code)
                .replace("{version}", &version)
                .replace("{number}", &call)
                .replace("{file}", "marker-file.txt")
                .replace("{key}", "marker-key")
                .replace(['{', '}', '*'], "");
            addresses.push(format!(
                "{address}?namespace={namespace}&name={name}&key=marker-key"
            ));
            addresses.push(address);
        }
    }
    addresses.sort();
    addresses.dedup();
    addresses
}

/// Requests each of the `addresses` as the user `name`, and returns (address, response) pairs. Finally deletes the
/// user, so that open event streams end.
fn walk(nodes: &mut Nodes, name: &str, client: &Client, addresses: &[String]) -> Vec<(String, String)> {
    let stream_client = client.clone().with_timeout(Duration::from_secs(300));
    let (mut responses, mut streams) = (Vec::new(), Vec::new());
    for address in addresses {
        let path = address.split('?').next().unwrap();
        if path == EVENTS || path.ends_with("/show") {
            streams.push((address, nodes.send(&stream_client, "GET", address, &Value::Null)));
        } else {
            let text = nodes.request_as(client, "GET", address, &Value::Null).text();
            responses.push((address.clone(), text));
        }
    }
    nodes.advance(Duration::from_secs(2));
    nodes.change(0, "DELETE", &format!("/api/v1/users/{name}"), &Value::Null);
    for (address, stream) in streams {
        responses.push((address.clone(), nodes.wait_for_response(stream).unwrap().text()));
    }
    responses
}

fn mentioning<'a>(responses: &'a [(String, String)], text: &str) -> Vec<&'a str> {
    let found = responses.iter().filter(|(_, response)| response.contains(text));
    found.map(|(address, _)| address.as_str()).collect()
}

#[test]
fn pupil_work_and_model_answers_do_not_leak_through_any_route() {
    let School {
        mut nodes,
        code,
        ada,
        ben,
        cleo,
    } = school();
    plant_markers(&mut nodes, &ada);
    let addresses = addresses(&mut nodes, &code);
    let (teacher, viewer) = (
        user(&mut nodes, "teacher", "admin"),
        user(&mut nodes, "guest", "viewer"),
    );

    let everything = walk(&mut nodes, "teacher", &teacher, &addresses);
    for marker in MARKERS {
        let found = mentioning(&everything, &format!("marker-{marker}"));
        assert!(!found.is_empty(), "the walk does not reach the {marker}");
    }
    assert!(mentioning(&everything, "marker-error").contains(&EVENTS));

    for path in ["/system/logs?name=hello&namespace=ada", "/system/logs?name=greet"] {
        assert_eq!(nodes.request_as(&ben, "GET", path, &Value::Null).status, 403);
    }
    let guess = format!("/api/v1/functions?lesson={code}");
    assert_eq!(nodes.request_as(&cleo, "GET", &guess, &Value::Null).status, 403);
    assert_eq!(nodes.list(0, &guess).len(), 3);

    for (name, client) in [("ben", &ben), ("cleo", &cleo), ("guest", &viewer)] {
        let responses = walk(&mut nodes, name, client, &addresses);
        assert_eq!(mentioning(&responses, "marker-"), [""; 0], "{name}");
        // Only Ada's classmate Ben may see her name and her functions' names, which he needs to call those functions.
        let mut named = mentioning(&responses, "\"Ada\"");
        named.extend(mentioning(&responses, "main.ada"));
        assert_eq!(named.contains(&EVENTS), name == "ben", "{name}");
        assert!(name == "ben" || named.is_empty(), "{name}: {named:?}");
    }
    for node in 0..2 {
        assert!(!nodes.metrics(node).contains(".ada"));
    }

    let own = walk(&mut nodes, "ada", &ada, &addresses);
    assert!(mentioning(&own, "marker-error").contains(&EVENTS));
    assert!(!mentioning(&own, "marker-code").is_empty() && mentioning(&own, "marker-answer").is_empty());
}

#[test]
fn only_owners_receive_the_error_of_a_private_function() {
    let School {
        mut nodes, ada, ben, ..
    } = school();
    let raise = json!("raise");
    let shows_error = |nodes: &mut Nodes, client: &Client, path: &str, body: &Value| {
        let response = nodes.request_as(client, "POST", path, body);
        let text = format!("{:?} {}", response.headers, response.text());
        assert_ne!(
            text.contains("handler.py"),
            text.contains("only its owner"),
            "{path}: {text}"
        );
        text.contains("marker-error")
    };

    let key = |nodes: &mut Nodes, client: &Client, namespace: &str| {
        let path = format!("/api/v1/namespaces/{namespace}/error-key");
        succeed(nodes, client, "GET", &path, &Value::Null)["key"].clone()
    };
    assert_eq!(key(&mut nodes, &ben, "ada"), Value::Null);
    let keys = [
        (key(&mut nodes, &ada, "ada"), true),
        (key(&mut nodes, &ben, "ben"), false),
    ];
    for node in 0..2 {
        let visitor = nodes.visitor(node);
        assert!(!shows_error(&mut nodes, &visitor, "/function/hello.ada", &raise));
        for (key, is_valid) in &keys {
            let client = visitor.clone().with("x-bramble-error-key", key.as_str().unwrap());
            assert_eq!(
                shows_error(&mut nodes, &client, "/function/hello.ada", &raise),
                *is_valid
            );
        }
    }
    assert!(
        nodes
            .received()
            .iter()
            .all(|call| !call.headers.contains_key("x-bramble-error-key"))
    );

    for (pupil, caller, is_owner) in [(&ada, "main.ada", true), (&ben, "caller.ben", false)] {
        let items = json!(["raise"]);
        assert_eq!(shows_error(&mut nodes, pupil, "/map/hello.ada", &items), is_owner);
        let function = format!(
            "/api/v1/functions/{}",
            caller.rsplit('.').collect::<Vec<_>>().join("/")
        );
        let host = nodes.request(0, "GET", &function, &Value::Null).json()["placements"][0]["node"].clone();
        let host = nodes.up(0).into_iter().find(|node| node["name"] == host).unwrap();
        let replica = nodes.visitor(nodes.number(&host));
        let token = caller.split('.').next().unwrap();
        let call = format!("/system/call/~{token}?name=hello.ada");
        assert_eq!(shows_error(&mut nodes, &replica, &call, &raise), is_owner);
        assert_eq!(
            nodes.request_as(&replica, "POST", &call, &json!("hi")).text(),
            "hello"
        );
        let map = format!("/map/~{token}/hello.ada");
        assert_eq!(shows_error(&mut nodes, &replica, &map, &items), is_owner);
    }

    let queuing = ben.with("x-callback-url", "http://gateway:8080/function/caller.ben/result");
    succeed(&mut nodes, &queuing, "POST", "/async-function/hello.ada", &raise);
    let result = nodes.wait("the callback", |nodes| {
        nodes.received().into_iter().find(|call| call.path == "/result")
    });
    assert!(!format!("{result:?}").contains("handler.py"), "{result:?}");
    assert_eq!(result.headers["x-function-status"], "500");
}
