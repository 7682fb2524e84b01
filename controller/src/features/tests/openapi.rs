//! Tests the OpenAPI document that is generated from all routes.

use std::collections::BTreeSet;

use axum::{
    Router,
    body::{Body, to_bytes},
};
use http::Request;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use serde_json::{Value, json};

use super::open;

async fn document() -> Value {
    let folder = tempfile::tempdir().unwrap();
    let api = TowerToHyperService::new(open(folder.path()).await.router(Router::new()));
    let request = Request::get("/openapi.json").body(Body::empty()).unwrap();
    let body = api.call(request).await.unwrap().into_body();
    serde_json::from_slice(&to_bytes(body, usize::MAX).await.unwrap()).unwrap()
}

#[tokio::test]
async fn every_route_is_documented_except_the_redirects_to_the_portal() {
    let folder = tempfile::tempdir().unwrap();
    let routes = open(folder.path()).await.routes();
    let undocumented = routes.iter().filter(|route| route.endpoint.doc.is_none());
    let undocumented: BTreeSet<_> = undocumented.map(|route| route.endpoint.path).collect();
    assert_eq!(
        undocumented,
        ["/", "/join", "/ui"].into(),
        "add `.doc(…)` to the new route"
    );
}

#[tokio::test]
async fn every_request_body_and_response_is_described() {
    let document = document().await;
    let mut ids = BTreeSet::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let unknown = Some(&Value::Null);
            let mut responses = operation["responses"].as_object().unwrap().values();
            assert!(
                operation.get("requestBody") != unknown
                    && responses.all(|response| response.get("content") != unknown),
                "{method} {path} has an undescribed body or response: add `.describe(…)` to its route"
            );
            assert!(
                ids.insert(operation["operationId"].to_string()),
                "{method} {path} needs a unique operation id"
            );
        }
    }
}

#[tokio::test]
async fn every_schema_reference_resolves() {
    let document = document().await;
    let text = document.to_string();
    let references = text
        .split("\"$ref\":\"#")
        .skip(1)
        .filter_map(|rest| rest.split('"').next());
    let references: BTreeSet<_> = references.collect();
    assert!(references.len() > 30, "{references:?}");
    for reference in references {
        assert!(document.pointer(reference).is_some(), "{reference}");
    }
}

#[tokio::test]
async fn enum_schema_lists_and_describes_its_values() {
    let document = document().await;
    let phase = &document["components"]["schemas"]["NodePhase"];
    assert_eq!(phase["enum"], json!(["up", "down", "joining", "cordoned"]));
    let description = phase["description"].as_str().unwrap();
    assert!(
        description.contains("`up`: The node is reporting"),
        "{description}"
    );
}
