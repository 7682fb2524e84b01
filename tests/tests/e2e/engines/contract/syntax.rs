//! Tests unusual requests that HTTP libraries refuse to send, and the response headers that reverse proxies rely on.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::json;
use tests::demo::Demo;

/// Sends `request`, in which `|` ends a line.
fn send(demo: &Demo, request: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(demo.portal.strip_prefix("http://").unwrap()).unwrap();
    stream.write_all(request.replace('|', "\r\n").as_bytes()).unwrap();
    BufReader::new(stream)
}

/// Sends a request that closes its connection, and returns the whole response.
fn response(demo: &Demo, request: &str) -> String {
    let mut response = String::new();
    send(demo, request).read_to_string(&mut response).unwrap();
    response
}

pub(super) fn unescaped_query_string_is_preserved_in_direct_and_queued_calls(demo: &Demo) {
    demo.deploy(json!({"service": "echo", "image": "bramble/echo:latest"}));
    let query = r#"q={"a":"%22<b>"}"#;
    let post = |path: &str| {
        response(
            demo,
            &format!("POST {path}?{query} HTTP/1.1|Host: a|Connection: close||"),
        )
    };

    let variables = post("/function/env");
    assert!(
        variables.contains(&format!("Http_Query={query}\n")),
        "{variables}"
    );
    let echoed = post("/function/echo");
    assert!(echoed.starts_with("HTTP/1.1 200"), "{echoed}");

    let queued = post("/async-function/env/later");
    assert!(queued.starts_with("HTTP/1.1 202"), "{queued}");
    demo.wait("the queued call in the log", || {
        let log = demo.client().get("/system/logs?name=env&follow=false").text();
        log.contains(&format!("POST /later?{query}").replace('"', "\\\""))
            .then_some(())
    });
}

pub(super) fn missing_duplicate_or_invalid_host_header_returns_400(demo: &Demo) {
    for (request, status) in [
        ("GET /function/env HTTP/1.1||", "400"),
        ("GET /function/env HTTP/1.1|Host: a|Host: b||", "400"),
        (
            "POST /function/env HTTP/1.1|Transfer-Encoding: chunked||0||",
            "400",
        ),
        ("GET /healthz HTTP/1.1||", "400"),
        ("GET /healthz HTTP/1.1|Host: a/b||", "400"),
        ("GET /healthz HTTP/1.0||", "200"),
    ] {
        assert_eq!(
            response(demo, request).split(' ').nth(1),
            Some(status),
            "{request}"
        );
    }
}

pub(super) fn api_responses_have_the_right_proxy_buffering_and_csp_headers(demo: &Demo) {
    let credentials = STANDARD.encode(format!("admin:{}", demo.password));
    for (path, is_stream) in [
        ("/system/logs?name=env&follow=true", true),
        ("/api/v1/events", true),
        ("/api/v1/functions/openfaas-fn/env/kv", false),
        ("/kv/key", false),
    ] {
        let lines = send(
            demo,
            &format!("GET {path} HTTP/1.0|Authorization: Basic {credentials}||"),
        )
        .lines();
        let head: Vec<_> = lines
            .map(Result::unwrap)
            .take_while(|line| !line.is_empty())
            .collect();
        let has = |start: &str| head.iter().any(|line| line.starts_with(start));
        assert_eq!(has("x-accel-buffering: no"), is_stream, "{path}: {head:?}");
        assert!(has("content-security-policy: sandbox"), "{path}: {head:?}");
    }
}
