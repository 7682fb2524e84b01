//! Reserves addresses for programs that a test starts.
//!
//! Without a reservation, a parallel test or an outgoing connection could take a free port before the program listens
//! on it.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A loopback address that stays reserved until this value is dropped. The reserving socket is bound but does not
/// listen, so the program under test can still bind the address and listen on it.
#[derive(Debug)]
pub struct Reserved {
    /// The address for the program to listen on.
    pub address: SocketAddr,
    _socket: TcpSocket,
}

impl Reserved {
    /// Reserves a free port.
    #[expect(clippy::new_without_default, reason = "each call reserves a different port")]
    pub fn new() -> Self {
        let reserve = || {
            let socket = TcpSocket::new_v4()?;
            // This lets the program bind the address too.
            socket.set_reuseaddr(true)?;
            socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
            Ok::<_, std::io::Error>(Self {
                address: socket.local_addr()?,
                _socket: socket,
            })
        };
        reserve().expect("there are free ports on loopback")
    }
}
