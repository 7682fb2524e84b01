//! A connection that can be closed from another task. This is needed after an upgrade, when the server task no longer
//! owns the connection.

use std::{
    io,
    net::{Shutdown, TcpStream as Socket},
    pin::Pin,
    task::{Context, Poll},
};

use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_util::sync::{CancellationToken, DropGuard};

/// A connection that its [`Guard`] can close.
#[derive(Debug)]
pub(crate) struct Guarded<S> {
    stream: S,
    _drop_guard: DropGuard,
}

/// A handle for closing a connection that another task owns.
#[derive(Debug)]
pub(crate) struct Guard {
    socket: Socket,
    dropped: CancellationToken,
}

/// Duplicates the file descriptor of a connection's socket.
///
/// # Errors
/// If the system has no file descriptors left.
pub(crate) fn duplicate_fd(socket: &TcpStream) -> io::Result<Socket> {
    SockRef::from(socket).try_clone().map(Socket::from)
}

impl<S> Guarded<S> {
    /// Wraps `stream`, which runs over `socket`, and returns it with its guard.
    pub(crate) fn new(stream: S, socket: Socket) -> (Self, Guard) {
        let dropped = CancellationToken::new();
        let guarded = Self {
            stream,
            _drop_guard: dropped.clone().drop_guard(),
        };
        (guarded, Guard { socket, dropped })
    }
}

impl Guard {
    /// Returns once the connection is dropped.
    pub(crate) async fn dropped(&self) {
        self.dropped.cancelled().await;
    }

    /// Closes the connection, even if another task owns it.
    pub(crate) fn close(&self) {
        // The socket may already be closed.
        _ = self.socket.shutdown(Shutdown::Both);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Guarded<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        chunks: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, chunks)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
