//! The call count of a function never decreases when nodes are unplugged, stopped or restarted.

use serde_json::{Value, json};
use tests::demo::Demo;

const INVOCATIONS: u32 = 20;

/// Sends a GET request and returns the JSON body. Returns `None` on failure, which can happen if the node has been
/// unplugged.
fn try_get(demo: &Demo, path: &str) -> Option<Value> {
    let response = demo.client().try_send("GET", path, "")?;
    (response.status == 200).then(|| response.json())
}

fn wait_for_count(demo: &Demo, invocations: u32) {
    demo.wait(&format!("{invocations} invocations to be counted"), || {
        let function = try_get(demo, "/system/function/env")?;
        (function["invocationCount"].as_f64() == Some(f64::from(invocations))).then_some(())
    });
}

#[test]
fn call_counts_are_kept_after_leader_loss_and_graceful_shutdown() {
    let folder = tempfile::tempdir().unwrap();
    let start = || {
        Demo::builder()
            .data(folder.path())
            .nodes(3)
            .controllers(3)
            .start()
    };
    let demo = start();
    // The demo only reports that it is ready once it can survive the loss of any node.
    let nodes = demo.nodes();
    let votes = |node: &Value| node["controller"] == true && node["votes"] == true;
    assert!(nodes.iter().all(votes), "{nodes:#?}");
    let env = json!({"service": "env", "image": "bramble/env:latest"});
    demo.deploy(env.clone());
    let leader = demo.leader();
    let leader_client = demo.node_client(&leader);
    for _ in 0..INVOCATIONS {
        assert_eq!(leader_client.get("/function/env").status, 200);
    }
    wait_for_count(&demo, INVOCATIONS);
    // The leader includes the call totals in every sync response. Once each node has started a new replica, it must
    // therefore have the totals too.
    demo.scale("env", 3);
    demo.wait_for_ready("env", 3);

    // The leader both served all the calls and holds the totals, so unplugging it loses both records at once.
    demo.plug("unplug", &leader);
    demo.wait("another leader", || {
        let nodes = try_get(&demo, "/api/v1/nodes")?;
        let current_leader = nodes.as_array()?.iter().find(|node| node["leader"] == true)?;
        (current_leader["name"] != *leader).then_some(())
    });
    wait_for_count(&demo, INVOCATIONS);
    demo.plug("plug", &leader);

    assert_eq!(demo.end(), Some(0));
    let demo = start();
    wait_for_count(&demo, INVOCATIONS);

    // A new function with the same name starts at zero.
    let remove = json!({"functionName": "env"}).to_string();
    assert_eq!(
        demo.client().send("DELETE", "/system/functions", remove).status,
        202
    );
    demo.deploy(env);
    assert_eq!(demo.client().get("/function/env").status, 200);
    wait_for_count(&demo, 1);
}
