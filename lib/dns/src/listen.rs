//! Creates TCP listeners with the settings that all Bramble servers share.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use tokio::net::{TcpListener, TcpSocket};

/// The length of the accept queue. A burst of connections overflows the default length of 128, and the dropped clients
/// then wait a second before retrying.
const BACKLOG: u32 = 1024;

/// Listens on `address`, or on `port` on all interfaces if `address` is `None`.
///
/// # Errors
/// If binding fails.
pub fn listen(address: Option<SocketAddr>, port: u16) -> io::Result<TcpListener> {
    match address {
        Some(address) => bind(address),
        // An IPv6 socket also accepts IPv4. Fall back to IPv4 if the system has no IPv6.
        None => {
            bind((Ipv6Addr::UNSPECIFIED, port).into()).or_else(|_| bind((Ipv4Addr::UNSPECIFIED, port).into()))
        }
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use std::{net::TcpStream, time::Duration};

    use super::*;

    #[tokio::test]
    async fn backlog_holds_a_burst_of_connections() {
        let listener = listen(Some((Ipv4Addr::LOCALHOST, 0).into()), 0).unwrap();
        let address = listener.local_addr().unwrap();
        let connect = |_| TcpStream::connect_timeout(&address, Duration::from_secs(30));
        let waiting: io::Result<Vec<TcpStream>> = (0..300).map(connect).collect();
        assert_eq!(waiting.unwrap().len(), 300);
    }
}
