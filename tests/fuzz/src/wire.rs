//! A fake connection that delivers scripted chunks, and an executor with a frozen clock.

use std::{
    cell::RefCell,
    collections::VecDeque,
    io,
    pin::{Pin, pin},
    rc::Rc,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll, Wake, Waker},
};

use bytes::Bytes;
use http::HeaderMap;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    runtime::{Builder, Runtime},
};

use crate::input::Choices;

/// One end of a connection. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Wire(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    chunks: VecDeque<Bytes>,
    /// Whether the next read returns `Pending`, which happens between chunks.
    pauses: bool,
    /// Whether the peer is a server, which waits for a request and closes the connection after its last chunk.
    is_server: bool,
    written: Vec<u8>,
    reader: Option<Waker>,
}

impl Wire {
    /// Simulates a client that sends `bytes` and then waits. Each value in `cuts` sets the length of one chunk. When
    /// `cuts` runs out, the remaining bytes arrive as a single chunk.
    pub(crate) fn from_client(bytes: &[u8], mut cuts: Choices<'_>) -> Self {
        let (wire, mut rest) = (Self::default(), Bytes::copy_from_slice(bytes));
        while !rest.is_empty() {
            let length = if cuts.is_empty() {
                rest.len()
            } else {
                rest.len().min(1 + cuts.below(64))
            };
            wire.0.borrow_mut().chunks.push_back(rest.split_to(length));
        }
        wire
    }

    /// Simulates a server that responds with `bytes` and then closes the connection.
    pub(crate) fn from_server(bytes: &[u8], cuts: Choices<'_>) -> Self {
        let wire = Self::from_client(bytes, cuts);
        wire.0.borrow_mut().is_server = true;
        wire
    }

    pub(crate) fn written(&self) -> Vec<u8> {
        self.0.borrow().written.clone()
    }

    /// Returns the number of unread bytes.
    pub(crate) fn unread(&self) -> usize {
        self.0.borrow().chunks.iter().map(Bytes::len).sum()
    }
}

impl AsyncRead for Wire {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let state = &mut *self.0.borrow_mut();
        if state.is_server && state.written.is_empty() {
            state.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        if std::mem::take(&mut state.pauses) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        match state.chunks.front_mut() {
            Some(chunk) => {
                buffer.put_slice(&chunk.split_to(chunk.len().min(buffer.remaining())));
                state.pauses = state.chunks.pop_front_if(|chunk| chunk.is_empty()).is_some();
                Poll::Ready(Ok(()))
            }
            None if state.is_server => Poll::Ready(Ok(())),
            None => Poll::Pending,
        }
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut state = self.0.borrow_mut();
        state.written.extend_from_slice(bytes);
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

/// Polls `future` until it is no longer woken. Returns `None` if it is still pending. Timers never expire.
pub(crate) fn until_idle<F: Future>(future: F) -> Option<F::Output> {
    static TIMERS: LazyLock<Runtime> =
        LazyLock::new(|| Builder::new_current_thread().enable_time().build().unwrap());
    let _timers = TIMERS.enter();
    let woken = Arc::new(Woken(AtomicBool::new(true)));
    let (waker, mut future) = (Waker::from(Arc::clone(&woken)), pin!(future));
    while woken.0.swap(false, Relaxed) {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
    }
    None
}

/// Sorts headers by name for comparison. Values of the same name keep their order.
pub(crate) fn sorted(headers: &HeaderMap) -> Vec<(String, Bytes)> {
    let mut lines: Vec<_> = headers
        .iter()
        .map(|(name, value)| (name.to_string(), Bytes::copy_from_slice(value.as_bytes())))
        .collect();
    lines.sort_by(|a, b| a.0.cmp(&b.0));
    lines
}
