//! The read-only link to the projector page.

use serde_json::{Value, json};

use crate::{assert_status, deploy_and_wait, running};

const LINK: &str = "/api/v1/show-link";

/// The maximum number of concurrent viewers that use the link.
const MAX_GUESTS: usize = 64;

fn keys(object: &Value) -> Vec<&str> {
    let mut keys: Vec<&str> = object.as_object().unwrap().keys().map(String::as_str).collect();
    keys.sort_unstable();
    keys
}

fn stream_of(code: &Value) -> String {
    format!("/api/v1/show/{}", code.as_str().unwrap())
}

#[test]
fn projector_link_gives_limited_access_and_can_be_revoked() {
    let mut nodes = running(1);
    let (admin, guest) = (nodes.admin(0), nodes.visitor(0));
    let function = json!({"service": "env", "image": "bramble/env:latest", "envVars": {"WORD": "hidden"}});
    deploy_and_wait(&mut nodes, &function);
    let lesson = nodes
        .request(0, "POST", "/api/v1/lessons", &json!({"private": false}))
        .json();
    let lesson = lesson["code"].as_str().unwrap();
    assert_eq!(nodes.get(&admin, LINK).json(), json!({}));
    assert_eq!(
        nodes.get(&guest, "/ui/show?code=").status,
        403,
        "an empty code is rejected"
    );
    let [replaced, stream] =
        [(); 2].map(|()| stream_of(&nodes.request(0, "POST", LINK, &Value::Null).json()["code"]));
    assert_eq!(nodes.get(&guest, &replaced).status, 403);

    let pages: Vec<_> = (0..MAX_GUESTS).map(|_| nodes.follow(&guest, &stream)).collect();
    let scene = nodes.event(&pages[0], "scene", |_| true);
    assert_eq!(
        keys(&scene),
        [
            "class",
            "functions",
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
    assert_eq!(nodes.get(&guest, &stream).status, 503);
    assert_eq!(
        nodes.follow(&admin, "/api/v1/events").status,
        200,
        "guests do not lock users out"
    );

    assert_status(&mut nodes, "DELETE", LINK, &Value::Null, 204);
    for page in &pages {
        let sent = nodes.rest(page).concat() + &scene.to_string();
        for private in ["hidden", "127.0.0.1", lesson, "event: nodes", "event: activity"] {
            assert!(!sent.contains(private), "{private} in {sent}");
        }
    }

    let statuses: Vec<_> = (0..60)
        .map(|_| nodes.get(&guest, &stream).status.as_u16())
        .collect();
    assert_eq!((statuses[0], statuses[59]), (403, 429));
    let joined = nodes.request_as(
        &guest,
        "POST",
        "/api/v1/join",
        &json!({"code": lesson, "name": "Ada"}),
    );
    assert_eq!(joined.status, 200, "invalid links do not lock pupils out");
}

#[test]
fn class_projector_link_shows_only_pupils_of_that_class() {
    let mut nodes = running(1);
    let (admin, guest) = (nodes.admin(0), nodes.visitor(0));
    let classes = [("7b", "ada"), ("8a", "ben")].map(|(title, pupil)| {
        let code = nodes
            .request(
                0,
                "POST",
                "/api/v1/lessons",
                &json!({"title": title, "private": false}),
            )
            .json()["code"]
            .take();
        nodes.request_as(
            &guest,
            "POST",
            "/api/v1/join",
            &json!({"code": code, "name": pupil}),
        );
        let function = json!({"service": "env", "namespace": pupil, "image": "bramble/env:latest"});
        assert_status(&mut nodes, "POST", "/system/functions", &function, 202);
        (title, pupil, code.as_str().unwrap().to_owned())
    });
    let links = nodes.request(0, "POST", LINK, &Value::Null).json();
    let without_class = nodes.follow(&guest, &stream_of(&links["code"]));
    assert_eq!(
        nodes.event(&without_class, "scene", |_| true)["functions"],
        json!({})
    );

    for (title, pupil, code) in &classes {
        let link = stream_of(&links["classes"][code]);
        for (client, path) in [(&guest, &link), (&admin, &format!("/api/v1/lessons/{code}/show"))] {
            let page = nodes.follow(client, path);
            let scene = nodes.event(&page, "scene", |_| true);
            assert_eq!(scene["class"]["title"], *title);
            assert_eq!(keys(&scene["functions"]), [format!("env.{pupil}")]);
            assert!(!scene.to_string().contains(code.as_str()));
        }
        nodes.change(0, "DELETE", &format!("/api/v1/lessons/{code}"), &Value::Null);
        assert_eq!(nodes.get(&guest, &link).status, 403);
    }
}
