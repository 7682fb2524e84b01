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

    let response = client.request(listener.peer, get("/who")).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    assert_eq!(text(response).await, a.id().to_string());
}

#[tokio::test]
async fn calls_use_http_2() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let response = Client::new(node(&authority))
        .request(listener.peer, get("/version"))
        .await
        .unwrap();
    assert_eq!(response.version(), Version::HTTP_2);
    assert_eq!(text(response).await, "HTTP/2.0");
}

#[tokio::test]
async fn request_to_a_closed_port_is_safe_to_retry() {
    let authority = Authority::create().unwrap();
    let closed_address = TcpListener::bind("127.0.0.1:0")
        .await
        .unwrap()
        .local_addr()
        .unwrap();
    let peer = Peer {
        id: node(&authority).id(),
        address: closed_address,
    };
    let client = Client::new(node(&authority));
    assert!(
        client
            .request(peer, get("/who"))
            .await
            .unwrap_err()
            .is_safe_to_retry()
    );
    assert!(
        client
            .upgrade(peer, get("/who"))
            .await
            .unwrap_err()
            .is_safe_to_retry()
    );
}

#[tokio::test]
async fn client_reaches_peer_after_its_address_changes() {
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
    let reported = Peer {
        // An unreachable network (TEST-NET-1).
        address: "192.0.2.1:7443".parse().unwrap(),
        ..listener.peer
    };
    client.set_discovered_addresses(reported.id, &[listener.peer.address]);
    client.request(reported, get("/who")).await.unwrap();
    client.upgrade(reported, get("/upgrade")).await.unwrap();
    client.set_discovered_addresses(reported.id, &[]);
    assert!(client.request(reported, get("/who")).await.is_err());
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
    client.set_discovered_addresses(
        reported.id,
        &[reported.address, stranger.peer.address, listener.peer.address],
    );
    client.request(reported, get("/who")).await.unwrap();
}

#[tokio::test]
async fn forged_discovered_address_does_not_make_peer_unreachable() {
    let authority = Authority::create().unwrap();
    let client = Client::new(node(&authority));
    let listener = listen(node(&authority)).await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stranger = listen(node(&Authority::create().unwrap())).await;
    for claimed in [silent.local_addr().unwrap(), stranger.peer.address] {
        client.set_discovered_addresses(listener.peer.id, &[claimed]);
        client.request(listener.peer, get("/who")).await.unwrap();
    }
}

#[tokio::test]
async fn slow_failures_on_every_address_return_a_connect_error() {
    let close_after = |delay_ms| async move {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            drop(stream);
        });
        address
    };
    let authority = Authority::create().unwrap();
    let client = Client::new(node(&authority));
    let peer = Peer {
        id: node(&authority).id(),
        address: close_after(600).await,
    };
    client.set_discovered_addresses(peer.id, &[close_after(500).await]);
    let error = client.request(peer, get("/who")).await.unwrap_err();
    assert!(error.is_safe_to_retry(), "{error}");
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
    let restarted = listen_at(address, identity).await;
    client.request(restarted.peer, get("/who")).await.unwrap();
}

#[tokio::test]
async fn requests_to_a_dead_peer_share_one_connection_attempt() {
    let authority = Authority::create().unwrap();
    // This listener accepts connections but never responds.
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
        "the requests should share one connection attempt"
    );
}

#[tokio::test]
async fn peer_that_refuses_serial_connections_is_still_reachable() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let client = Client::new(node(&authority));
    assert!(client.open_serial(listener.peer).await.is_none());
    assert!(client.is_reachable(listener.peer).await);
}
