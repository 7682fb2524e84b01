//! Listens for TCP connections, as all our servers do.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};

use tokio::net::{TcpListener, TcpSocket};

/// Connections that may wait to be accepted. With the usual 128, each further one of a rush is dropped, and comes again a second later.
const BACKLOG: u32 = 1024;

/// Listens on `address`; without one, on `port` of all addresses.
///
/// # Errors
/// If the address or port cannot be had.
pub fn listen(address: Option<SocketAddr>, port: u16) -> io::Result<TcpListener> {
    match address {
        Some(address) => on(address),
        // One IPv6 socket takes IPv4 as well, unless this system has no IPv6.
        None => {
            on((Ipv6Addr::UNSPECIFIED, port).into()).or_else(|_| on((Ipv4Addr::UNSPECIFIED, port).into()))
        }
    }
}

fn on(address: SocketAddr) -> io::Result<TcpListener> {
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
    async fn a_rush_of_connections_waits_to_be_accepted() {
        let listener = listen(Some((Ipv4Addr::LOCALHOST, 0).into()), 0).unwrap();
        let address = listener.local_addr().unwrap();
        let connect = |_| TcpStream::connect_timeout(&address, Duration::from_secs(30));
        let waiting: io::Result<Vec<TcpStream>> = (0..300).map(connect).collect();
        assert_eq!(waiting.unwrap().len(), 300);
    }
}
