//! Tests invocations of local and remote replicas against docs/reference/openfaas.md, over real sockets.

use bytes::Bytes;
use gateway::GatewayConfig;
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::common::{Bramble, ChannelBody, FullResponse, Replica, fetch, send};

/// Starts two nodes with one replica on node 1, so only calls to node 0 are forwarded between nodes.
async fn setup() -> (Bramble, Replica) {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    (bramble, replica)
}

const HOP: usize = 0;
const LOCAL: usize = 1;
const BOTH: [usize; 2] = [LOCAL, HOP];

fn request(method: Method, path: &str, body: &'static str) -> Request<Bytes> {
    Request::builder()
        .method(method)
        .uri(path)
        .body(Bytes::from_static(body.as_bytes()))
        .unwrap()
}

#[tokio::test]
async fn path_after_the_function_name_is_forwarded_unchanged() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        for (path, expected) in [
            ("/function/env", "/"),
            ("/function/env/", "/"),
            ("/function/env/a/b", "/a/b"),
            ("/function/env.openfaas-fn/a?x=1&y=%20", "/a?x=1&y=%20"),
            ("/function/env?x=/1", "/?x=/1"),
            ("/function/env/a%2Fb/%25/../c", "/a%2Fb/%25/../c"),
        ] {
            let response = bramble.get(node, path).await;
            assert_eq!(response.status, StatusCode::OK);
            assert_eq!(
                response.text().lines().next().unwrap(),
                format!("GET {expected}"),
                "{path} at {node}"
            );
        }
    }
}

#[tokio::test]
async fn only_openfaas_methods_are_forwarded() {
    let (bramble, replica) = setup().await;
    for node in BOTH {
        for verb in ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"] {
            let response = bramble
                .fetch(node, request(verb.parse().unwrap(), "/function/env/x", ""))
                .await;
            assert_eq!(response.status, StatusCode::OK);
            assert!(response.text().starts_with(verb));
        }
        let before = replica.calls();
        for verb in ["TRACE", "PURGE"] {
            let response = bramble
                .fetch(node, request(verb.parse().unwrap(), "/function/env", ""))
                .await;
            assert_eq!(response.status, StatusCode::METHOD_NOT_ALLOWED);
            assert!(response.header("allow").contains("PATCH"));
        }
        assert_eq!(replica.calls(), before);
    }
}

#[tokio::test]
async fn head_request_returns_headers_without_a_body() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let response = bramble
            .fetch(node, request(Method::HEAD, "/function/env/name", ""))
            .await;
        assert_eq!((response.status, response.body.len()), (StatusCode::OK, 0));
        assert_eq!(response.header("content-length"), "2");
    }
}

#[tokio::test]
async fn function_receives_the_documented_headers() {
    let (bramble, replica) = setup().await;
    for node in BOTH {
        let request = Request::post("/function/env/x")
            .header("authorization", "Bearer mine")
            .header("x-callback-url", "http://a")
            .header("cookie", "a=1; bramble_session=secret; b=2")
            .header("connection", "keep-alive, x-private")
            .header("x-private", "1")
            .header("te", "trailers")
            .header("proxy-authorization", "x")
            .body(Bytes::from_static(b"hello"))
            .unwrap();
        let echoed = bramble.fetch(node, request).await.text();
        let line = |name: &str| {
            let found = echoed
                .lines()
                .find_map(|line| line.strip_prefix(&format!("{name}: ")));
            found.unwrap_or_default().to_owned()
        };
        assert_eq!(line("authorization"), "Bearer mine");
        assert_eq!(line("x-callback-url"), "http://a");
        assert_eq!(line("cookie"), "a=1; b=2");
        assert_eq!(line("host"), replica.address.to_string());
        assert_eq!(line("x-forwarded-host"), "bramble.local:8080");
        assert!(line("x-forwarded-for").starts_with("127.0.0.1:"));
        assert_eq!(line("content-length"), "5");
        assert_eq!(line("user-agent"), "bramble-gateway/test");
        assert_eq!(line("x-call-id").len(), 36);
        assert!(line("x-start-time").parse::<u64>().unwrap() > 1_600_000_000_000_000_000);
        assert_eq!(line("body"), "hello");
        for removed in [
            "x-private",
            "te",
            "proxy-authorization",
            "connection",
            "transfer-encoding",
        ] {
            assert_eq!(line(removed), "", "{echoed}");
        }
    }
}

