//! Sends a request to every route as a pupil and as a visitor, and searches the responses for the teacher's work.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::functions::images::HeldImage;
use serde_json::{Value, json};
use tests::{demo::Client, in_process::Nodes, portal::PAGES, reserved::Reserved};

use super::succeed;
use crate::{lessons::pupil_client, running};

/// The controller's routes. One of its own tests keeps this file complete.
const ROUTE_TABLE: &str = include_str!("../../../../controller/tests/golden/routes.txt");

/// The routes that gateways serve, and the pages that [`PAGES`] has only for a fixed function.
const OTHER_ROUTES: [(&str, &str); 6] = [
    ("GET", "/function/{name}.{namespace}"),
    ("POST", "/function/{name}.{namespace}"),
    ("POST", "/map/{name}.{namespace}"),
    ("GET", "/kv/{*key}"),
    ("GET", "/ui/functions/{namespace}/{name}"),
    ("GET", "/ui/functions/{namespace}/{name}/code"),
];

const MARKERS: [&str; 12] = [
    "marker-code",
    "marker-file",
    "marker-variable",
    "marker-secret",
    "marker-key",
    "marker-value",
    "marker-queued",
    "printed marker-log",
    "marker-error",
    "marker-image",
    "marker-digest",
    "marker-function",
];

/// The teacher's functions with source code, as namespaces and names. Pupils may know only the first one's name.
const FUNCTIONS: [(&str, &str); 2] = [("openfaas-fn", "marks"), ("staff", "marker-function")];

/// The teacher's image. Its registry is a closed local port.
const IMAGE: &str = "127.0.0.1:1/marker-image:latest";

/// The id of a visitor's failed call to each function.
const CALL_ID: &str = "failed-call";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Request {
    method: &'static str,
    /// The route's pattern.
    route: &'static str,
    address: String,
    body: String,
}

/// The routes on which each marker came back.
type Found = BTreeMap<&'static str, BTreeSet<String>>;

fn plant_markers(nodes: &mut Nodes) {
    nodes.change(0, "POST", "/system/namespaces", &json!({"name": "staff"}));
    for (namespace, name) in FUNCTIONS {
        let secret = json!({"name": "marker-secret", "namespace": namespace, "value": "marker-secret-value"});
        nodes.change(0, "POST", "/system/secrets", &secret);
        let function = json!({
            "service": name,
            "namespace": namespace,
            "labels": {"bramble.public": "true"},
            "annotations": {"com.openfaas.retry.attempts": "1"},
            "envVars": {"password": "marker-variable", "print": "marker-log"},
            "secrets": ["marker-secret"],
            "source": {"runtime": "python", "files": {"handler.py": "# marker-code, first version"}},
        });
        nodes.change(0, "POST", "/system/functions", &function);
        let (path, full_name) = (
            format!("/api/v1/functions/{namespace}/{name}"),
            format!("{name}.{namespace}"),
        );
        let files = json!({"files": {"handler.py": "# marker-code", "marker-file.txt": ""}});
        nodes.change(0, "PUT", &format!("{path}/source"), &files);
        nodes.change(0, "PUT", &format!("{path}/kv/marker-key"), &json!("marker-value"));
        nodes.wait("a replica", |nodes| nodes.invoke(0, &full_name).then_some(()));
        let queue = format!("/async-function/{full_name}");
        nodes.change(0, "POST", &queue, &json!("raise marker-queued"));
        nodes.wait("the error to be recorded", |nodes| {
            nodes.request(0, "POST", &format!("/function/{full_name}"), &json!("raise"));
            let function = nodes.request(0, "GET", &path, &Value::Null);
            function.text().contains("marker-error").then_some(())
        });
        let visitor = nodes.visitor(0).with("x-call-id", CALL_ID);
        nodes.request_as(
            &visitor,
            "POST",
            &format!("/function/{full_name}"),
            &json!("raise"),
        );
    }
    let image = HeldImage {
        id: "sha256:marker-digest".to_owned(),
        content: "sha256:content".to_owned(),
        platform: "linux/arm64".parse().unwrap(),
        size_bytes: 1000,
        created: 1,
        names: [IMAGE.to_owned()].into(),
        digests: [].into(),
        brought: None,
        page_bytes: None,
        health_check: None,
    };
    nodes.set_images(0, vec![image]);
    let function = json!({"service": "report", "image": IMAGE});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the image to be listed", |nodes| {
        let images = json!(nodes.list(0, "/api/v1/images")).to_string();
        images.contains("marker-digest").then_some(())
    });
}

