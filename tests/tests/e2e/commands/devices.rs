//! Tests the commands that allow functions to use a node's hardware devices.

use serde_json::json;
use tests::demo::wait_for;

use super::operator::{Operator, two_nodes};

#[test]
fn commands_explain_why_a_gpio_function_cannot_be_placed() {
    let demo = two_nodes();
    let operator = Operator::new();
    operator.log_in(&demo);
    let node = demo.node_names().remove(0);

    let out = operator.succeeds(&format!("nodes devices {node}"));
    assert_eq!(
        out,
        format!(
            "{node} has no devices available to functions.\nFunctions cannot use any devices on {node}.\n"
        )
    );

    operator.succeeds("store deploy blink");
    let reason = wait_for("a reason", || {
        let reason = operator.succeeds("why blink");
        reason.contains("cannot be placed").then_some(reason)
    });
    assert!(reason.contains("install Docker on it"), "{reason}");

    // The devices are allowed but missing, so the function keeps waiting.
    let out = operator.succeeds(&format!("nodes devices {node} --allow i2c,gpio"));
    assert!(
        out.contains(&format!("Functions can use gpio, i2c on {node}")),
        "{out}"
    );
    assert!(out.contains("Currently unavailable: gpio, i2c."), "{out}");
    let info = demo
        .nodes()
        .into_iter()
        .find(|info| info["name"] == *node)
        .unwrap();
    assert_eq!(
        (&info["devices"], &info["devices_allowed"]),
        (&json!([]), &json!(["gpio", "i2c"]))
    );
    assert!(
        demo.function("blink")["placements"]
            .as_array()
            .unwrap()
            .is_empty()
    );
    let activity = demo.client().get("/api/v1/activity").text();
    assert!(
        activity.contains(&format!("Functions can now use gpio, i2c on {node}.")),
        "{activity}"
    );

    let out = operator.succeeds(&format!("nodes devices {node} --none"));
    assert!(
        out.contains(&format!("Functions cannot use any devices on {node}.")),
        "{out}"
    );

    let put = |name: &str, body| {
        demo.client()
            .send("PUT", &format!("/api/v1/nodes/{name}/devices"), body)
    };
    let response = put(&node, r#"{"allow":["gpu"]}"#);
    assert_eq!(response.status, 400);
    assert!(
        response
            .text()
            .contains("unknown device `gpu`; known devices are gpio, i2c"),
        "{}",
        response.text()
    );
    assert_eq!(put(&node, "{}").status, 400, "the `allow` field is required");
    assert_eq!(put("pi-9", r#"{"allow":[]}"#).status, 404);
    let result = operator.run(&format!("nodes devices {node} --allow gpu"));
    assert_eq!(result.code, 2, "{}", result.err);
    let result = operator.run("nodes devices pi-9");
    assert_eq!(result.code, 5, "{}", result.err);

    let result = operator.run("deploy --image bramble/env --name x --annotation bramble.devices=gpio,lamp");
    assert_eq!(result.code, 1, "{}", result.err);
    assert!(result.err.contains("unknown device `lamp`"), "{}", result.err);
}
