//! Tests slow uploads, and responses that are ready before the upload has ended.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use gateway::GatewayConfig;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

use crate::common::{Bramble, ChannelBody, Replica, send};

#[tokio::test]
async fn slow_upload_does_not_time_out_while_it_makes_progress() {
    let config = GatewayConfig {
        invoke_limit: Duration::from_secs(3),
        ..GatewayConfig::default()
    };
    let mut bramble = Bramble::with_config(2, config).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    let upload = async |node: usize| {
        let (sender, body) = ChannelBody::new();
        let request = Request::post("/function/env/text").body(body).unwrap();
        tokio::spawn(async move {
            for _ in 0..40 {
                sender.send(Bytes::from_static(b"piece ")).await.unwrap();
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
        let response = send(bramble.nodes[node].public, request).await;
        assert_eq!(response.status(), StatusCode::OK);
        let text = response.into_body().collect().await.unwrap().to_bytes();
        assert!(text.ends_with(format!("body: {}\n", "piece ".repeat(40)).as_bytes()));
    };
    tokio::join!(upload(1), upload(0));
}

#[tokio::test]
async fn early_response_reaches_a_client_that_uploads_before_reading() {
    let mut bramble = Bramble::start(2).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bramble.place("env", 1, 1, listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let (mut socket, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut head = [0; 1024];
                _ = socket.read(&mut head).await.unwrap();
                socket
                    .write_all(b"HTTP/1.1 413 Too Large\r\ncontent-length: 0\r\n\r\n")
                    .await
                    .unwrap();
                std::future::pending::<()>().await
            });
        }
    });
    for node in [1, 0] {
        let mut socket = tokio::net::TcpStream::connect(bramble.nodes[node].public)
            .await
            .unwrap();
        let length = 20 << 20;
        let head = format!("POST /function/env HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n");
        socket.write_all(head.as_bytes()).await.unwrap();
        socket.write_all(&vec![7; length]).await.unwrap();
        let mut response = [0; 12];
        socket.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"HTTP/1.1 413");
    }
}

/// Responds as soon as a request's headers arrive, and never reads its body.
async fn start_early_responder() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut head: Vec<u8> = Vec::new();
                while !head.windows(4).any(|end| end == b"\r\n\r\n") {
                    let mut chunk = [0; 1024];
                    let read = stream.read(&mut chunk).await.unwrap();
                    head.extend(&chunk[..read]);
                }
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nearly")
                    .await
                    .unwrap();
                std::future::pending::<()>().await;
            });
        }
    });
    address
}

#[tokio::test]
async fn early_response_reaches_a_client_that_is_still_uploading() {
    for node in [0, 1] {
        let mut bramble = Bramble::start(2).await;
        bramble.place("env", 1, node, start_early_responder().await);
        let body = Bytes::from(vec![7; 5_000_000]);
        let response = bramble
            .fetch(0, Request::post("/function/env").body(body).unwrap())
            .await;
        assert_eq!(
            (response.status, response.text().as_str()),
            (StatusCode::OK, "early")
        );
    }
}