#[tokio::test]
async fn response_headers_include_the_call_id_and_node_name() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let response = bramble.get(node, "/function/env").await;
        assert_eq!(response.header("x-call-id").len(), 36);
        assert!(response.header("x-start-time").parse::<u64>().is_ok());
        assert_eq!(response.header("x-served-by"), "bramble/test");
        assert_eq!(response.header("x-bramble-node"), "pi-1");

        let request = Request::get("/function/env")
            .header("x-call-id", "mine")
            .body(Bytes::new())
            .unwrap();
        let response = bramble.fetch(node, request).await;
        assert_eq!(response.header("x-call-id"), "mine");
        assert!(response.text().contains("x-call-id: mine\n"));
    }
}

#[tokio::test]
async fn node_without_routes_returns_503_instead_of_404() {
    let bramble = Bramble::without_routes(1, GatewayConfig::default()).await;
    let response = bramble.get(0, "/function/env").await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(
        response.text().contains("there is no leader"),
        "{}",
        response.text()
    );
}

#[tokio::test]
async fn call_waits_for_a_newly_started_node_to_receive_routes() {
    let mut bramble = Bramble::without_routes(1, GatewayConfig::default()).await;
    let replica = Replica::start("r1").await;
    let call = fetch(bramble.nodes[0].public, request(Method::GET, "/function/env", ""));
    let call = tokio::spawn(call);
    // Sleep for longer than a call normally waits for a new route to arrive.
    tokio::time::sleep(std::time::Duration::from_millis(600)).await;
    bramble.place("env", 1, 0, replica.address);
    assert_eq!(call.await.unwrap().status, StatusCode::OK);
}

#[tokio::test]
async fn unknown_function_returns_404_with_a_message_and_a_call_id() {
    let (bramble, _replica) = setup().await;
    for path in [
        "/function/nobody",
        "/function/nobody.openfaas-fn/x",
        "/function/env.other",
    ] {
        let response = bramble.get(0, path).await;
        assert_eq!(response.status, StatusCode::NOT_FOUND);
        assert!(
            response.text().starts_with("error finding function "),
            "{}",
            response.text()
        );
        assert_eq!(response.header("x-openfaas-internal"), "gateway");
        assert_eq!(response.header("x-call-id").len(), 36);
    }
    for path in [
        "/function/",
        "/function/.openfaas-fn",
        "/function/a%20b",
        "/function/ENV",
    ] {
        assert_eq!(bramble.get(0, path).await.status, StatusCode::NOT_FOUND, "{path}");
    }
    assert!(bramble.counters(0, "nobody").is_none());
}

#[tokio::test]
async fn function_status_and_headers_reach_the_client() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        for status in [201, 204, 400, 404, 418, 429, 500, 502, 503, 504] {
            let response = bramble.get(node, &format!("/function/env/status/{status}")).await;
            assert_eq!(response.status.as_u16(), status);
            assert_eq!(response.header("x-openfaas-internal"), "");
        }
        let redirect = bramble.get(node, "/function/env/redirect").await;
        assert_eq!(redirect.status, StatusCode::FOUND);
        assert_eq!(redirect.header("location"), "http://elsewhere.example/");

        let response = bramble
            .get(
                node,
                "/function/env?h=x-many:1&h=x-many:2&h=connection:x-private&h=x-private:1",
            )
            .await;
        assert_eq!(
            response.headers.get_all("x-many").iter().collect::<Vec<_>>(),
            ["1", "2"]
        );
        assert!(!response.headers.contains_key("x-private"));
    }
}

#[tokio::test]
async fn response_content_type_defaults_to_request_type_or_plain_text() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let content_type = async |path: &str, sent: Option<&str>| {
            let mut request = request(Method::POST, path, "x");
            if let Some(sent) = sent {
                request
                    .headers_mut()
                    .insert("content-type", sent.parse().unwrap());
            }
            bramble
                .fetch(node, request)
                .await
                .header("content-type")
                .to_owned()
        };
        assert_eq!(
            content_type("/function/env?h=content-type:a/b", Some("c/d")).await,
            "a/b"
        );
        assert_eq!(content_type("/function/env", Some("c/d")).await, "c/d");
        assert_eq!(content_type("/function/env", None).await, "text/plain");
    }
}

