//! Forwards published UDP ports. Each client's datagrams travel to the service as a stream, preceded by their lengths.

mod clients;
mod socket;

use std::{
    collections::HashMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::{
    io::{DuplexStream, duplex},
    net::UdpSocket,
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::{
    RETRY, Shared,
    relay::{BUFFER, Connection, Target},
};
pub(super) use clients::Clients;
use clients::Slot;
use socket::Client;
pub(super) use socket::Socket;

/// A client is forgotten after this time without traffic.
const IDLE: Duration = Duration::from_secs(120);

/// The number of a client's datagrams that can wait. Further ones are dropped.
const QUEUE: usize = 32;

const MAX_DATAGRAM: usize = u16::MAX as usize;

/// Serves a published port.
pub(super) async fn serve(shared: Arc<Shared>, socket: Socket, target: Target) {
    let socket = Arc::new(socket);
    let mut queues: HashMap<Client, mpsc::Sender<Bytes>> = HashMap::new();
    let (mut sessions, mut buffer) = (JoinSet::new(), vec![0; MAX_DATAGRAM]);
    loop {
        let Ok((length, client)) = socket.receive(&mut buffer).await else {
            sleep(RETRY / 10).await;
            continue;
        };
        if queues.get(&client).is_none_or(mpsc::Sender::is_closed) {
            queues.retain(|_, queue| !queue.is_closed());
            while sessions.try_join_next().is_some() {}
            let (queue, requests) = mpsc::channel(QUEUE);
            let (shared, socket, target) = (shared.clone(), socket.clone(), target.clone());
            let slot = shared.udp_senders.admit(&target.app);
            sessions.spawn(async move {
                let session = Box::pin(session(&shared, &socket, client, &target, requests, &slot));
                slot.evicted.run_until_cancelled(session).await
            });
            queues.insert(client, queue);
        }
        _ = queues[&client].try_send(Bytes::copy_from_slice(&buffer[..length]));
    }
}

/// Forwards one client's datagrams, until it is idle or the app moves.
async fn session(
    shared: &Shared,
    socket: &Socket,
    client: Client,
    target: &Target,
    mut requests: mpsc::Receiver<Bytes>,
    slot: &Slot,
) -> Option<()> {
    let mut orders = shared.orders.subscribe();
    let mut service = datagrams(shared.connect(target).await?);
    loop {
        let exchange = async {
            tokio::select! {
                request = requests.recv() => service.send(request?).await.ok(),
                response = service.next() => socket.send(&response?.ok()?, &client).await.ok().map(drop),
                _ = orders.changed() => None,
            }
        };
        timeout(IDLE, exchange).await.ok()??;
        slot.touch();
    }
}

/// Returns a stream for one client's datagrams to a service on this node.
pub(super) async fn connect(shared: &Shared, app: &str, service: SocketAddr) -> io::Result<DuplexStream> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    socket.connect(service).await?;
    let (ours, theirs) = duplex(BUFFER);
    tokio::spawn(deliver(ours, socket, shared.udp_sockets.admit(app)));
    Ok(theirs)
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
    let receive = async {
        loop {
            // Most clients are idle, and should not hold a buffer.
            socket.peek_sender().await?;
            let mut datagram = Vec::with_capacity(MAX_DATAGRAM);
            socket.recv_buf(&mut datagram).await?;
            slot.touch();
            responses.send(Bytes::from(datagram)).await?;
        }
    };
    tokio::select! {
        ended = send => ended,
        ended = receive => ended,
        () = slot.evicted.cancelled() => Ok(()),
    }
}

fn datagrams<C: Connection>(stream: C) -> Framed<C, LengthDelimitedCodec> {
    LengthDelimitedCodec::builder()
        .length_field_type::<u16>()
        .new_framed(stream)
}
