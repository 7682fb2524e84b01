//! Tests that functions receive no one else's credentials, and that connections end with their access.

use std::sync::Arc;

use api::{
    SessionId, Timestamp,
    access::tokens,
    leader::sync::Routes,
    protection::{Identity, KnownToken, Policy},
};
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::{body::Incoming, upgrade::Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::common::{Bramble, Replica, hop_to, name, send};

async fn setup() -> (Bramble, Replica) {
    let (mut bramble, replica) = (Bramble::start(2).await, Replica::start("page").await);
    bramble.place("page.ada", 1, 1, replica.address);
    (bramble, replica)
}

fn token(letter: &str) -> String {
    tokens::token(&letter.repeat(43))
}

fn request(path: &str, headers: &[(&str, &str)]) -> Request<Bytes> {
    let mut request = Request::get(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(Bytes::new()).unwrap()
}

#[tokio::test]
async fn open_function_receives_its_own_authorization_but_no_token() {
    let (bramble, _replica) = setup().await;
    let token = token("x");
    // `ab:` and the token, and then the token and `:`.
    let as_password = format!("basic YWI6YnJhbWJsZV94{}", "eHh4".repeat(14));
    let as_user = format!("Basic YnJhbWJsZV94{}Og==", "eHh4".repeat(14));
    let values = [
        format!("Bearer {token}"),
        format!("Token  {token}"),
        token.clone(),
    ];
    let callback = format!("http://ab:{token}@bramble.local/function/door");
    for value in values.iter().chain([&as_password, &as_user]) {
        let headers = [
            ("authorization", "Basic bWU6bWluZQ=="),
            ("authorization", value),
            ("x-callback-url", &callback),
            ("x-bramble-session-key", "secret"),
        ];
        let hop = request("/v1/invoke/r1/page.ada", &headers);
        let mut seen = vec![hop_to(&bramble, 1, hop).await.1];
        for node in [0, 1] {
            seen.push(
                bramble
                    .fetch(node, request("/function/page.ada", &headers))
                    .await
                    .text(),
            );
        }
        for seen in seen {
            assert!(seen.contains("authorization: Basic bWU6bWluZQ==\n"), "{seen}");
            for secret in [value, &token, "secret"] {
                assert!(!seen.contains(secret), "{seen}");
            }
        }
    }
}

#[tokio::test]
async fn function_outside_the_default_namespace_receives_only_its_own_cookies() {
    let (bramble, _replica) = setup().await;
    for (node, upgrade) in [(0, "x-none"), (1, "x-none"), (0, "upgrade"), (1, "upgrade")] {
        let mut headers = vec![("connection", "upgrade"), (upgrade, "websocket")];
        let path = if upgrade == "upgrade" { "socket" } else { "name" };
        let set = format!("/function/page.ada/{path}?h=set-cookie:session=mine");
        let response = bramble.fetch(node, request(&set, &headers)).await;
        let cookie = response.header("set-cookie");
        assert_eq!(cookie, "bramble.page.ada.session=mine");

        headers.extend([
            ("cookie", "session=secret; bramble.page.ben.session=secret"),
            ("cookie", cookie),
        ]);
        let seen = bramble
            .fetch(node, request("/function/page.ada", &headers))
            .await
            .text();
        assert!(
            seen.contains("cookie: session=mine\n") && !seen.contains("secret"),
            "{seen}"
        );
    }
}

fn change_routes(bramble: &Bramble, change: impl Fn(&mut Routes)) {
    for node in &bramble.nodes {
        let mut routes = (*node.gateway.routes()).clone();
        change(&mut routes);
        node.gateway.set_routes(routes);
    }
}

/// Protects the function, and grants access to `users`.
fn grant(routes: &mut Routes, users: &[&str]) {
    routes.functions.get_mut(&name("page.ada")).unwrap().policy = Some(Arc::new(Policy {
        allows_anonymous: false,
        grants: users.iter().map(|user| Identity::user(user).name).collect(),
        networks: None,
    }));
}

/// Calls `path` with the token of `user`.
async fn call(bramble: &Bramble, node: usize, path: &str, user: &str) -> Response<Incoming> {
    let request = Request::get(format!("/function/page.ada/{path}"))
        .header("authorization", format!("Bearer {}", token(user)))
        .header("connection", "upgrade")
        .header(if path == "socket" { "upgrade" } else { "x-none" }, "websocket");
    send(bramble.nodes[node].public, request.body(String::new()).unwrap()).await
}

async fn socket(bramble: &Bramble, node: usize, user: &str) -> TokioIo<Upgraded> {
    let response = call(bramble, node, "socket", user).await;
    assert_eq!(response.status(), StatusCode::SWITCHING_PROTOCOLS);
    TokioIo::new(hyper::upgrade::on(response).await.unwrap())
}

async fn is_open(socket: &mut TokioIo<Upgraded>) -> bool {
    socket.write_all(b"ping").await.is_ok() && socket.read_exact(&mut [0; 4]).await.is_ok()
}

#[tokio::test]
async fn websockets_and_streams_end_when_their_access_is_revoked() {
    let (bramble, _replica) = setup().await;
    let id = |user| SessionId::from_token(&token(user));
    // Nobody has this token, so its socket relies on the function being open.
    let mut revoked = vec![socket(&bramble, 0, "z").await];
    change_routes(&bramble, |routes| {
        grant(routes, &["a", "b", "c", "d"]);
        for user in ["a", "b", "c", "d"] {
            let identity = Identity::user(user).with_token("phone", [].into());
            let validity = None;
            routes.tokens.insert(id(user), KnownToken { identity, validity });
        }
    });
    let (mut kept, mut streams) = (Vec::new(), Vec::new());
    for node in [0, 1] {
        kept.push(socket(&bramble, node, "a").await);
        for user in ["b", "c", "d"] {
            revoked.push(socket(&bramble, node, user).await);
        }
        streams.push(call(&bramble, node, "held", "b").await.into_body());
    }

    change_routes(&bramble, |routes| {
        routes.tokens.remove(&id("b"));
        let past = (Timestamp::from_millis(1), Timestamp::from_millis(2));
        routes.tokens.get_mut(&id("c")).unwrap().validity = Some(past);
        grant(routes, &["a", "b", "c"]);
    });
    for stream in streams {
        assert!(stream.collect().await.is_err());
    }
    for socket in &mut revoked {
        assert!(socket.read_u8().await.is_err());
    }
    for socket in &mut kept {
        assert!(is_open(socket).await);
    }
}
