//! The requests that functions receive and the responses that their callers get.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
};

use serde_json::{Value, json};
use tests::demo::{Client, Demo};

pub(super) fn function_and_caller_see_the_same_call_id_and_start_time(demo: &Demo) {
    let client = Client::new(&demo.portal);
    for path in ["/function/env", "/function/env.openfaas-fn/a%20b/%2Fc?x=%20y"] {
        let response = client.post(path, "hello");
        let time = response.header("x-start-time");
        assert!(
            time.parse::<u64>().unwrap() > 1_600_000_000_000_000_000,
            "nanoseconds"
        );
        let id = response.header("x-call-id");
        assert_eq!(id.len(), 36, "{path}");
        let env = response.text();
        for variable in [
            format!("Http_X_Call_Id={id}"),
            format!("Http_X_Start_Time={time}"),
        ] {
            assert!(env.lines().any(|line| line == variable), "{variable}: {env}");
        }
    }
}

pub(super) fn gateway_accepts_up_to_one_megabyte_of_request_headers(demo: &Demo) {
    demo.deploy(json!({"service": "load-page", "image": "bramble/load-page:latest"}));
    // Test both the node that hosts the replica and the node that forwards to it.
    for name in demo.node_names() {
        let client = demo.node_client(&name);
        let invoked = |client: &Client| client.get("/function/load-page?work=100").status;
        let many = (0..500).fold(client.clone(), |client, number| {
            client.with(&format!("x-number-{number}"), "1")
        });
        assert_eq!(invoked(&many), 200, "{name}");
        let large = |bytes| client.clone().with("x-large", &"x".repeat(bytes));
        assert_eq!(invoked(&large(1_000_000)), 200, "{name}");
        assert_eq!(invoked(&large(1_100_000)), 431, "{name}");
    }
}

pub(super) fn invocations_and_other_requests_can_be_pipelined(demo: &Demo) {
    let address = fs::read_to_string(demo.node_file(&demo.node_names()[0], "http")).unwrap();
    let mut connection = TcpStream::connect(address.trim().trim_start_matches("http://")).unwrap();
    let requests = [
        "GET /function/env/first HTTP/1.1|host: a||",
        "POST /function/env/second HTTP/1.1|host: a|content-length: 2||hi",
        "GET /healthz HTTP/1.1|host: a||",
        "POST /function/env/third HTTP/1.1|host: a|transfer-encoding: chunked||2|hi|0||",
        "GET /function/env/fourth HTTP/1.1|host: a|connection: close||",
    ];
    let all = requests.concat().replace('|', "\r\n");
    connection.write_all(all.as_bytes()).unwrap();
    let mut responses = String::new();
    connection.read_to_string(&mut responses).unwrap();
    assert_eq!(responses.matches("HTTP/1.1 200 OK").count(), 5, "{responses}");
    let paths = responses
        .lines()
        .filter_map(|line| line.split_once("Http_Path=/"));
    let paths: Vec<_> = paths.map(|(_, path)| path).collect();
    assert_eq!(paths, ["first", "second", "third", "fourth"]);
}

pub(super) fn invocations_are_counted(demo: &Demo) {
    let client = demo.client();
    for _ in 0..7 {
        client.get("/function/env");
    }
    demo.wait("seven invocations to be counted", || {
        let list: Value = client.get("/system/functions").json();
        (list[0]["invocationCount"] == 7.0).then_some(())
    });
}

pub(super) fn html_served_by_a_function_cannot_act_as_the_signed_in_user(demo: &Demo) {
    let evil =
        "<script>fetch('/system/functions',{method:'DELETE',body:'{\"functionName\":\"page\"}'})</script>";
    demo.deploy(json!({
        "service": "page", "image": "bramble/sh:latest", "envProcess": "cat", "envVars": {"content_type": "text/html"},
    }));

    // In a browser, the page does not have the portal's origin, so it cannot access the portal's cookies or data.
    let browser = Client::new(&demo.portal)
        .with("accept", "text/html")
        .with("sec-fetch-mode", "navigate");
    let page = browser.post("/function/page", evil);
    let policies: Vec<_> = page
        .headers
        .get_all("content-security-policy")
        .iter()
        .map(|v| v.to_str().unwrap())
        .collect();
    let sandbox = policies
        .iter()
        .find(|policy| policy.contains("sandbox"))
        .expect("the response is sandboxed");
    assert!(!sandbox.contains("allow-same-origin"), "{sandbox}");

    // Even with the session cookie, requests from other origins are rejected.
    let form = format!(
        "user=admin&password={}",
        demo.password.replace('%', "%25").replace('+', "%2B")
    );
    let signed_in = Client::new(&demo.portal)
        .with("content-type", "application/x-www-form-urlencoded")
        .post("/ui/sign-in", form);
    assert_eq!(signed_in.status, 303, "{}", signed_in.text());
    let cookie = signed_in.header("set-cookie").to_owned();
    assert!(
        cookie.contains("HttpOnly") && cookie.contains("SameSite=Strict"),
        "{cookie}"
    );
    let session = cookie.split(';').next().unwrap();
    let host = demo.portal.strip_prefix("http://").unwrap();
    let delete = |origin: &str| {
        Client::new(&demo.portal)
            .with("cookie", session)
            .with("origin", origin)
            .with("host", host)
            .send("DELETE", "/system/functions", r#"{"functionName":"page"}"#)
    };
    assert_eq!(delete("null").status, 403);
    assert_eq!(delete("http://evil.example").status, 403);
    assert_eq!(
        demo.client().get("/system/function/page").status,
        200,
        "the function still exists"
    );
    assert_eq!(
        delete(&demo.portal).status,
        202,
        "the portal's origin is accepted"
    );
}
