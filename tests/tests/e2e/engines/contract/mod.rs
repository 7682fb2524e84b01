//! The behaviour that OpenFaaS clients expect (docs/reference/openfaas.md). Most cases are a single request and response,
//! and are listed in the tables of [`table`].

mod invocations;
mod kv;
mod store;
mod syntax;
pub(crate) mod table;

use serde_json::json;
use tests::demo::{Client, Demo};

/// Starts a two-node bramble and deploys the function `env`.
fn start_with_env() -> Demo {
    let demo = Demo::builder().nodes(2).start();
    demo.deploy(json!({
        "service": "env", "image": "bramble/env:latest",
        "labels": {"a": "1"}, "annotations": {"topic": "x,y", "text": "two\nlines"},
        "limits": {"memory": "0.05Gi", "cpu": "100m"}, "requests": {"memory": "40Mi"},
        "envVars": {"N": "=1=2"}, "constraints": ["node.platform.os == linux"],
    }));
    demo
}

#[test]
fn one_node_handles_unusual_requests_safely() {
    let demo = Demo::builder().nodes(1).start();
    syntax::missing_duplicate_or_invalid_host_header_returns_400(&demo);
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    syntax::api_responses_have_the_right_proxy_buffering_and_csp_headers(&demo);
    syntax::unescaped_query_string_is_preserved_in_direct_and_queued_calls(&demo);
    invocations::html_served_by_a_function_cannot_act_as_the_signed_in_user(&demo);
    deployment_json_has_case_insensitive_keys_and_a_size_limit(&demo);
}

fn deployment_json_has_case_insensitive_keys_and_a_size_limit(demo: &Demo) {
    let client = demo.client();
    let functions = "/system/functions";
    assert_eq!(client.post(functions, vec![b' '; 3 << 20]).status, 413);

    // Go matches JSON keys case-insensitively, and some clients rely on that.
    let body = r#"{"Service":"hello","Image":"bramble/sh:latest","EnvProcess":"cat","EnvVars":{"Greeting":"hi","exec_timeout":"1 s"}}"#;
    let response = client.post(functions, body.to_owned());
    assert_eq!(response.status, 202, "{}", response.text());
    let deployed = client.get("/system/function/hello").json();
    assert_eq!(deployed["envProcess"], "cat");
    assert_eq!(
        deployed["envVars"],
        json!({"Greeting": "hi", "exec_timeout": "1s"})
    );
}

#[test]
fn two_nodes_serve_calls_and_the_api_as_openfaas_does() {
    let demo = start_with_env();
    // This step comes first, because it counts all calls.
    invocations::invocations_are_counted(&demo);
    invocations::function_and_caller_see_the_same_call_id_and_start_time(&demo);
    invocations::invocations_and_other_requests_can_be_pipelined(&demo);
    store::function_store_is_public_and_compatible_with_openfaas_clients(&demo);
    function_keeps_responding_during_an_update(&demo);
    invocations::gateway_accepts_up_to_one_megabyte_of_request_headers(&demo);
    // This step comes last, so that its failed sign-ins cannot affect the others.
    management_api_requires_sign_in_but_function_calls_do_not(&demo);
}

fn function_keeps_responding_during_an_update(demo: &Demo) {
    let client = demo.client();
    for round in 0..3 {
        let update =
            json!({"service": "env", "image": "bramble/env:latest", "envVars": {"ROUND": round.to_string()}});
        assert_eq!(
            client.send("PUT", "/system/functions", update.to_string()).status,
            202
        );
        demo.wait("the new version to respond", || {
            let response = client.get("/function/env");
            assert_eq!(response.status, 200, "{}", response.text());
            response.text().contains(&format!("ROUND={round}")).then_some(())
        });
    }
}

fn management_api_requires_sign_in_but_function_calls_do_not(demo: &Demo) {
    let anonymous = Client::new(&demo.portal);
    for path in [
        "/system/functions",
        "/system/info",
        "/system/function/env",
        "/api/v1/nodes",
        "/api/v1/functions",
        "/api/v1/activity",
        "/api/v1/events",
        "/api/v1/session",
        "/system/namespaces",
        "/system/secrets",
        "/system/logs?name=env",
    ] {
        for client in [
            anonymous.clone(),
            anonymous.clone().with("authorization", "Bearer "),
            anonymous.clone().signed_in("admin", "wrong"),
            anonymous.clone().signed_in("nobody", &demo.password),
            anonymous.clone().with("cookie", "bramble_session=made-up"),
        ] {
            let response = client.get(path);
            assert_eq!(response.status, 401, "{path}");
            assert_eq!(response.text(), "invalid credentials");
            assert_eq!(response.header("www-authenticate"), "Basic realm=\"Restricted\"");
        }
        let browser = anonymous.clone().with("user-agent", "Mozilla/5.0").get(path);
        assert_eq!(
            (browser.status.as_u16(), browser.header("www-authenticate")),
            (401, "")
        );
    }
    assert_eq!(anonymous.get("/function/env").status, 200);
    assert_eq!(anonymous.get("/healthz").status, 200);
    let root = anonymous.get("/");
    assert_eq!((root.status.as_u16(), root.header("location")), (307, "/ui/"));
}
