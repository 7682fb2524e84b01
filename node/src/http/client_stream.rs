//! Reads from a client's connection within memory and time limits.
//!
//! Invocations stream to their replica chunk by chunk. Everything else, such as headers and management API bodies, is
//! buffered until the request is complete. Short requests are always accepted. Long ones are limited in number, and
//! must arrive quickly.

use std::{
    io,
    pin::Pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf, Take},
    sync::OwnedSemaphorePermit,
    time::{Instant, Sleep, sleep},
};
use tokio_util::sync::PollSemaphore;

use crate::http::connections::{Connection, Connections};

/// The maximum size of a short request, in bytes.
const SHORT: usize = 16 << 10;

/// The total time to wait for a long request's data. Each byte received restores a millisecond.
const PATIENCE: Duration = Duration::from_secs(30);

/// A client's connection.
pub(crate) struct ClientStream<S> {
    stream: Take<S>,
    connection: Arc<Connection>,
    connections: Connections,
    /// Set while the connection is waiting for a long-request permit.
    line: Option<PollSemaphore>,
    turn: Option<Turn>,
}

/// The permit and remaining time of a long request.
struct Turn {
    _permit: OwnedSemaphorePermit,
    patience: Duration,
    /// The timer for the current wait, or `None` if no data is expected.
    waits: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncRead> ClientStream<S> {
    pub(crate) fn new(stream: S, connection: Arc<Connection>, connections: Connections) -> Self {
        Self {
            stream: stream.take(0),
            connection,
            connections,
            line: None,
            turn: None,
        }
    }
}

impl Turn {
    fn new(permit: OwnedSemaphorePermit) -> Self {
        Self {
            _permit: permit,
            patience: PATIENCE,
            waits: None,
        }
    }

    /// Records that `bytes` arrived. If none did, closes the connection once the time limit has passed.
    fn read(&mut self, bytes: Option<usize>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(bytes) = bytes else {
            let patience = self.patience;
            let waits = self.waits.get_or_insert_with(|| Box::pin(sleep(patience)));
            ready!(waits.as_mut().poll(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        };
        if let Some(waits) = self.waits.take() {
            self.patience = waits.deadline().saturating_duration_since(Instant::now());
        }
        let back = Duration::from_millis(u64::try_from(bytes).unwrap_or(u64::MAX));
        self.patience = self.patience.saturating_add(back).min(PATIENCE);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ClientStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let is_invocation = this.connection.is_invocation.load(Relaxed);
        let kept = this.connection.kept.load(Relaxed);
        // Otherwise, hyper would read up to the size of its header buffer, which is far larger.
        let mut most = this.connections.piece();
        if is_invocation || kept < SHORT || this.connection.is_whole.load(Relaxed) {
            (this.line, this.turn) = (None, None);
            if !is_invocation {
                most = SHORT - kept % SHORT;
            }
        } else if this.turn.is_none() {
            let turns = this.connections.turns();
            let line = this
                .line
                .get_or_insert_with(|| PollSemaphore::new(Arc::clone(turns)));
            this.turn = ready!(line.poll_acquire(context)).map(Turn::new);
            this.line = None;
        }
        this.stream.set_limit(most as u64);
        let before = buffer.filled().len();
        let read = Pin::new(&mut this.stream).poll_read(context, buffer);
        let bytes = read.is_ready().then(|| buffer.filled().len() - before);
        if !is_invocation {
            this.connection.kept.fetch_add(bytes.unwrap_or(0), Relaxed);
        }
        match &mut this.turn {
            Some(turn) if !matches!(read, Poll::Ready(Err(_))) => turn.read(bytes, context),
            _ => read,
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for ClientStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(self.stream.get_mut()).poll_write(context, bytes))?;
        self.connection.sent(written);
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(self.stream.get_mut()).poll_write_vectored(context, pieces))?;
        self.connection.sent(written);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.get_ref().is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.stream.get_mut()).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.stream.get_mut()).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::{
        io::AsyncWriteExt as _,
        net::{TcpListener, TcpStream},
        sync::Semaphore,
        time::timeout,
    };

    use super::*;

    /// Returns a client, and the node's side of its connection.
    async fn connected(connections: &Connections) -> (TcpStream, ClientStream<TcpStream>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let stream = ClientStream::new(stream, Arc::default(), connections.clone());
        (client, stream)
    }

    /// Returns whether `bytes` bytes can be read within a second.
    async fn comes(stream: &mut ClientStream<TcpStream>, bytes: usize) -> bool {
        let mut read = vec![0; bytes];
        let read = timeout(Duration::from_secs(1), stream.read_exact(&mut read));
        read.await.is_ok_and(|read| read.is_ok())
    }

    #[tokio::test]
    async fn only_long_requests_wait_for_a_permit() {
        let connections = Connections::new(1);
        let free = || connections.turns().available_permits();
        let (mut long, mut first) = connected(&connections).await;
        long.write_all(&[7; 3 * SHORT]).await.unwrap();
        assert!(comes(&mut first, 3 * SHORT).await);
        assert_eq!(free(), 0, "it has the only turn");

        let (mut short, mut second) = connected(&connections).await;
        short.write_all(&[7; SHORT]).await.unwrap();
        assert!(comes(&mut second, SHORT).await);
        short.write_all(&[7]).await.unwrap();
        assert!(!comes(&mut second, 1).await, "the request is now a long one");
        second.connection.is_invocation.store(true, Relaxed);
        assert!(comes(&mut second, 1).await);

        first.connection.is_whole.store(true, Relaxed);
        assert!(
            !comes(&mut first, 1).await,
            "the client is only waiting for its response"
        );
        assert_eq!(free(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_trickling_request_is_cut_off_but_a_slow_one_is_not() {
        for (bytes, is_cut) in [(1, true), (8_000, false)] {
            let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
            let mut turn = Turn::new(permit);
            let mut was_cut = false;
            for _ in 0..20 {
                let nothing = poll_fn(|context| turn.read(None, context));
                was_cut |= timeout(Duration::from_secs(5), nothing).await.is_ok();
                poll_fn(|context| turn.read(Some(bytes), context)).await.unwrap();
            }
            assert_eq!(was_cut, is_cut, "{bytes} bytes at a time");
        }
    }
}
