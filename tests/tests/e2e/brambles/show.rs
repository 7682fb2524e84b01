//! Tests the read-only link to the projector page, and unplugging the demo's nodes through the API.

use serde_json::{Value, json};
use tests::{
    demo::{Client, Demo},
    following::StreamingResponse,
    table::{KEY, Table},
};

const LINK: &str = "/api/v1/show-link";

/// The maximum number of concurrent viewers that use the link.
const MAX_GUESTS: usize = 64;

fn plug(client: &Client, node: &str, pulled: bool) -> u16 {
    let body = json!({"node": node, "pulled": pulled}).to_string();
    client.send("PUT", "/api/v1/plugs", body).status.as_u16()
}

fn keys(object: &Value) -> Vec<&str> {
    let mut keys: Vec<&str> = object.as_object().unwrap().keys().map(String::as_str).collect();
    keys.sort_unstable();
    keys
}

#[test]
fn projector_link_gives_limited_access_and_can_be_revoked() {
    let demo = Demo::builder().nodes(1).engine("process").start();
    let (admin, guest) = (demo.client(), Client::new(&demo.portal));
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest", "envVars": {"WORD": "hidden"}}));
    let lesson = admin.post_json("/api/v1/lessons", &json!({})).json();
    let lesson = lesson["code"].as_str().unwrap();
    assert_eq!(admin.get(LINK).json(), json!({}));
    assert_eq!(
        guest.get("/ui/show?code=").status,
        403,
        "an empty code is rejected"
    );
    let stream = || {
        format!(
            "/api/v1/show/{}",
            admin.post(LINK, "").json()["code"].as_str().unwrap()
        )
    };
    let (replaced, stream) = (stream(), stream());
    assert_eq!(guest.get(&replaced).status, 403);

    let pages: Vec<StreamingResponse> = (0..MAX_GUESTS).map(|_| guest.follow(&stream)).collect();
    let mut events = std::iter::from_fn(|| pages[0].event());
    let (_, scene) = events.find(|(kind, _)| kind == "scene").unwrap();
    assert_eq!(
        keys(&scene),
        [
            "class",
            "functions",
            "lessons",
            "median_ms",
            "open_classes",
            "pis",
            "samples",
            "traffic"
        ]
    );
    let pi = &scene["pis"][0];
    assert_eq!(
        keys(pi),
        [
            "board",
            "calls",
            "controller",
            "cpu_percent",
            "gateway",
            "keep_on",
            "leader",
            "more",
            "name",
            "phase",
            "replicas"
        ]
    );
    assert_eq!(keys(&pi["replicas"][0]), ["calls", "function", "id", "phase"]);
    assert_eq!(
        keys(&scene["functions"]["env.openfaas-fn"]),
        ["calls", "failing", "name", "rate", "ready", "wanted"]
    );
    assert_eq!(guest.get(&stream).status, 503);
    assert_eq!(
        admin.follow("/api/v1/events").status,
        200,
        "guests do not lock users out"
    );

    assert_eq!(admin.send("DELETE", LINK, "").status, 204);
    for page in &pages {
        let sent = page.rest().concat() + &scene.to_string();
        for private in ["hidden", "127.0.0.1", lesson, "event: nodes", "event: activity"] {
            assert!(!sent.contains(private), "{private} in {sent}");
        }
    }

    let statuses: Vec<_> = (0..60).map(|_| guest.get(&stream).status.as_u16()).collect();
    assert_eq!((statuses[0], statuses[59]), (403, 429));
    let joined = guest.post_json("/api/v1/join", &json!({"code": lesson, "name": "Ada"}));
    assert_eq!(joined.status, 200, "invalid links do not lock pupils out");
}

#[test]
fn class_projector_link_shows_only_pupils_of_that_class() {
    let demo = Demo::builder().nodes(1).engine("process").start();
    let (admin, guest) = (demo.client(), Client::new(&demo.portal));
    let classes = [("7b", "ada"), ("8a", "ben")].map(|(title, pupil)| {
        let code = admin
            .post_json("/api/v1/lessons", &json!({"title": title}))
            .json()["code"]
            .clone();
        guest.post_json("/api/v1/join", &json!({"code": code, "name": pupil}));
        let function = json!({"service": "env", "namespace": pupil, "image": "bramble/env:latest"});
        assert_eq!(admin.post_json("/system/functions", &function).status, 202);
        (title, pupil, code.as_str().unwrap().to_owned())
    });
    let first_scene = |page: &StreamingResponse| {
        let mut events = std::iter::from_fn(|| page.event());
        events.find(|(kind, _)| kind == "scene").unwrap().1
    };
    let links = admin.post(LINK, "").json();
    let stream = |link: &Value| format!("/api/v1/show/{}", link.as_str().unwrap());
    let without_class = first_scene(&guest.follow(&stream(&links["code"])));
    assert_eq!(without_class["functions"], json!({}));

    for (title, pupil, code) in &classes {
        let link = stream(&links["classes"][code]);
        for page in [
            guest.follow(&link),
            admin.follow(&format!("/api/v1/lessons/{code}/show")),
        ] {
            let scene = first_scene(&page);
            assert_eq!(scene["class"]["title"], *title);
            assert_eq!(keys(&scene["functions"]), [format!("env.{pupil}")]);
            assert!(!scene.to_string().contains(code.as_str()));
        }
        assert!(
            admin
                .send("DELETE", &format!("/api/v1/lessons/{code}"), "")
                .status
                .is_success()
        );
        assert_eq!(guest.get(&link).status, 403);
    }
}

#[test]
fn nodes_can_be_plugged_in_again_while_there_is_no_leader() {
    let demo = Demo::builder().nodes(3).controllers(3).engine("process").start();
    let leader = demo.leader();
    let mut others = demo.node_names();
    others.retain(|name| *name != leader);
    let admin = demo.node_client(&leader);
    let has_leader = || admin.get("/api/v1/nodes").header(api::v1::STALE).is_empty();
    assert_eq!(plug(&admin, "../nobody", true), 404);
    others
        .iter()
        .for_each(|node| assert_eq!(plug(&admin, node, true), 204));
    assert_eq!(
        plug(&admin, &leader, true),
        409,
        "the last node cannot be unplugged"
    );
    demo.wait("the loss of quorum", || (!has_leader()).then_some(()));
    assert_eq!(plug(&admin, &others[0], false), 204);
    demo.wait("a leader", || has_leader().then_some(()));
}

#[test]
fn virtual_unplugging_is_unavailable_outside_the_demo() {
    let mut table = Table::new(1, KEY);
    table.power_on();
    let pi = &table.pis[0];
    pi.first_visit();
    let name = pi.nodes()[0]["name"].as_str().unwrap().to_owned();
    assert_eq!(plug(&pi.admin(), &name, true), 404);
    let page = pi.admin_in_portal().get("/ui/show").text();
    assert!(
        page.contains("id=\"pis\"") && !page.contains("data-plugs"),
        "{page}"
    );
}
