//! Tests that browsers cannot give a function's response the privileges of the portal, which has the same origin.

use bytes::Bytes;
use http::{Request, StatusCode};

use crate::common::{Bramble, Replica};

async fn setup() -> (Bramble, Replica) {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("evil").await;
    bramble.place("evil", 1, 1, replica.address);
    (bramble, replica)
}

fn is_sandboxed(policies: &[&str]) -> bool {
    policies
        .iter()
        .any(|policy| policy.starts_with("sandbox ") && !policy.contains("allow-same-origin"))
}

#[tokio::test]
async fn function_pages_are_sandboxed_regardless_of_their_own_policy() {
    let (bramble, _replica) = setup().await;
    for node in [0, 1] {
        for query in [
            "h=content-type:text/html",
            "h=content-type:text/html&h=content-security-policy:sandbox~allow-same-origin~allow-scripts",
            "h=content-type:image/svg+xml",
            "h=content-type:application/xhtml+xml&h=content-security-policy:default-src~*",
        ] {
            let response = bramble.get(node, &format!("/function/evil?{query}")).await;
            let policies = response.headers.get_all("content-security-policy");
            let policies: Vec<&str> = policies.iter().map(|policy| policy.to_str().unwrap()).collect();
            assert!(is_sandboxed(&policies), "{query}: {policies:?}");
            assert_eq!(
                policies.len(),
                1 + usize::from(query.contains("content-security"))
            );
        }
    }
}

#[tokio::test]
async fn echoed_html_is_sandboxed() {
    let (bramble, _replica) = setup().await;
    let request = Request::post("/function/evil/echo")
        .header("content-type", "text/html")
        .body(Bytes::from_static(b"<script>"))
        .unwrap();
    let response = bramble.fetch(0, request).await;
    assert_eq!(response.header("content-type"), "text/html");
    assert!(is_sandboxed(&[response.header("content-security-policy")]));
}

#[tokio::test]
async fn every_response_is_sandboxed() {
    let (bramble, _replica) = setup().await;
    let paths = [
        "evil?h=content-type:application/json",
        "evil?h=content-type:text/plain;a=b,text/html",
        "evil?h=connection:content-security-policy",
        "evil/status/204",
        "evil/status/206?h=content-type:image/png",
        "evil/status/304",
        "evil/status/500",
        "evil/redirect",
        "nobody",
    ];
    // The upgrade headers make hyper serve the request instead of the fast path.
    for (connection, upgrade) in [("keep-alive", "x-nothing"), ("upgrade", "upgrade")] {
        let tunnel = (upgrade == "upgrade").then_some("evil/socket");
        for (node, path) in paths
            .into_iter()
            .chain(tunnel)
            .flat_map(|path| [(0, path), (1, path)])
        {
            let request = Request::get(format!("/function/{path}"))
                .header("connection", connection)
                .header(upgrade, "websocket");
            let response = bramble.fetch(node, request.body(Bytes::new()).unwrap()).await;
            assert!(
                is_sandboxed(&[response.header("content-security-policy")]),
                "{path}: {response:?}"
            );
        }
    }
}

#[tokio::test]
async fn not_modified_response_gets_no_default_content_type() {
    let (bramble, _replica) = setup().await;
    for node in [0, 1] {
        let response = bramble.get(node, "/function/evil/status/304").await;
        assert_eq!(
            (response.status.as_u16(), response.header("content-type")),
            (304, "")
        );
    }
}

#[tokio::test]
async fn function_can_set_its_own_cookies_but_not_the_session_cookie() {
    let (bramble, _replica) = setup().await;
    for node in [0, 1] {
        let query =
            "h=set-cookie:mine=1&h=set-cookie:bramble_session=fixed&h=set-cookie:=bramble_session=fixed";
        let response = bramble.get(node, &format!("/function/evil?{query}")).await;
        assert_eq!(
            response.headers.get_all("set-cookie").iter().collect::<Vec<_>>(),
            ["mine=1"]
        );
    }
}

#[tokio::test]
async fn function_cannot_send_origin_wide_headers() {
    let (bramble, _replica) = setup().await;
    let response = bramble
        .get(0, "/function/evil?h=clear-site-data:x&h=service-worker-allowed:/")
        .await;
    assert!(!response.headers.contains_key("clear-site-data"));
    assert!(!response.headers.contains_key("service-worker-allowed"));
}

#[tokio::test]
async fn function_cannot_be_registered_as_a_service_worker() {
    let (bramble, replica) = setup().await;
    let request = Request::get("/function/evil/worker.js")
        .header("service-worker", "script")
        .body(Bytes::new())
        .unwrap();
    assert_eq!(bramble.fetch(0, request).await.status, StatusCode::FORBIDDEN);
    assert_eq!(replica.calls(), 0);
}

#[tokio::test]
async fn function_never_receives_the_portal_session_cookie() {
    let (bramble, _replica) = setup().await;
    for node in [0, 1] {
        let request = Request::get("/function/evil/x")
            .header("cookie", "theme=dark; bramble_session=secret")
            .body(Bytes::new())
            .unwrap();
        let seen = bramble.fetch(node, request).await.text();
        assert!(
            seen.contains("cookie: theme=dark\n") && !seen.contains("secret"),
            "{seen}"
        );
    }
}

#[tokio::test]
async fn function_cannot_set_the_message_id_header() {
    let (bramble, _replica) = setup().await;
    for node in [0, 1] {
        let forged = bramble.get(node, "/function/evil?h=x-bramble-i18n:forged").await;
        assert_eq!(forged.status, StatusCode::OK);
        assert_eq!(forged.header("x-bramble-i18n"), "");

        let error = bramble.get(node, "/function/missing").await;
        assert_eq!(
            error.header("x-bramble-i18n"),
            r#"{"id":"gateway.function-not-found","args":{"function":"missing.openfaas-fn"}}"#
        );
    }
}
