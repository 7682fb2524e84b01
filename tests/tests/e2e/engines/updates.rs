//! Updates of real replicas while clients are calling them.

use std::{
    sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    thread,
};

use serde_json::{Value, json};
use tests::demo::{Client, Demo};

const CALLS: u32 = 10_000;

/// Deploys a new version.
fn update(demo: &Demo, function: &Value) {
    let response = demo
        .client()
        .send("PUT", "/system/functions", function.to_string());
    assert_eq!(response.status, 202, "{}", response.text());
}

/// Waits until all replicas run the function's current version.
fn wait_for_update(demo: &Demo, name: &str) {
    demo.wait("all replicas to be updated", || {
        let function = demo.function(name);
        let mut placements = function["placements"].as_array()?.iter();
        let is_new =
            |replica: &Value| replica["phase"] == "ready" && replica["version"] == function["version"];
        placements.all(is_new).then_some(())
    });
}

mod long {
    use super::*;

    #[test]
    fn calls_succeed_during_updates_when_only_one_replica_fits() {
        let demo = Demo::builder().nodes(1).start();
        let function = |image: &str, version: u32| {
            json!({
                "service": "busy",
                "image": format!("bramble/{image}:latest"),
                "envVars": {"VERSION": version.to_string()},
                // Request more than half of the Pi's available memory, so that only one replica fits.
                "requests": {"memory": "500Mi"},
            })
        };
        demo.deploy(function("caesar", 0));
        let (calls, is_updated) = (AtomicU32::new(0), AtomicBool::new(false));
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let client = Client::new(&demo.portal);
                    while calls.fetch_add(1, Relaxed) < CALLS || !is_updated.load(Relaxed) {
                        let response = client.post("/function/busy", "hello");
                        assert_eq!(response.status, 200, "{}", response.text());
                    }
                });
            }
            for (image, version) in [("caesar", 1), ("caesar", 2), ("base64", 3), ("caesar", 4)] {
                update(&demo, &function(image, version));
                wait_for_update(&demo, "busy");
            }
            is_updated.store(true, Relaxed);
        });
    }

    #[test]
    fn failed_update_is_reported_and_the_old_version_keeps_serving() {
        let demo = Demo::builder().nodes(1).start();
        let function = |variables: Value| {
            json!({
                "service": "env",
                "image": "bramble/env:latest",
                "envVars": variables,
                "requests": {"memory": "500Mi"},
            })
        };
        demo.deploy(function(json!({"VERSION": "old"})));
        // `jwt_auth` makes this version's watchdog exit immediately.
        update(&demo, &function(json!({"VERSION": "new", "jwt_auth": "true"})));
        let sentences = demo.wait("the reason", || {
            let sentences = demo.function("env")["sentences"].to_string();
            // The node has no room for both versions, so the update is given up instead of being retried.
            sentences
                .contains("serves until the next deployment")
                .then_some(sentences)
        });
        assert!(
            sentences.contains("1 of 1 replica is ready.") && sentences.contains("jwt_auth"),
            "{sentences}"
        );
        let response = demo.client().get("/function/env").text();
        assert!(response.contains("VERSION=old"), "{response}");

        update(&demo, &function(json!({"VERSION": "better"})));
        wait_for_update(&demo, "env");
        let response = demo.client().get("/function/env").text();
        assert!(response.contains("VERSION=better"), "{response}");
    }
}
