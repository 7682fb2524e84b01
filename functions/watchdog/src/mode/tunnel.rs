//! A request of http mode that asks to switch protocols (WebSocket). It gets a connection of its own, which hyper
//! drives, and a tunnel once the server agrees.

use http1::Response;
use hyper::StatusCode;
use hyper::client::conn::http1::Builder;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::spawn_local;

use super::reply::Reply;
use crate::limit::Permit;
use crate::server::{MOST_HEADER_BYTES, MOST_HEADERS};
use crate::upload::Upload;

/// Sends the request on `stream`, and waits for the head of the answer.
pub(super) async fn send(
    stream: TcpStream,
    request: hyper::Request<Upload>,
    caller: Option<OnUpgrade>,
    permit: &Permit,
) -> hyper::Result<Response<Reply>> {
    let (mut sender, connection) = Builder::new()
        .max_headers(MOST_HEADERS)
        .max_buf_size(MOST_HEADER_BYTES)
        .handshake(TokioIo::new(stream))
        .await?;
    // Its errors reach the task that waits for the answer.
    spawn_local(async { _ = connection.with_upgrades().await });
    let mut response = sender.send_request(request).await?;
    if let (Some(caller), StatusCode::SWITCHING_PROTOCOLS) = (caller, response.status()) {
        spawn_local(tunnel(caller, hyper::upgrade::on(&mut response), permit.share()));
    }
    Ok(response.map(Reply::Apart).into())
}

/// Copies bytes both ways until either side closes. It counts as an invocation under way for that long.
async fn tunnel(caller: OnUpgrade, server: OnUpgrade, permit: Permit) {
    if let (Ok(caller), Ok(server)) = tokio::join!(caller, server) {
        let (mut caller, mut server) = (TokioIo::new(caller), TokioIo::new(server));
        // Either side may break off at any time; there is nothing left to report.
        _ = tokio::io::copy_bidirectional(&mut caller, &mut server).await;
    }
    drop(permit);
}
