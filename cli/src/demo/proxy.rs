//! Replaces `bramble.local` in the demo with one address that always leads to a running node.
//!
//! It forwards plain TCP connections and does not interpret HTTP.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

/// How long a new connection may wait for a running node. A node starts in about a second and restarts in a few.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns the URL of a listener. Browsers refuse `0.0.0.0`, on which the demo listens in a container.
pub(super) fn url(mut address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        match &mut address {
            SocketAddr::V4(address) => address.set_ip(Ipv4Addr::LOCALHOST),
            SocketAddr::V6(address) => address.set_ip(Ipv6Addr::LOCALHOST),
        }
    }
    format!("http://{address}")
}

/// Forwards each connection from `listener` to the first of `nodes` that accepts it, until `stop` is cancelled.
pub(super) async fn serve(listener: TcpListener, nodes: Vec<SocketAddr>, stop: CancellationToken) {
    let nodes: Arc<[SocketAddr]> = nodes.into();
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => return,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((client, _)) => {
                tokio::spawn(forward(client, Arc::clone(&nodes), stop.clone()));
            }
            // Errors from `accept` are transient, such as a lack of file descriptors or a client that has disconnected.
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    }
}

async fn forward(mut client: TcpStream, nodes: Arc<[SocketAddr]>, stop: CancellationToken) {
    let Some(mut node) = connect_to_any(&nodes).await else {
        return;
    };
    _ = client.set_nodelay(true);
    _ = node.set_nodelay(true);
    tokio::select! {
        () = stop.cancelled() => {}
        // Either side may close the connection at any moment, which is not an error.
        _ = copy_bidirectional(&mut client, &mut node) => {}
    }
}

async fn connect_to_any(nodes: &[SocketAddr]) -> Option<TcpStream> {
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    while Instant::now() < deadline {
        for node in nodes {
            if let Ok(Ok(stream)) = timeout(Duration::from_secs(1), TcpStream::connect(node)).await {
                return Some(stream);
            }
        }
        sleep(Duration::from_millis(50)).await;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_on_all_addresses_is_shown_as_loopback() {
        for (address, expected) in [
            ("0.0.0.0:8080", "http://127.0.0.1:8080"),
            ("[::]:8080", "http://[::1]:8080"),
            ("192.0.2.7:81", "http://192.0.2.7:81"),
        ] {
            assert_eq!(url(address.parse().unwrap()), expected);
        }
    }
}