/// Returns requests for every route that refer to the teacher's work. `code` is the class's join code.
fn requests(nodes: &mut Nodes, code: &str) -> BTreeSet<Request> {
    let table = ROUTE_TABLE.lines().skip(1).filter_map(|line| {
        let mut columns = line.split('|').map(str::trim);
        columns.next().zip(columns.next())
    });
    let pages = PAGES.iter().filter_map(|page| page.path.split('#').next());
    let routes = Vec::from_iter(table.chain(OTHER_ROUTES).chain(pages.map(|path| ("GET", path))));
    assert!(routes.len() > 250, "the route table was not read");
    let node = crate::name(&nodes.up(0)[0]);
    let mut requests = BTreeSet::new();
    for (namespace, name) in FUNCTIONS {
        let full_name = format!("{name}.{namespace}");
        let call = nodes.list(0, &format!("/api/v1/calls?function={full_name}"))[0]["number"].to_string();
        let source = format!("/api/v1/functions/{namespace}/{name}/source");
        let version = nodes.request(0, "GET", &source, &Value::Null).json()["version"].to_string();
        for &(method, route) in &routes {
            let name_in_path = if route.contains("/nodes/") {
                &node
            } else if route.contains("/namespace") {
                namespace
            } else {
                name
            };
            let path = route
                .replace("{namespace}", namespace)
                .replace("{name}", name_in_path)
                .replace("{*path}", &full_name)
                .replace("{code}", code)
                .replace("{version}", &version)
                .replace("{number}", &call)
                .replace("{call}", CALL_ID)
                .replace("{file}", "marker-file.txt")
                .replace("{*key}", "marker-key")
                .replace(['{', '}', '*'], "");
            let body = match method {
                "GET" => String::new(),
                _ if route.contains("function/") || route.starts_with("/map/") => {
                    json!(["raise"]).to_string()
                }
                _ => json!({"service": name, "functionName": name, "name": name, "namespace": namespace})
                    .to_string(),
            };
            let query = format!("?namespace={namespace}&name={name}&key=marker-key&tail=10");
            for address in [format!("{path}{query}"), path] {
                requests.insert(Request {
                    method,
                    route,
                    address,
                    body: body.clone(),
                });
            }
        }
    }
    requests
}

/// Adds the markers in `response` to `found`, unless the response only repeats them.
fn search(found: &mut Found, request: &Request, response: &str) {
    let sent = format!("{} {}", request.address, request.body);
    for marker in MARKERS {
        if response.contains(marker) && !sent.contains(marker) {
            let route = format!("{} {}", request.method, request.route);
            found.entry(marker).or_default().insert(route);
        }
    }
}

/// Sends `requests` with `client`. Finally removes its `user`, which ends the event streams.
fn walk(nodes: &mut Nodes, client: &Client, user: Option<&str>, requests: &[&Request]) -> Found {
    let (mut found, mut streams) = (Found::new(), Vec::new());
    for &request in requests {
        if request.method == "GET" {
            let stream = nodes.follow(client, &request.address);
            let kind = stream.headers.get("content-type");
            if kind.is_some_and(|kind| kind == "text/event-stream") {
                streams.push((request, stream));
                continue;
            }
        }
        let response = nodes.request_bytes(client, request.method, &request.address, request.body.clone());
        let text = format!("{:?} {}", response.headers, response.text());
        search(&mut found, request, &text);
    }
    if let Some(user) = user {
        assert!(streams.len() >= 2, "{user} did not get the event streams");
        nodes.advance(Duration::from_secs(2));
        let session = succeed(nodes, client, "GET", "/api/v1/session", &Value::Null);
        assert!(session.to_string().contains(user), "{user} was signed out");
        nodes.change(0, "DELETE", &format!("/api/v1/users/{user}"), &Value::Null);
    }
    for (request, stream) in streams {
        search(&mut found, request, &nodes.rest(&stream).concat());
    }
    found
}

