//! Handles protocol upgrades such as WebSocket in http mode. Each request gets a dedicated hyper connection, which
//! becomes a tunnel if the server accepts.

use http1::Response;
use hyper::StatusCode;
use hyper::client::conn::http1::Builder;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::spawn_local;

use super::upstream_body::UpstreamBody;
use crate::limit::Permit;
use crate::request::{MAX_HEADER_BYTES, MAX_HEADERS};
use crate::upload::Upload;

/// Sends the request on `stream`, and waits for the response headers.
pub(super) async fn send(
    stream: TcpStream,
    request: hyper::Request<Upload>,
    caller: Option<OnUpgrade>,
    permit: &Permit,
) -> hyper::Result<Response<UpstreamBody>> {
    let (mut sender, connection) = Builder::new()
        .max_headers(MAX_HEADERS)
        .max_buf_size(MAX_HEADER_BYTES)
        .handshake(TokioIo::new(stream))
        .await?;
    // Connection errors are reported through `send_request`.
    spawn_local(async { _ = connection.with_upgrades().await });
    let mut response = sender.send_request(request).await?;
    if let (Some(caller), StatusCode::SWITCHING_PROTOCOLS) = (caller, response.status()) {
        spawn_local(tunnel(caller, hyper::upgrade::on(&mut response), permit.share()));
    }
    Ok(response.map(UpstreamBody::Hyper).into())
}

/// Copies bytes in both directions until either side closes. The tunnel counts as an in-flight call until then.
async fn tunnel(caller: OnUpgrade, server: OnUpgrade, permit: Permit) {
    if let (Ok(caller), Ok(server)) = tokio::join!(caller, server) {
        let (mut caller, mut server) = (TokioIo::new(caller), TokioIo::new(server));
        // Either side may disconnect at any time, so errors are not reported.
        _ = tokio::io::copy_bidirectional(&mut caller, &mut server).await;
    }
    drop(permit);
}
