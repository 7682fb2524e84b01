//! Tests the responses to requests that are too large.

use axum::body::to_bytes;
use serde_json::{Value, json};

use super::*;

#[tokio::test]
async fn oversized_input_gets_a_short_explanation() {
    let folder = tempfile::tempdir().unwrap();
    let features = open_as_leader(folder.path()).await;
    let headers = session(&features, "admin").await;
    let api = crate::http::router(features.routes(), &features.access.auth, Router::new());
    let api = TowerToHyperService::new(api);
    let post = async |path: &str, body: String| {
        let mut request = Request::post(path).body(Body::from(body)).unwrap();
        *request.headers_mut() = headers.clone();
        let (head, body) = api.call(request).await.unwrap().into_parts();
        (head.status, to_bytes(body, 4096).await.unwrap())
    };

    let expected = "the request is larger than the limit of 1 MiB; send less data";
    let (status, body) = post("/system/functions", " ".repeat(2 << 20)).await;
    assert_eq!(status, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(body, expected);
    let (status, body) = post("/api/v1/call-keys", " ".repeat(2 << 20)).await;
    assert_eq!(status, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(serde_json::from_slice::<Value>(&body).unwrap()["error"], expected);

    let long_name = json!({"function": "ü".repeat(150_000)}).to_string();
    let (status, body) = post("/api/v1/call-keys", long_name).await;
    assert!(status.is_client_error());
    assert!(String::from_utf8_lossy(&body).contains("ü…ü"), "{body:?}");
}
