//! Exchanges datagrams with 0.7 nodes, which use one tunnel per client. Each datagram is preceded by its length.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use futures_util::{SinkExt as _, StreamExt as _};
use tokio::{
    io::{DuplexStream, duplex},
    net::UdpSocket,
    time::timeout,
};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::{IDLE_TIMEOUT, Session, Slot, receive};
use crate::apps::{
    Shared,
    relay::{BUFFER_SIZE, Connection, Target},
};

/// Forwards one client's datagrams to the app's node, until the client is idle.
pub(super) async fn forward(shared: Arc<Shared>, target: Target, mut session: Session) -> Option<()> {
    let mut service = datagrams(shared.connect(&target).await?);
    loop {
        let exchange = async {
            tokio::select! {
                request = session.requests.recv() => service.send(request?).await.ok(),
                response = service.next() => session.responses.send((session.key, response?.ok()?.freeze())).await.ok(),
            }
        };
        timeout(IDLE_TIMEOUT, exchange).await.ok()??;
        session.slot.touch();
    }
}

/// Returns a stream for one client's datagrams to a service on this node.
pub(in crate::apps) async fn connect(
    shared: &Shared,
    app: &str,
    service: SocketAddr,
) -> io::Result<DuplexStream> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    socket.connect(service).await?;
    let (local, remote) = duplex(BUFFER_SIZE);
    tokio::spawn(deliver(local, socket, shared.udp_sockets.admit(app)));
    Ok(remote)
}

async fn deliver(stream: DuplexStream, socket: UdpSocket, slot: Arc<Slot>) -> io::Result<()> {
    let (mut responses, mut requests) = datagrams(stream).split();
    let send = async {
        while let Some(datagram) = requests.next().await {
            slot.touch();
            socket.send(&datagram?).await?;
        }
        Ok(())
    };
    let respond = async {
        loop {
            let datagram = receive(&socket).await?;
            slot.touch();
            responses.send(datagram).await?;
        }
    };
    tokio::select! {
        result = send => result,
        result = respond => result,
        () = slot.evicted.cancelled() => Ok(()),
    }
}

fn datagrams<C: Connection>(stream: C) -> Framed<C, LengthDelimitedCodec> {
    LengthDelimitedCodec::builder()
        .length_field_type::<u16>()
        .new_framed(stream)
}
