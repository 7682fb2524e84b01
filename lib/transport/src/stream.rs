//! A trait for plain and TLS connections that can move between runtimes.

use std::fmt::Debug;

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::{client, server};

use crate::guarded::duplicate_fd;

/// A TCP connection, plain or with TLS.
pub trait Stream: AsyncRead + AsyncWrite + Debug + Send + Unpin {
    /// Returns the underlying socket. Do not read from it or write to it directly.
    fn socket(&mut self) -> &mut TcpStream;

    /// Registers the socket with the current runtime. If the socket stayed with another runtime, each I/O event would
    /// wake two threads. Does nothing if no spare file descriptor is available.
    fn move_to_current_runtime(&mut self) {
        let socket = self.socket();
        if let Ok(moved) = duplicate_fd(socket).and_then(TcpStream::from_std) {
            *socket = moved;
        }
    }
}

impl Stream for TcpStream {
    fn socket(&mut self) -> &mut TcpStream {
        self
    }
}

impl<S: Stream> Stream for client::TlsStream<S> {
    fn socket(&mut self) -> &mut TcpStream {
        self.get_mut().0.socket()
    }
}

impl<S: Stream> Stream for server::TlsStream<S> {
    fn socket(&mut self) -> &mut TcpStream {
        self.get_mut().0.socket()
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
        runtime::Builder,
    };

    use super::*;

    #[test]
    fn moved_connection_is_readable_after_its_old_runtime_stops() {
        let [old, new] = [(); 2].map(|()| Builder::new_current_thread().enable_io().build().unwrap());
        let mut stream = old.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            listener
                .accept()
                .await
                .unwrap()
                .0
                .write_all(b"hello")
                .await
                .unwrap();
            stream
        });
        new.block_on(async { stream.move_to_current_runtime() });
        drop(old);
        let mut text = String::new();
        new.block_on(stream.read_to_string(&mut text)).unwrap();
        assert_eq!(text, "hello");
    }
}
