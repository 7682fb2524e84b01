//! Tests that non-members, removed nodes and blocked nodes are disconnected.

use std::{sync::atomic::Ordering, time::Duration};

use api::NodeId;
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::service::service_fn;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};
use tokio_util::sync::CancellationToken;
use transport::{Authority, Body, Client, Peer, PeerStatus, REMOVED, serve};

use crate::{ChannelBody, get, handle_request, listen, node, upgrade};

/// How long to wait for a disconnect. It must be shorter than the 90-second idle timeout, which also closes
/// connections.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn former_member_is_refused_and_disconnected() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let client = Client::new(node(&authority));
    let hanging = tokio::spawn({
        let (client, peer) = (client.clone(), listener.peer);
        async move { client.request(peer, get("/hang")).await }
    });
    client.request(listener.peer, get("/who")).await.unwrap();

    listener.admitted.store(false, Ordering::Relaxed);
    let refused = client.request(listener.peer, get("/who")).await;
    assert!(refused.is_err() || refused.unwrap().status() == StatusCode::FORBIDDEN);
    let aborted = tokio::time::timeout(DISCONNECT_TIMEOUT, hanging).await;
    let error = aborted
        .expect("the call in progress should be aborted")
        .unwrap()
        .unwrap_err();
    assert!(!error.is_safe_to_retry());
    let response = client.request(listener.peer, get("/who")).await;
    assert!(response.is_err() || response.unwrap().status() == StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn removed_peer_gets_status_410_with_an_empty_body() {
    let authority = Authority::create().unwrap();
    let identity = node(&authority);
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = Peer {
        id: identity.id(),
        address: socket.local_addr().unwrap(),
    };
    let removed = |_: NodeId| PeerStatus::Removed { epoch: 7 };
    tokio::spawn(serve(
        socket,
        identity,
        removed,
        service_fn(handle_request),
        CancellationToken::new(),
    ));
    let client = Client::new(node(&authority));
    // The connection is closed within a second, and a new connection gets the same response.
    for _ in 0..2 {
        let response = client.request(peer, get("/who")).await.unwrap();
        assert_eq!(response.status(), REMOVED);
        assert_eq!(response.headers()[transport::EPOCH_HEADER], "7");
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert!(body.is_empty(), "the body should be empty");
        tokio::time::sleep(Duration::from_millis(1_300)).await;
    }
    // A node from another bramble gets no response.
    let stranger = Client::new(node(&Authority::create().unwrap()));
    assert!(stranger.request(peer, get("/who")).await.is_err());
}

#[tokio::test]
async fn upgraded_connection_closes_when_membership_ends() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let mut socket = upgrade(&Client::new(node(&authority)), &listener).await;
    socket.write_all(b"ping").await.unwrap();
    let mut buffer = [0; 4];
    socket.read_exact(&mut buffer).await.unwrap();

    listener.admitted.store(false, Ordering::Relaxed);
    let ended = tokio::time::timeout(DISCONNECT_TIMEOUT, socket.read(&mut buffer)).await;
    assert!(matches!(
        ended.expect("the connection should close"),
        Ok(0) | Err(_)
    ));
}

#[tokio::test]
async fn blocked_peer_is_disconnected_until_unblocked() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let peer = listener.peer;
    let client = Client::new(node(&authority));
    let hanging = tokio::spawn({
        let client = client.clone();
        async move { client.request(peer, get("/hang")).await }
    });
    let (_sender, body) = tokio::sync::mpsc::channel::<Bytes>(1);
    let request = Request::post("/echo")
        .body(Body::other(ChannelBody(Mutex::new(body))))
        .unwrap();
    let response = client.request(peer, request).await.unwrap();
    let mut upgraded = upgrade(&client, &listener).await;
    upgraded.write_all(b"ping").await.unwrap();
    upgraded.read_exact(&mut [0; 4]).await.unwrap();

    client.block(&[peer.id].into());
    let hung = tokio::time::timeout(DISCONNECT_TIMEOUT, hanging)
        .await
        .expect("the call should be aborted");
    assert!(!hung.unwrap().unwrap_err().is_safe_to_retry());
    let streamed = tokio::time::timeout(DISCONNECT_TIMEOUT, response.into_body().collect()).await;
    assert!(streamed.expect("the stream should be aborted").is_err());
    let read = tokio::time::timeout(DISCONNECT_TIMEOUT, upgraded.read(&mut [0; 4])).await;
    assert!(matches!(
        read.expect("the connection should close"),
        Ok(0) | Err(_)
    ));

    let refused = client.request(peer, get("/who")).await.unwrap_err();
    assert!(refused.is_safe_to_retry(), "{refused}");
    let other = listen(node(&authority)).await;
    assert!(client.request(other.peer, get("/who")).await.is_ok());
    client.unblock(peer.id);
    assert!(client.request(peer, get("/who")).await.is_ok());
}

#[tokio::test]
async fn blocking_a_peer_aborts_requests_to_its_old_address() {
    let authority = Authority::create().unwrap();
    let identity = node(&authority);
    let (old, new) = (listen(identity.clone()).await, listen(identity).await);
    let client = Client::new(node(&authority));
    let hanging = tokio::spawn({
        let (client, peer) = (client.clone(), old.peer);
        async move { client.request(peer, get("/hang")).await }
    });
    // This request uses the same connection as the hanging request.
    client.request(old.peer, get("/who")).await.unwrap();
    client.request(new.peer, get("/who")).await.unwrap();
    client.block(&[new.peer.id].into());
    let hung = tokio::time::timeout(DISCONNECT_TIMEOUT, hanging).await;
    assert!(hung.expect("the call should be aborted").unwrap().is_err());
}
