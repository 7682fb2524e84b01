//! Reads the start of a TLS handshake, to tell the protocols on the node-to-node port apart.

use std::{io, time::Duration};

use rustls::server::Acceptor;
use tokio::net::TcpStream;
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};

use crate::{
    read_ahead::ReadAhead,
    tls::{JOIN, SERIAL},
};

/// The TLS handshake timeout. A handshake takes almost a second on a Pi 2 that is starting 20 functions.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for the ClientHello. It is short so that silent connections cannot occupy the limited slots for new
/// connections.
pub(crate) const HELLO_TIMEOUT: Duration = Duration::from_secs(2);

/// The first message of a handshake, which identifies the protocol.
pub(crate) enum Hello {
    /// The join protocol.
    Join(StartHandshake<ReadAhead>),
    /// HTTP between members.
    Member(StartHandshake<ReadAhead>),
    /// HTTP between members on a serial connection.
    Serial(StartHandshake<ReadAhead>),
}

impl Hello {
    pub(crate) async fn read(socket: TcpStream) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        let start = LazyConfigAcceptor::new(Acceptor::default(), socket.into()).await?;
        let offers = |wanted: &[u8]| {
            let protocols = start.client_hello().alpn();
            protocols.is_some_and(|mut protocols| protocols.any(|protocol| protocol == wanted))
        };
        Ok(if offers(JOIN) {
            Self::Join(start)
        } else if offers(SERIAL) {
            Self::Serial(start)
        } else {
            Self::Member(start)
        })
    }
}
