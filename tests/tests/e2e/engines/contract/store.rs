//! Tests reading the function store and the templates the way official OpenFaaS clients do.

use std::process::Command;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde_json::{Value, json};
use tests::demo::{Client, Demo};

use super::start_with_env;

pub(super) fn function_store_is_public_and_compatible_with_openfaas_clients(demo: &Demo) {
    for name in demo.node_names() {
        let address = std::fs::read_to_string(demo.node_file(&name, "http")).expect("the node is running");
        let anonymous = Client::new(address.trim());
        let response = anonymous.get("/store.json");
        assert_eq!(response.status, 200);
        assert_eq!(response.header("content-type"), "application/json");
        let store = response.json();
        assert_eq!(store["version"], "0.2.1");
        let functions = store["functions"].as_array().expect("a list");
        assert!(functions.len() >= 20, "{}", functions.len());
        for function in functions {
            let name = function["name"].as_str().expect("a name");
            for platform in ["x86_64", "arm64", "armhf", "amd64"] {
                assert_eq!(
                    function["images"][platform],
                    format!("bramble/{name}:latest"),
                    "{platform}"
                );
            }
            for text in ["title", "description", "author", "fprocess", "repo_url"] {
                assert!(function[text].is_string(), "{name}: {text}");
            }
            for map in ["environment", "labels", "annotations"] {
                assert!(function[map].is_object(), "{name}: {map}");
            }
            assert!(function["readOnlyRootFilesystem"].is_boolean(), "{name}");
            assert!(
                function["example"]["method"].is_string() && function["category"].is_string(),
                "{name}"
            );
            let icon = function["icon"].as_str().expect("a picture");
            let path = icon
                .strip_prefix(address.trim())
                .expect("the icon is on the same node");
            let picture = anonymous.get(path);
            assert_eq!(
                (picture.status.as_u16(), picture.header("content-type")),
                (200, "image/svg+xml")
            );
            assert!(picture.text().starts_with("<svg"), "{name}");
        }
        assert_eq!(anonymous.get("/store/icons/nobody.svg").status, 404);
        assert_eq!(anonymous.get("/store/icons/env").status, 404);
        assert_templates_can_be_pulled(address.trim());
    }
}

/// Imitates `faas-cli template store pull python3-http --url ADDRESS/templates.json`, with Git protocol versions 0 and
/// 2.
fn assert_templates_can_be_pulled(address: &str) {
    let list = Client::new(address).get("/templates.json").json();
    let mut list = list.as_array().expect("a list").iter();
    let template = list.find(|template| template["template"] == "python3-http");
    let repository = template.expect("the template is listed")["repo"]
        .as_str()
        .expect("an address");
    assert!(repository.starts_with(address), "{repository}");
    for version in ["protocol.version=0", "protocol.version=2"] {
        let folder = tempfile::tempdir().expect("a folder");
        let git = |line: &str| {
            let mut command = Command::new("git");
            command
                .args(line.split(' '))
                .current_dir(folder.path())
                .env("no_proxy", "*");
            let output = command.output().expect("git is installed");
            assert!(output.status.success(), "git {line}: {output:?}");
        };
        git(&format!(
            "-c {version} clone {repository} here --depth=1 --config core.autocrlf=false"
        ));
        git("-C here fsck --strict");
        let handler = folder
            .path()
            .join("here/template/python3-http/function/handler.py");
        let handler = std::fs::read_to_string(handler).expect("a handler");
        assert!(handler.contains("def handle(event, context)"), "{handler}");
    }
}

/// Functions that need the internet, which may be unavailable.
const NEED_INTERNET: [&str; 2] = ["certinfo", "nslookup"];

/// Sends a function's example request, and describes any difference from the documented response.
fn example_mismatch(client: &Client, service: &str, example: &Value) -> Option<String> {
    let text = |field: &str| example[field].as_str().unwrap_or_default();
    let query = match text("query") {
        "" => String::new(),
        query => format!("?{query}"),
    };
    let path = format!("/function/{service}{}{query}", text("path"));
    let body = match example["body_base64"].as_str() {
        Some(encoded) => BASE64.decode(encoded).expect("base64"),
        None => text("body").as_bytes().to_vec(),
    };
    let mut client = client.clone();
    if let (false, kind) = (text("content_type").is_empty(), text("content_type")) {
        client = client.with("content-type", kind);
    }
    for (header, value) in example["headers"].as_object().into_iter().flatten() {
        client = client.with(header, value.as_str().expect("text"));
    }
    let response = client.send(text("method"), &path, body);
    let expected = &example["answer"];
    if expected["status"] != response.status.as_u16() {
        return Some(format!("{}: {}", response.status, response.text()));
    }
    let same = match (&expected["body"], &expected["contains"]) {
        (Value::String(body), _) => *body == response.text(),
        (_, Value::String(part)) => response.text().contains(part),
        // Images and audio are compared in each function's own tests.
        _ => !response.body.is_empty(),
    };
    (!same).then(|| response.text())
}

mod long {
    use super::*;

    #[test]
    fn every_store_example_returns_its_documented_response() {
        let demo = start_with_env();
        let store = demo.client().get("/store.json").json();
        let functions = store["functions"].as_array().expect("a list");
        assert!(functions.len() >= 20, "{} functions", functions.len());
        let mut failures = Vec::new();
        for entry in functions {
            let name = entry["name"].as_str().expect("a name");
            if NEED_INTERNET.contains(&name) {
                continue;
            }
            // Deploy the store entry as official clients do, but under a different name, because `env` is already deployed.
            let service = format!("store-{name}");
            // Remove the `bramble.devices` annotation. Virtual Pis have no devices, so no node could run a function that
            // requests one.
            let mut annotations = entry["annotations"].clone();
            if let Some(annotations) = annotations.as_object_mut() {
                annotations.remove("bramble.devices");
            }
            demo.deploy(json!({
                "service": service, "image": entry["images"]["x86_64"], "envProcess": entry["fprocess"],
                "envVars": entry["environment"], "labels": entry["labels"], "annotations": annotations,
                "readOnlyRootFilesystem": entry["readOnlyRootFilesystem"],
            }));
            failures.extend(
                example_mismatch(&demo.client(), &service, &entry["example"])
                    .map(|reason| format!("{name}: {reason}")),
            );
            let removed = demo.client().send(
                "DELETE",
                "/system/functions",
                json!({"functionName": service}).to_string(),
            );
            assert_eq!(removed.status, 202, "{}", removed.text());
        }
        assert!(failures.is_empty(), "{failures:#?}");
    }
}
