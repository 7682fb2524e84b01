//! Buffers socket reads underneath TLS. rustls reads 4 KiB at a time, and each read would otherwise be a system call.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf as _, BytesMut};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_util::io::poll_read_buf;

use crate::Stream;

/// How many bytes to read at once while data arrives faster than the caller reads it.
const READ_AHEAD_BYTES: usize = 64 << 10;

/// A socket that allocates a read buffer only while traffic is heavy.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    socket: TcpStream,
    buffered: BytesMut,
    /// Whether the last read from the socket filled the caller's buffer.
    is_busy: bool,
}

impl From<TcpStream> for ReadAhead {
    fn from(socket: TcpStream) -> Self {
        Self {
            socket,
            buffered: BytesMut::new(),
            is_busy: false,
        }
    }
}

impl Stream for ReadAhead {
    fn socket(&mut self) -> &mut TcpStream {
        &mut self.socket
    }
}

impl AsyncRead for ReadAhead {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.buffered.is_empty() {
            let socket = Pin::new(&mut this.socket);
            if !this.is_busy {
                ready!(socket.poll_read(context, buffer))?;
                this.is_busy = buffer.remaining() == 0;
                return Poll::Ready(Ok(()));
            }
            this.buffered.reserve(READ_AHEAD_BYTES);
            let Poll::Ready(bytes) = poll_read_buf(socket, context, &mut this.buffered)? else {
                this.buffered = BytesMut::new();
                return Poll::Pending;
            };
            this.is_busy = bytes >= buffer.remaining();
        }
        let bytes = this.buffered.len().min(buffer.remaining());
        buffer.put_slice(&this.buffered[..bytes]);
        this.buffered.advance(bytes);
        if !this.is_busy {
            this.buffered = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ReadAhead {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        chunks: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let socket = Pin::new(&mut self.socket);
        match chunks {
            // A plain write is faster than a vectored write of one buffer.
            [only] => socket.poll_write(context, only),
            _ => socket.poll_write_vectored(context, chunks),
        }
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

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn read_buffer_is_allocated_only_during_heavy_traffic() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut sender = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut socket = ReadAhead::from(listener.accept().await.unwrap().0);
        let mut max_buffered = 0;
        for length in [10, 4096, 1_000_000, 4097, 10] {
            let sent: Vec<u8> = (0..=250).cycle().take(length).collect();
            let receive = async {
                let (mut received, mut chunk) = (Vec::<u8>::new(), [0; 4096]);
                while received.len() < length {
                    let bytes = socket.read(&mut chunk).await.unwrap();
                    received.extend(&chunk[..bytes]);
                    max_buffered = max_buffered.max(socket.buffered.len());
                }
                received
            };
            assert!(tokio::join!(sender.write_all(&sent), receive).1 == sent);
        }
        assert!(max_buffered > 4096);
        assert_eq!(socket.buffered.capacity(), 0);
    }
}