#[test]
fn teachers_work_does_not_leak_to_a_pupil_or_a_visitor_through_any_route() {
    let mut nodes = running(1);
    let public_port = Reserved::new();
    let gateway = json!({"public_port": public_port.address.port()});
    nodes.change(0, "PUT", "/api/v1/gateway", &gateway);
    let class = json!({"title": "7b", "private": true});
    let class = nodes.request(0, "POST", "/api/v1/lessons", &class).json();
    let (visitor, code) = (nodes.visitor(0), class["code"].as_str().unwrap());
    let join = json!({"code": code, "name": "Ada"});
    let joined = nodes.request_as(&visitor, "POST", "/api/v1/join", &join);
    let ada = pupil_client(&nodes, 0, &joined);
    plant_markers(&mut nodes);
    let requests = requests(&mut nodes, code);
    let all = Vec::from_iter(&requests);

    // Without these checks, a walk that reaches nothing would pass.
    let own = json!({
        "service": "hello",
        "namespace": "ada",
        "source": {"runtime": "python", "files": {"handler.py": "# by Ada"}},
    });
    succeed(&mut nodes, &ada, "POST", "/system/functions", &own);
    let source = nodes.get(&ada, "/api/v1/functions/ada/hello/source");
    assert!(source.text().contains("# by Ada"), "the pupil is not signed in");
    let functions = nodes.get(&ada, "/api/v1/functions");
    assert!(functions.text().contains(r#""marks""#));
    let account = json!({"name": "teacher", "password": "purple rain", "role": "admin"});
    nodes.change(0, "POST", "/api/v1/users", &account);
    let teacher = nodes.signed_in(0, "teacher", "purple rain");
    let reads = Vec::from_iter(requests.iter().filter(|request| request.method == "GET"));
    let seen = walk(&mut nodes, &teacher, Some("teacher"), &reads);
    let unseen = Vec::from_iter(MARKERS.iter().filter(|marker| !seen.contains_key(*marker)));
    assert!(unseen.is_empty(), "the walk does not reach {unseen:?}");
    let lookup = "GET /api/v1/functions/{namespace}/{name}/errors/{call}";
    assert!(
        seen["marker-error"].contains(lookup),
        "the walk does not reach {lookup}"
    );

    let copy = json!({"service": "copy", "namespace": "ada", "image": IMAGE});
    let deployed = nodes.request_as(&ada, "POST", "/system/functions", &copy);
    let outside = Client::new(&format!("http://{}", public_port.address));
    let calls = Vec::from_iter(
        requests
            .iter()
            .filter(|request| request.route.starts_with("/function/")),
    );
    let mut leaks = BTreeMap::from([
        ("visitor", walk(&mut nodes, &visitor, None, &all)),
        ("public port", walk(&mut nodes, &outside, None, &calls)),
        ("pupil", walk(&mut nodes, &ada, Some("ada"), &all)),
    ]);
    leaks.retain(|_, found| !found.is_empty());
    assert!(leaks.is_empty(), "{leaks:#?}");
    assert_eq!(deployed.status, 403, "the pupil deployed the teacher's image");

    // The metrics port is not open to the network, and names functions for whoever runs the Pi.
    let metrics = nodes.metrics(0).replace("marker-function", "");
    assert!(!metrics.contains("marker-"), "{metrics}");
}