#[tokio::test]
async fn chunked_and_fixed_length_bodies_arrive_intact() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let (sender, body) = ChannelBody::new();
        let request = Request::post("/function/env/echo").body(body).unwrap();
        tokio::spawn(async move {
            for chunk in ["a", "b", "c"] {
                sender.send(Bytes::from(chunk)).await.unwrap();
            }
        });
        let response = send(bramble.nodes[node].public, request).await;
        assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), "abc");

        let large = Bytes::from(vec![b'x'; 5 << 20]);
        let request = Request::post("/function/env/echo").body(large.clone()).unwrap();
        let response = bramble.fetch(node, request).await;
        assert_eq!(response.body, large);
        assert_eq!(response.header("content-length"), (5 << 20).to_string());
    }
}

#[tokio::test]
async fn response_chunks_are_forwarded_as_they_arrive() {
    let (bramble, replica) = setup().await;
    for node in BOTH {
        let request = Request::get("/function/env/held").body(String::new()).unwrap();
        let mut body = send(bramble.nodes[node].public, request).await.into_body();
        let first = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(first, "one");
        replica.release();
        assert_eq!(body.collect().await.unwrap().to_bytes(), "two");
    }
}

#[tokio::test]
async fn gateway_sends_100_continue_when_requested() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let mut socket = tokio::net::TcpStream::connect(bramble.nodes[node].public)
            .await
            .unwrap();
        let head = "POST /function/env/echo HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\nexpect: 100-continue\r\nconnection: close\r\n\r\n";
        socket.write_all(head.as_bytes()).await.unwrap();
        let mut interim = [0; 25];
        socket.read_exact(&mut interim).await.unwrap();
        assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
        socket.write_all(b"yes").await.unwrap();
        let mut rest = String::new();
        socket.read_to_string(&mut rest).await.unwrap();
        assert!(rest.starts_with("HTTP/1.1 200"), "{rest}");
        assert!(rest.ends_with("yes"));
    }
}

#[tokio::test]
async fn request_with_trailers_is_accepted() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let mut socket = tokio::net::TcpStream::connect(bramble.nodes[node].public)
            .await
            .unwrap();
        let request = "POST /function/env/echo HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\ntrailer: x-sum\r\n\
                       connection: close\r\n\r\n3\r\nabc\r\n0\r\nx-sum: 1\r\n\r\n";
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).await.unwrap();
        assert!(
            response.starts_with("HTTP/1.1 200") && response.contains("abc"),
            "{response}"
        );
    }
}

#[tokio::test]
async fn websocket_works_with_local_and_remote_replicas() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let request = Request::get("/function/env/socket")
            .header("connection", "Upgrade")
            .header("upgrade", "websocket")
            .body(String::new())
            .unwrap();
        let response = send(bramble.nodes[node].public, request).await;
        assert_eq!(response.status(), StatusCode::SWITCHING_PROTOCOLS);
        assert_eq!(response.headers()["upgrade"], "websocket");
        let mut socket = TokioIo::new(hyper::upgrade::on(response).await.unwrap());
        for word in [b"ping", b"1234"] {
            socket.write_all(word).await.unwrap();
            let mut received = [0; 4];
            socket.read_exact(&mut received).await.unwrap();
            let mut expected = *word;
            expected.reverse();
            assert_eq!(received, expected);
        }
        assert_eq!(bramble.counters(node, "env").unwrap().in_flight, 1);
        assert_eq!(bramble.nodes[1].gateway.local_in_flight(api::ReplicaId(1)), 1);
        drop(socket);
        wait::until_async("the call to end", async || {
            bramble.counters(node, "env").unwrap().in_flight == 0
        })
        .await;
        assert_eq!(bramble.counters(node, "env").unwrap().finished[&101], 1);
    }
}

#[tokio::test]
async fn ignored_upgrade_request_gets_a_normal_response() {
    let (bramble, _replica) = setup().await;
    for node in BOTH {
        let request = Request::get("/function/env/name")
            .header("connection", "Upgrade")
            .header("upgrade", "websocket")
            .body(Bytes::new())
            .unwrap();
        let response: FullResponse = fetch(bramble.nodes[node].public, request).await;
        assert_eq!(
            (response.status, response.text().as_str()),
            (StatusCode::OK, "r1")
        );
    }
}
