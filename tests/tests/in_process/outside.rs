//! Tests of external access to functions, through a reverse proxy and through the public port.

use serde_json::{Value, json};
use tests::{http_client::Client, in_process::Nodes, reserved::Reserved};

use crate::running;

/// Starts one node with the private function `inner` and the public function `open`.
fn with_functions() -> Nodes {
    let mut nodes = running(1);
    for (service, is_public) in [("inner", "false"), ("open", "true")] {
        let function = json!({
            "service": service,
            "image": "bramble/env:latest",
            "labels": {"bramble.public": is_public},
        });
        nodes.change(0, "POST", "/system/functions", &function);
        nodes.wait("the function to respond", |nodes| {
            nodes.invoke(0, service).then_some(())
        });
    }
    nodes
}

/// Returns the response status, or `None` if there is no response.
fn status(nodes: &mut Nodes, client: &Client, path: &str) -> Option<u16> {
    let sent = nodes.send(client, "GET", path, &Value::Null);
    nodes
        .wait_for_response(sent)
        .map(|response| response.status.as_u16())
}

#[test]
fn the_public_port_serves_public_functions_and_nothing_else() {
    let mut nodes = with_functions();
    let port = Reserved::new();
    let outside = Client::new(&format!("http://{}", port.address)).signed_in("admin", tests::table::PASSWORD);
    assert_eq!(status(&mut nodes, &outside, "/function/open"), None);

    let refused = nodes.request(0, "PUT", "/api/v1/gateway", &json!({"public_port": 8080}));
    assert_eq!(refused.status, 400, "{}", refused.text());
    let settings = json!({"public_port": port.address.port()});
    nodes.change(0, "PUT", "/api/v1/gateway", &settings);
    assert_eq!(
        nodes.request(0, "GET", "/api/v1/gateway", &Value::Null).json(),
        settings
    );
    nodes.wait("the port", |nodes| {
        (status(nodes, &outside, "/function/open/a") == Some(200)).then_some(())
    });
    for path in [
        "/",
        "/function/inner",
        "/function/nothing",
        "/function/open/../inner",
        "/async-function/open",
        "/ui/",
        "/ui/sign-in",
        "/system/functions",
        "/system/info",
        "/api/v1/nodes",
        "/healthz",
        "/kv/a",
        "/store.json",
    ] {
        let expected = if path.starts_with("/function/open/") {
            200
        } else {
            404
        };
        assert_eq!(status(&mut nodes, &outside, path), Some(expected), "{path}");
    }
    let last = nodes.received().pop().unwrap();
    assert_eq!(last.path, "/../inner", "it is the function's own path");
    assert!(nodes.invoke(0, "inner"), "the usual port serves all functions");

    let traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let tracing = Client::new(&format!("http://{}", port.address)).with("traceparent", traceparent);
    // The first request takes the gateway's fast path. The second is too large for that, so it tests the regular HTTP
    // server.
    for size in [0, 20_000] {
        let sent = nodes.send_bytes(&tracing, "POST", "/function/open", vec![b'x'; size]);
        let response = nodes.wait_for_response(sent).unwrap();
        assert_eq!(
            (response.status.as_u16(), response.header("server-timing")),
            (200, "")
        );
    }

    let function = json!({"service": "open", "image": "bramble/env:latest"});
    nodes.change(0, "PUT", "/system/functions", &function);
    nodes.wait("the function to become private", |nodes| {
        (status(nodes, &outside, "/function/open") == Some(404)).then_some(())
    });
    nodes.change(0, "PUT", "/api/v1/gateway", &json!({}));
    nodes.wait("the port to be closed", |nodes| {
        status(nodes, &outside, "/function/open").is_none().then_some(())
    });
}

#[test]
fn busy_public_port_is_bound_once_it_becomes_free() {
    let mut nodes = with_functions();
    let port = Reserved::new();
    let other = std::net::TcpListener::bind(port.address).unwrap();
    let settings = json!({"public_port": port.address.port()});
    nodes.change(0, "PUT", "/api/v1/gateway", &settings);
    nodes.wait("the port conflict to be logged", |nodes| {
        let log = nodes.log(0);
        log.contains("the port for public functions is unavailable")
            .then_some(())
    });
    drop(other);
    let outside = Client::new(&format!("http://{}", port.address));
    nodes.wait("the port", |nodes| {
        (status(nodes, &outside, "/function/open") == Some(200)).then_some(())
    });
}

#[test]
fn portal_and_functions_work_behind_a_proxy_with_a_path_prefix() {
    let mut nodes = with_functions();
    let proxy = nodes
        .visitor(0)
        .with("x-forwarded-proto", "https")
        .with("x-forwarded-host", "home.example")
        .with("x-forwarded-for", "203.0.113.7");
    let forwarded_request = |nodes: &mut Nodes, path: &str| {
        assert_eq!(status(nodes, &proxy, path), Some(200));
        let received = nodes.received().pop().unwrap();
        let from = received.headers["x-forwarded-for"].to_str().unwrap().to_owned();
        (received.path, from)
    };
    let (_, from) = forwarded_request(&mut nodes, "/function/inner/a");
    assert!(
        from.starts_with("127.0.0.1"),
        "{from}: this proxy is not trusted yet"
    );

    let settings = json!({"base_path": "/bramble", "trusted_proxies": ["127.0.0.0/8"]});
    nodes.change(0, "PUT", "/api/v1/gateway", &settings);
    let root = nodes.wait("the base path to take effect", |nodes| {
        let response = nodes.request_as(&proxy, "GET", "/bramble/", &Value::Null);
        (response.status == 307).then_some(response)
    });
    assert_eq!(root.header("location"), "/bramble/ui/");
    let page = nodes.request_as(&proxy, "GET", "/bramble/ui/sign-in", &Value::Null);
    assert_eq!(page.status, 200);
    let page = page.text();
    assert!(
        page.contains("action=\"/bramble/ui/sign-in\"") && !page.contains("=\"/ui/static"),
        "{page}"
    );
    let style = page
        .split('"')
        .find(|link| link.ends_with("/portal.css"))
        .unwrap();
    assert_eq!(status(&mut nodes, &proxy, style), Some(200), "{style}");
    let openapi = nodes.request_as(&proxy, "GET", "/bramble/openapi.json", &Value::Null);
    assert_eq!(
        openapi.json()["servers"],
        json!([{"url": "https://home.example/bramble"}])
    );
    assert_eq!(
        forwarded_request(&mut nodes, "/bramble/function/inner/a?b=/c"),
        ("/a?b=/c".to_owned(), "203.0.113.7".to_owned())
    );
}
