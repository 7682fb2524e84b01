//! Tests who can return under a pupil's name on a shared device, and when new names need approval.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tests::{
    demo::{Client, TestResponse},
    in_process::Nodes,
};

use crate::running;

const SECRET: [&str; 3] = ["cat", "moon", "crown"];
const OTHER: [&str; 3] = ["moon", "cat", "crown"];

/// A browser on a class's join page.
struct Device {
    code: String,
    cookies: BTreeMap<String, String>,
}

impl Device {
    fn new(code: &str) -> Self {
        Self {
            code: code.to_owned(),
            cookies: BTreeMap::new(),
        }
    }

    fn client(&self, nodes: &Nodes) -> Client {
        let cookies = self.cookies.iter().map(|(name, value)| format!("{name}={value}"));
        let browser = nodes.visitor(0).with("sec-fetch-site", "same-origin");
        browser.with("cookie", &Vec::from_iter(cookies).join("; "))
    }

    fn store_cookies(&mut self, response: &TestResponse) {
        for cookie in response.headers.get_all("set-cookie") {
            let (cookie, _) = cookie.to_str().unwrap().split_once(';').unwrap();
            let (name, value) = cookie.split_once('=').unwrap();
            self.cookies.insert(name.to_owned(), value.to_owned());
        }
    }

    /// Joins or returns as `name`, with the additional fields in `body`. Returns "joined", "waiting", the prompt, or
    /// the error's id.
    fn join(&mut self, nodes: &mut Nodes, name: &str, mut body: Value) -> String {
        (body["code"], body["name"], body["again"]) = (json!(self.code), json!(name), json!(true));
        let response = nodes.request_as(&self.client(nodes), "POST", "/api/v1/join", &body);
        self.store_cookies(&response);
        let body = response.json();
        let outcome = match response.status.as_u16() {
            200 => Some("joined"),
            202 => body["prompt"].as_str().or(Some("waiting")),
            _ => body["error_i18n"]["id"].as_str(),
        };
        outcome.unwrap().to_owned()
    }

    fn sign_out(&mut self, nodes: &mut Nodes) {
        let response = nodes.request_as(&self.client(nodes), "POST", "/ui/sign-out", &Value::Null);
        assert_eq!(response.status, 303);
        self.store_cookies(&response);
    }
}

/// Creates a class without saying whether it is private, and returns its code.
fn create_class(nodes: &mut Nodes) -> String {
    let class = nodes.request(0, "POST", "/api/v1/lessons", &json!({})).json();
    assert_eq!(class["private"], true);
    class["code"].as_str().unwrap().to_owned()
}

/// Approves the only waiting request, and returns its reason.
fn approve(nodes: &mut Nodes, code: &str) -> Value {
    let path = format!("/api/v1/lessons/{code}/requests");
    let requests = nodes.list(0, &path);
    assert_eq!(requests.len(), 1, "{requests:?}");
    nodes.change(
        0,
        "POST",
        &format!("{path}/approve"),
        &json!({"ids": [requests[0]["id"]]}),
    );
    requests[0]["reason"].clone()
}

fn restart(nodes: &mut Nodes, code: &str) {
    nodes.unplug(0);
    nodes.power_on(0);
    nodes.wait("joining to work", |nodes| {
        let sent = nodes.send(
            &nodes.visitor(0),
            "POST",
            "/api/v1/join/class",
            &json!({"code": code}),
        );
        nodes
            .wait_for_response(sent)
            .filter(|response| response.status == 200)
    });
    nodes.wait_for_up(0, 1);
}

