//! Detects dead peers.
//!
//! A peer that loses power does not close its connections, so a silent connection is pinged and then closed if it stays
//! silent. Any incoming data counts as a reply, because on a slow network the pong may be queued behind megabytes of
//! body data. Serial (HTTP/1.1) connections have no pings, so each relies on the pings of a linked HTTP/2 connection.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::task::AtomicWaker;
use h2::{Ping, PingPong};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use crate::{Network, Stream, read_ahead::ReadAhead};

/// How long a connection may be silent before it is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(2);

/// How long to wait for data after a ping. Together with [`PING_INTERVAL`], this detects a dead peer before the leader
/// marks it as down.
const PING_TIMEOUT: Duration = Duration::from_secs(2);

/// A socket that records when data arrives.
#[derive(Debug)]
pub(crate) struct MonitoredSocket {
    socket: ReadAhead,
    network: Network,
    peer: SocketAddr,
    activity: Arc<AtomicBool>,
    /// The link to an HTTP/2 connection, and the task that aborts this socket when the link is cancelled.
    link: Option<(Arc<Link>, AbortOnDropHandle<()>)>,
}

/// The state that an HTTP/2 connection shares with its linked serial connections.
#[derive(Debug)]
pub(crate) struct Liveness {
    /// Set when data arrives on the HTTP/2 connection or on any linked serial connection.
    pub(crate) activity: Arc<AtomicBool>,
    /// Whether the HTTP/2 connection has closed. Its serial connections can then no longer send, but may still receive
    /// pending responses.
    pub(crate) is_closed: AtomicBool,
    /// Aborts the serial connections.
    pub(crate) cancel: CancellationToken,
}

/// Caches whether [`Liveness::cancel`] has fired, which is cheaper than checking the token on every read.
#[derive(Debug)]
struct Link {
    liveness: Arc<Liveness>,
    is_broken: AtomicBool,
    reader: AtomicWaker,
}

impl MonitoredSocket {
    pub(crate) fn new(socket: TcpStream, network: Network, peer: SocketAddr) -> Self {
        Self {
            socket: socket.into(),
            network,
            peer,
            activity: Arc::default(),
            link: None,
        }
    }

    /// Links this socket to an HTTP/2 connection. `guard` is dropped when the socket is dropped or aborted.
    pub(crate) fn link(&mut self, liveness: Arc<Liveness>, guard: impl Send + 'static) {
        self.activity = liveness.activity.clone();
        let tie = Arc::new(Link {
            liveness,
            is_broken: AtomicBool::new(false),
            reader: AtomicWaker::new(),
        });
        let task_link = tie.clone();
        let task = tokio::spawn(async move {
            task_link.liveness.cancel.cancelled().await;
            task_link.is_broken.store(true, Ordering::Release);
            task_link.reader.wake();
            drop(guard);
        });
        self.link = Some((tie, AbortOnDropHandle::new(task)));
    }

    /// Checks whether data may be sent now.
    fn poll_open(&self) -> Poll<io::Result<()>> {
        match &self.link {
            Some((link, _)) if link.liveness.is_closed.load(Ordering::Acquire) => {
                Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()))
            }
            _ if self.network.can_reach(self.peer) => Poll::Ready(Ok(())),
            _ => Poll::Pending,
        }
    }

    /// Returns the flag that is set when data arrives. The caller clears it.
    pub(crate) fn activity(&self) -> Arc<AtomicBool> {
        self.activity.clone()
    }
}

impl Stream for MonitoredSocket {
    fn socket(&mut self) -> &mut TcpStream {
        self.socket.socket()
    }
}

/// Returns once the peer has been silent for too long.
pub(crate) async fn until_silent(activity: &AtomicBool, mut pings: PingPong) {
    loop {
        sleep(PING_INTERVAL).await;
        if activity.swap(false, Ordering::Relaxed) {
            continue;
        }
        if pings.send_ping(Ping::opaque()).is_err() {
            // The previous ping is still in flight, or the connection is already closing.
            sleep(PING_TIMEOUT).await;
        } else {
            let pong = poll_fn(|context| pings.poll_pong(context));
            if matches!(timeout(PING_TIMEOUT, pong).await, Ok(Ok(_))) {
                continue;
            }
        }
        if !activity.swap(false, Ordering::Relaxed) {
            return;
        }
    }
}

impl AsyncRead for MonitoredSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some((link, _)) = &self.link {
            link.reader.register(context.waker());
            if link.is_broken.load(Ordering::Acquire) {
                return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
            }
        }
        if !self.network.can_reach(self.peer) {
            return Poll::Pending;
        }
        let read = Pin::new(&mut self.socket).poll_read(context, buffer);
        if read.is_ready() {
            self.activity.store(true, Ordering::Relaxed);
        }
        read
    }
}

impl AsyncWrite for MonitoredSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open())?;
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        chunks: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open())?;
        Pin::new(&mut self.socket).poll_write_vectored(context, chunks)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
