//! Tests connecting to peers that change address, are on two networks, stop or restart.

use std::time::Duration;

use http::{StatusCode, Version};
use tokio::net::TcpListener;
use transport::{Authority, Client, Peer};

use crate::{get, listen, listen_at, node, text};

#[tokio::test]
async fn request_carries_the_authenticated_peer_id() {
    let authority = Authority::create().unwrap();
    let (a, b) = (node(&authority), node(&authority));
    let listener = listen(b).await;
    let client = Client::new(a.clone());

    let answer = client.request(listener.peer, get("/who")).await.unwrap();
    assert_eq!(answer.status(), StatusCode::OK);
    assert_eq!(text(answer).await, a.id().to_string());
}

#[tokio::test]
async fn calls_use_http_2() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let answer = Client::new(node(&authority))
        .request(listener.peer, get("/version"))
        .await
        .unwrap();
    assert_eq!(answer.version(), Version::HTTP_2);
    assert_eq!(text(answer).await, "HTTP/2.0");
}

#[tokio::test]
async fn request_to_a_closed_port_is_safe_to_retry() {
    let authority = Authority::create().unwrap();
    let gone = TcpListener::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let peer = Peer {
        id: node(&authority).id(),
        address: gone,
    };
    let client = Client::new(node(&authority));
    assert!(
        client
            .request(peer, get("/who"))
            .await
            .unwrap_err()
            .nothing_was_begun()
    );
    assert!(
        client
            .upgrade(peer, get("/who"))
            .await
            .unwrap_err()
            .nothing_was_begun()
    );
}

#[tokio::test]
async fn a_peer_that_moved_is_found_at_its_new_address() {
    let authority = Authority::create().unwrap();
    let identity = node(&authority);
    let client = Client::new(node(&authority));
    let before = listen(identity.clone()).await;
    client.request(before.peer, get("/who")).await.unwrap();
    let after = listen(identity).await;
    before.shutdown.cancel();
    client.request(after.peer, get("/who")).await.unwrap();
}

#[tokio::test]
async fn discovered_address_overrides_the_reported_address() {
    let authority = Authority::create().unwrap();
    let client = Client::new(node(&authority));
    let listener = listen(node(&authority)).await;
    let told = Peer {
        // An unreachable network (TEST-NET-1).
        address: "192.0.2.1:7443".parse().unwrap(),
        ..listener.peer
    };
    client.seen_at(told.id, &[listener.peer.address]);
    client.request(told, get("/who")).await.unwrap();
    client.upgrade(told, get("/upgrade")).await.unwrap();
    client.seen_at(told.id, &[]);
    assert!(client.request(told, get("/who")).await.is_err());
}

#[tokio::test]
async fn every_discovered_address_of_a_peer_is_tried() {
    let authority = Authority::create().unwrap();
    let client = Client::new(node(&authority));
    let listener = listen(node(&authority)).await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stranger = listen(node(&Authority::create().unwrap())).await;
    let reported = Peer {
        address: silent.local_addr().unwrap(),
        ..listener.peer
    };
    client.seen_at(
        reported.id,
        &[reported.address, stranger.peer.address, listener.peer.address],
    );
    client.request(reported, get("/who")).await.unwrap();
}

#[tokio::test]
async fn impersonating_a_node_does_not_make_it_unreachable() {
    let authority = Authority::create().unwrap();
    let client = Client::new(node(&authority));
    let listener = listen(node(&authority)).await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stranger = listen(node(&Authority::create().unwrap())).await;
    for claimed in [silent.local_addr().unwrap(), stranger.peer.address] {
        client.seen_at(listener.peer.id, &[claimed]);
        client.request(listener.peer, get("/who")).await.unwrap();
    }
}

#[tokio::test]
async fn slow_failures_on_every_address_return_a_connect_error() {
    let slow = |after| async move {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            tokio::time::sleep(Duration::from_millis(after)).await;
            drop(stream);
        });
        address
    };
    let authority = Authority::create().unwrap();
    let client = Client::new(node(&authority));
    let peer = Peer {
        id: node(&authority).id(),
        address: slow(600).await,
    };
    client.seen_at(peer.id, &[slow(500).await]);
    let error = client.request(peer, get("/who")).await.unwrap_err();
    assert!(error.nothing_was_begun(), "{error}");
}

#[tokio::test]
async fn client_reconnects_after_the_peer_restarts() {
    let authority = Authority::create().unwrap();
    let identity = node(&authority);
    let client = Client::new(node(&authority));
    let first = listen(identity.clone()).await;
    let address = first.peer.address;
    client.request(first.peer, get("/who")).await.unwrap();
    drop(first);
    wait::until_async("the port to be free", async || TcpListener::bind(address).await).await;
    let again = listen_at(address, identity).await;
    client.request(again.peer, get("/who")).await.unwrap();
}

#[tokio::test]
async fn requests_to_a_dead_peer_share_one_connection_attempt() {
    let authority = Authority::create().unwrap();
    // Accepts connections and stays silent.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = Peer {
        id: node(&authority).id(),
        address: silent.local_addr().unwrap(),
    };
    let client = Client::new(node(&authority));
    let calls: Vec<_> = (0..20)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move { client.request(peer, get("/who")).await.is_err() })
        })
        .collect();
    for call in calls {
        assert!(call.await.unwrap());
    }
    let silent = silent.into_std().unwrap();
    assert_eq!(
        silent.incoming().map_while(Result::ok).count(),
        1,
        "they share one attempt to connect"
    );
}

#[tokio::test]
async fn peer_without_serial_support_is_still_reachable() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let client = Client::new(node(&authority));
    assert!(client.serial(listener.peer).await.is_none());
    assert!(client.is_there(listener.peer).await);
}