#[test]
fn returning_on_a_shared_device_takes_the_pupils_pictures() {
    let nodes = &mut running(1);
    let code = create_class(nodes);
    let tablet = &mut Device::new(&code);
    let (prompt, secret) = (|| json!({"prompt": true}), || json!({"pictures": SECRET}));
    assert_eq!(tablet.join(nodes, "Ada", prompt()), "choose");
    assert_eq!(
        tablet.join(nodes, "Ada", json!({"pictures": ["cat", "cat", "car"]})),
        "lessons.pictures-repeated"
    );
    assert_eq!(tablet.join(nodes, "Ada", secret()), "joined");
    assert_eq!(tablet.join(nodes, "Ada", prompt()), "joined");

    tablet.sign_out(nodes);
    assert_eq!(tablet.join(nodes, "Ada", prompt()), "enter");
    assert_eq!(tablet.join(nodes, "Ada", json!({})), "waiting");
    assert_eq!(tablet.join(nodes, "Ada", secret()), "joined");

    // Ben's client knows nothing of pictures, so he cannot return without approval. He then gets to choose some.
    assert_eq!(tablet.join(nodes, "Ben", json!({})), "joined");
    assert_eq!(tablet.join(nodes, "Ada", prompt()), "enter");
    assert_eq!(tablet.join(nodes, "Ada", secret()), "joined");
    assert_eq!(tablet.join(nodes, "Ben", secret()), "waiting");
    assert_eq!(approve(nodes, &code), "no_pictures");
    assert_eq!(tablet.join(nodes, "Ben", prompt()), "choose");
    assert_eq!(tablet.join(nodes, "Ben", json!({"pictures": OTHER})), "joined");
    assert_eq!(
        tablet.join(nodes, "Ben", prompt()),
        "enter",
        "an approval is used once"
    );

    let forgotten = json!({"forgotten": true, "pictures": SECRET});
    assert_eq!(tablet.join(nodes, "Ben", forgotten.clone()), "waiting");
    approve(nodes, &code);
    assert_eq!(tablet.join(nodes, "Ben", forgotten), "joined");
    assert_eq!(tablet.join(nodes, "Ben", secret()), "joined");

    let laptop = &mut Device::new(&code);
    assert_eq!(laptop.join(nodes, "Ada", secret()), "waiting");
    assert_eq!(approve(nodes, &code), "new_device");
    assert_eq!(laptop.join(nodes, "Ada", prompt()), "enter");
    assert_eq!(laptop.join(nodes, "Ada", secret()), "joined");
    assert_eq!(laptop.join(nodes, "Ada", prompt()), "joined");

    let devices = format!("/api/v1/lessons/{code}/pupils/ada/devices");
    nodes.change(0, "DELETE", &devices, &Value::Null);
    assert_eq!(tablet.join(nodes, "Ada", secret()), "waiting");
    approve(nodes, &code);
    assert_eq!(tablet.join(nodes, "Ada", prompt()), "choose");
}

#[test]
fn five_wrong_guesses_need_approval_even_across_a_restart() {
    let nodes = &mut running(1);
    let code = create_class(nodes);
    let tablet = &mut Device::new(&code);
    assert_eq!(tablet.join(nodes, "Ada", json!({"pictures": SECRET})), "joined");
    tablet.sign_out(nodes);
    for guess in 1..=5 {
        let outcome = tablet.join(nodes, "Ada", json!({"pictures": OTHER}));
        assert_eq!(outcome, "lessons.wrong-pictures");
        if guess == 3 {
            restart(nodes, &code);
        }
    }
    assert_eq!(tablet.join(nodes, "Ada", json!({"pictures": SECRET})), "waiting");
    assert_eq!(approve(nodes, &code), "no_pictures");
    assert_eq!(tablet.join(nodes, "Ada", json!({"prompt": true})), "choose");
}

#[test]
fn new_names_wait_for_approval_after_the_first_day() {
    let nodes = &mut running(1);
    let code = create_class(nodes);
    restart(nodes, &code);
    let (tablet, class) = (&mut Device::new(&code), format!("/api/v1/lessons/{code}"));
    assert_eq!(tablet.join(nodes, "Ada", json!({})), "waiting");
    assert_eq!(
        nodes.request(0, "GET", &class, &Value::Null).json()["pupils"],
        json!({})
    );
    assert_eq!(approve(nodes, &code), "new_name");
    assert_eq!(Device::new(&code).join(nodes, "Ada", json!({})), "waiting");
    assert_eq!(tablet.join(nodes, "Ben", json!({})), "waiting");
    assert_eq!(tablet.join(nodes, "Ada", json!({})), "joined");
}

#[test]
fn approving_everyone_does_not_let_a_classmate_in() {
    let nodes = &mut running(1);
    let code = create_class(nodes);
    let approve_all = |nodes: &mut Nodes| {
        let path = format!("/api/v1/lessons/{code}/requests");
        let body = json!({"ids": [nodes.list(0, &path)[0]["id"]]});
        nodes.change(0, "POST", &format!("{path}/approve?skip_disputed=true"), &body);
    };
    let (adas, bens) = (&mut Device::new(&code), &mut Device::new(&code));
    assert_eq!(adas.join(nodes, "Ada", json!({"pictures": SECRET})), "joined");
    assert_eq!(bens.join(nodes, "Ben", json!({"pictures": OTHER})), "joined");
    for (body, outcome) in [
        (json!({"prompt": true}), "enter"),
        (json!({"forgotten": true, "pictures": OTHER}), "waiting"),
    ] {
        assert_eq!(bens.join(nodes, "Ada", body.clone()), "waiting");
        approve_all(nodes);
        assert_eq!(bens.join(nodes, "Ada", body), outcome);
    }
}
