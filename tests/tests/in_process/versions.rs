//! Who may list a function's versions and go back to one, and what a rollback leaves alone.

use serde_json::{Value, json};

use super::{assert_status, deploy_and_wait, env, running};

const PATH: &str = "/api/v1/functions/openfaas-fn/env";

#[test]
fn only_those_who_may_change_a_function_roll_it_back_and_it_stays_protected() {
    let mut nodes = running(1);
    let (versions, rollback) = (format!("{PATH}/versions"), format!("{PATH}/rollback"));
    nodes.change(
        0,
        "POST",
        "/system/secrets",
        &json!({"name": "key", "value": "s3cret"}),
    );
    let mut function = env(1);
    function["envVars"] = json!({"PASSWORD": "swordfish"});
    function["secrets"] = json!(["key"]);
    deploy_and_wait(&mut nodes, &function);
    assert_status(&mut nodes, "POST", &rollback, &json!({}), 409);
    let patch =
        json!({"envVars": {"PASSWORD": null}, "secrets": [], "annotations": {"bramble.auth": "required"}});
    nodes.change(0, "PATCH", PATH, &patch);

    nodes.change(0, "POST", "/system/namespaces", &json!({"name": "lab"}));
    for (name, role, namespaces, status) in [
        ("vera", "viewer", Value::Null, 200),
        ("lena", "deployer", json!(["lab"]), 403),
    ] {
        let user = json!({"name": name, "password": "purple rain", "role": role, "namespaces": namespaces});
        nodes.change(0, "POST", "/api/v1/users", &user);
        let client = nodes.signed_in(0, name, "purple rain");
        let listed = nodes.get(&client, &versions);
        assert_eq!(listed.status, status, "{name}");
        assert_eq!(listed.text().contains("PASSWORD"), status == 200, "{name}");
        assert!(!listed.text().contains("swordfish"), "{name}");
        assert_eq!(
            nodes.request_as(&client, "POST", &rollback, &json!({})).status,
            403,
            "{name}"
        );
    }

    assert_status(&mut nodes, "POST", &rollback, &json!({"number": 3}), 400);
    assert_status(
        &mut nodes,
        "POST",
        "/api/v1/functions/openfaas-fn/none/rollback",
        &json!({}),
        404,
    );
    let done = nodes.request(0, "POST", &rollback, &json!({})).json();
    assert!(done["notes"].to_string().contains("without them: key"), "{done}");
    let function = nodes.request(0, "GET", PATH, &Value::Null).json();
    assert_eq!(function["envVars"]["PASSWORD"], "swordfish");
    assert_eq!(function["annotations"]["bramble.auth"], "required");
    assert!(
        function["secrets"].as_array().is_none_or(Vec::is_empty),
        "{function}"
    );
    let listed = nodes.request(0, "GET", &versions, &Value::Null).json();
    assert_eq!(listed["versions"][0]["restores"], done["restored"]);
}
