//! Carries the datagrams of all clients of one port between two nodes. A tunnel per client would cost a TLS handshake for
//! every DNS lookup.
//!
//! A frame is a three-byte length, the client's [`Key`] and a datagram. An empty frame is a heartbeat from the app's node.

use std::{
    future::ready,
    io,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt as _, SinkExt as _, Stream, StreamExt as _, stream};
use tokio::{
    io::{DuplexStream, duplex},
    sync::mpsc,
    time::{sleep, timeout},
};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::{Datagram, IDLE_TIMEOUT, MAX_DATAGRAM, QUEUE_CAPACITY, deliver, socket::Key};
use crate::apps::{
    Shared,
    relay::{BUFFER_SIZE, Connection, Target},
};

/// The time between heartbeats while there are no responses.
const HEARTBEAT: Duration = Duration::from_secs(2);

/// A tunnel that receives nothing for this long is replaced. TCP alone can take minutes to detect that a node has
/// restarted.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(10);

fn frames<C: Connection>(stream: C) -> Framed<C, LengthDelimitedCodec> {
    LengthDelimitedCodec::builder()
        .length_field_length(3)
        .max_frame_length(size_of::<Key>() + MAX_DATAGRAM)
        .new_framed(stream)
}

fn encode((key, datagram): Datagram) -> Bytes {
    [&key[..], &datagram[..]].concat().into()
}

fn decode(frame: &BytesMut) -> Option<Datagram> {
    let (key, datagram): (&Key, _) = frame.split_first_chunk()?;
    Some((*key, Bytes::copy_from_slice(datagram)))
}

/// Sends `requests` to the app's node, until the tunnel fails or is idle.
pub(super) async fn forward(
    tunnel: impl Connection,
    mut requests: impl Stream<Item = Datagram> + Unpin,
    responses: &mpsc::Sender<Datagram>,
) {
    let (mut outgoing, mut incoming) = frames(tunnel).split();
    let is_used = AtomicBool::new(false);
    let send = async {
        while let Some(request) = requests.next().await {
            is_used.store(true, Relaxed);
            outgoing.feed(encode(request)).await?;
            while let Some(Some(waiting)) = requests.next().now_or_never() {
                outgoing.feed(encode(waiting)).await?;
            }
            outgoing.flush().await?;
        }
        io::Result::Ok(())
    };
    let receive = async {
        while let Ok(Some(Ok(frame))) = timeout(RECEIVE_TIMEOUT, incoming.next()).await {
            if let Some(response) = decode(&frame) {
                is_used.store(true, Relaxed);
                _ = responses.send(response).await;
            }
        }
    };
    let idle = async {
        sleep(IDLE_TIMEOUT).await;
        while is_used.swap(false, Relaxed) {
            sleep(IDLE_TIMEOUT).await;
        }
    };
    tokio::select! {
        _ = send => {}
        () = receive => {}
        () = idle => {}
    }
}

/// Starts serving a tunnel to a service on this node. The caller must join the returned stream to the other node's
/// connection.
pub(in crate::apps) fn accept(shared: Arc<Shared>, target: Target) -> DuplexStream {
    let (local, remote) = duplex(BUFFER_SIZE);
    tokio::spawn(async move {
        let (outgoing, incoming) = frames(local).split();
        let (responses, waiting) = mpsc::channel::<Datagram>(QUEUE_CAPACITY);
        let requests = incoming
            .take_while(|frame| ready(frame.is_ok()))
            .filter_map(|frame| ready(frame.ok().as_ref().and_then(decode)));
        let send = stream::unfold(waiting, |mut waiting| async move {
            let frame = match timeout(HEARTBEAT, waiting.recv()).await {
                Ok(response) => encode(response?),
                Err(_) => Bytes::new(),
            };
            Some((io::Result::Ok(frame), waiting))
        });
        let requests = pin!(requests);
        tokio::select! {
            () = deliver(&shared, &target, requests, &responses) => {}
            _ = send.forward(outgoing) => {}
        }
    });
    remote
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn tunnel_carries_several_clients_until_heartbeats_stop() {
        let key = |number| -> Key { [number; size_of::<Key>()] };
        let sent = [
            (key(1), Bytes::new()),
            (key(2), Bytes::from(vec![7; MAX_DATAGRAM])),
        ];
        let (local, remote) = duplex(BUFFER_SIZE);
        let (responses, mut received) = mpsc::channel(QUEUE_CAPACITY);
        let mut peer = frames(remote);
        let echo = async {
            for _ in 0..2 {
                let frame = peer.next().await.unwrap().unwrap();
                peer.send(Bytes::new()).await.unwrap();
                peer.send(frame.freeze()).await.unwrap();
            }
        };
        let requests = stream::iter(sent.clone()).chain(stream::pending());
        let (ended, ()) = tokio::join!(
            timeout(IDLE_TIMEOUT / 2, forward(local, requests, &responses)),
            echo
        );
        assert!(ended.is_ok());
        for datagram in sent {
            assert_eq!(received.try_recv().unwrap(), datagram);
        }
        assert!(received.is_empty());
    }
}
