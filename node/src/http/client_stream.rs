//! Reads from a client's connection within memory and time limits.
//!
//! Invocations are streamed to their replica chunk by chunk. Everything else, such as headers and management API
//! bodies, is buffered until the request is complete. "Short" requests, of up to `MAX_SHORT_BYTES`, are always
//! accepted. Larger ("long") requests are limited in number, and must arrive quickly.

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

/// The maximum size, in bytes, of a "short" request, which can be buffered without a permit.
const MAX_SHORT_BYTES: usize = 16 << 10;

/// The time budget for waiting for a large request's data. Each byte received adds one millisecond back to the budget.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A client's connection.
pub(crate) struct ClientStream<S> {
    stream: Take<S>,
    connection: Arc<Connection>,
    connections: Connections,
    /// Set while the connection is waiting for a permit to buffer a large request.
    acquiring: Option<PollSemaphore>,
    long_request: Option<LongRequest>,
}

/// The buffering permit and remaining time budget of a request larger than `MAX_SHORT_BYTES`.
struct LongRequest {
    _permit: OwnedSemaphorePermit,
    time_left: Duration,
    /// The timer for the current wait, or `None` if no data is expected.
    timer: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncRead> ClientStream<S> {
    pub(crate) fn new(stream: S, connection: Arc<Connection>, connections: Connections) -> Self {
        Self {
            stream: stream.take(0),
            connection,
            connections,
            acquiring: None,
            long_request: None,
        }
    }
}

impl LongRequest {
    fn new(permit: OwnedSemaphorePermit) -> Self {
        Self {
            _permit: permit,
            time_left: READ_TIMEOUT,
            timer: None,
        }
    }

    /// Records how many bytes arrived. `None` means that the read is pending, which fails once the time budget is used
    /// up.
    fn read(&mut self, bytes: Option<usize>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(bytes) = bytes else {
            let time_left = self.time_left;
            let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(time_left)));
            ready!(timer.as_mut().poll(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        };
        if let Some(timer) = self.timer.take() {
            self.time_left = timer.deadline().saturating_duration_since(Instant::now());
        }
        let credit = Duration::from_millis(u64::try_from(bytes).unwrap_or(u64::MAX));
        self.time_left = self.time_left.saturating_add(credit).min(READ_TIMEOUT);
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
        let buffered = this.connection.buffered.load(Relaxed);
        // Limit each read. Otherwise, hyper would read up to the size of its header buffer, which is far larger than a
        // chunk.
        let mut limit = this.connections.chunk_size();
        if is_invocation || buffered < MAX_SHORT_BYTES || this.connection.is_complete.load(Relaxed) {
            (this.acquiring, this.long_request) = (None, None);
            if !is_invocation {
                limit = MAX_SHORT_BYTES - buffered % MAX_SHORT_BYTES;
            }
        } else if this.long_request.is_none() {
            let permits = this.connections.permits();
            let semaphore = this
                .acquiring
                .get_or_insert_with(|| PollSemaphore::new(Arc::clone(permits)));
            this.long_request = ready!(semaphore.poll_acquire(context)).map(LongRequest::new);
            this.acquiring = None;
        }
        this.stream.set_limit(limit as u64);
        let before = buffer.filled().len();
        let read = Pin::new(&mut this.stream).poll_read(context, buffer);
        let bytes = read.is_ready().then(|| buffer.filled().len() - before);
        if !is_invocation {
            this.connection.buffered.fetch_add(bytes.unwrap_or(0), Relaxed);
        }
        match &mut this.long_request {
            Some(long_request) if !matches!(read, Poll::Ready(Err(_))) => long_request.read(bytes, context),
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
        self.connection.record_sent(written);
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        chunks: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(self.stream.get_mut()).poll_write_vectored(context, chunks))?;
        self.connection.record_sent(written);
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
    async fn can_read(stream: &mut ClientStream<TcpStream>, bytes: usize) -> bool {
        let mut read = vec![0; bytes];
        let read = timeout(Duration::from_secs(1), stream.read_exact(&mut read));
        read.await.is_ok_and(|read| read.is_ok())
    }

    #[tokio::test]
    async fn only_large_requests_wait_for_a_buffering_permit() {
        let connections = Connections::new(1);
        let free = || connections.permits().available_permits();
        let (mut long, mut first) = connected(&connections).await;
        long.write_all(&[7; 3 * MAX_SHORT_BYTES]).await.unwrap();
        assert!(can_read(&mut first, 3 * MAX_SHORT_BYTES).await);
        assert_eq!(free(), 0, "the long request holds the only permit");

        let (mut short, mut second) = connected(&connections).await;
        short.write_all(&[7; MAX_SHORT_BYTES]).await.unwrap();
        assert!(can_read(&mut second, MAX_SHORT_BYTES).await);
        short.write_all(&[7]).await.unwrap();
        assert!(!can_read(&mut second, 1).await, "the request is now a long one");
        second.connection.is_invocation.store(true, Relaxed);
        assert!(can_read(&mut second, 1).await);

        first.connection.is_complete.store(true, Relaxed);
        assert!(
            !can_read(&mut first, 1).await,
            "the client is only waiting for its response"
        );
        assert_eq!(free(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn request_times_out_only_below_the_minimum_data_rate() {
        for (bytes, should_time_out) in [(1, true), (8_000, false)] {
            let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
            let mut long_request = LongRequest::new(permit);
            let mut timed_out = false;
            for _ in 0..20 {
                let idle_read = poll_fn(|context| long_request.read(None, context));
                timed_out |= timeout(Duration::from_secs(5), idle_read).await.is_ok();
                poll_fn(|context| long_request.read(Some(bytes), context))
                    .await
                    .unwrap();
            }
            assert_eq!(timed_out, should_time_out, "{bytes} bytes at a time");
        }
    }
}
