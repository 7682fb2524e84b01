//! Tests the route table of the node-to-node port.

use api::{NodeId, leader::sync::MAX_REQUEST_BYTES};
use axum::body::Body;
use http::{Method, Request, StatusCode};

use super::open;
use crate::http::dispatch;

#[tokio::test]
async fn no_route_shadows_another() {
    let folder = tempfile::tempdir().unwrap();
    let routes = open(folder.path()).await.node_routes();
    let paths: Vec<_> = routes.iter().map(|route| format!("{route:?}")).collect();
    for path in &paths {
        let shadows = |other: &&String| {
            path.strip_suffix('*')
                .map_or(*other == path, |prefix| other.starts_with(prefix))
        };
        assert_eq!(paths.iter().filter(shadows).count(), 1, "{path}");
    }
}

#[tokio::test]
async fn node_routes_return_the_expected_status_codes() {
    let folder = tempfile::tempdir().unwrap();
    let routes = open(folder.path()).await.node_routes();
    for (method, path, bytes, expected) in [
        (Method::GET, "/v1/images/used", 0, StatusCode::OK),
        (Method::DELETE, "/v1/images/used?any", 0, StatusCode::OK),
        (Method::GET, "/v1/images/used/more", 0, StatusCode::NOT_FOUND),
        (Method::GET, "/v1/unknown", 0, StatusCode::NOT_FOUND),
        (Method::POST, "/v1/sync", 1, StatusCode::BAD_REQUEST),
        (
            Method::POST,
            "/v1/sync",
            MAX_REQUEST_BYTES + 1,
            StatusCode::PAYLOAD_TOO_LARGE,
        ),
        (Method::POST, "/v1/secrets", 4097, StatusCode::BAD_REQUEST),
        (Method::POST, "/v1/raft/unknown", 0, StatusCode::BAD_REQUEST),
        (Method::POST, "/v1/raft/ping/0.0.1", 0, StatusCode::OK),
        (Method::POST, "/v1/raft/ping/99.0.0", 0, StatusCode::BAD_REQUEST),
        // The caller is not a controller.
        (Method::POST, "/v1/key", 0, StatusCode::FORBIDDEN),
        (Method::GET, "/v1/queue/", 0, StatusCode::FORBIDDEN),
        (Method::GET, "/v1/history/0", 0, StatusCode::FORBIDDEN),
        // This controller is not the leader.
        (Method::GET, "/v1/routes", 0, StatusCode::NOT_FOUND),
        (Method::GET, "/v1/problem/figlet", 0, StatusCode::NOT_FOUND),
        (
            Method::POST,
            "/v1/certificates",
            0,
            StatusCode::SERVICE_UNAVAILABLE,
        ),
        (
            Method::POST,
            "/v1/admin-password",
            0,
            StatusCode::MISDIRECTED_REQUEST,
        ),
    ] {
        let request = Request::builder()
            .method(&method)
            .uri(path)
            .body(Body::from(vec![b'x'; bytes]));
        let response = dispatch(&routes, NodeId::from_number(9), request.unwrap()).await;
        assert_eq!(response.status(), expected, "{method} {path}");
    }
}
