//! Receives the watchdog's frames on the engine's own thread, which saves a switch between threads for every call.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::os::fd::AsFd;
use std::sync::atomic::Ordering::Relaxed;

use tokio::net::unix::pipe::Receiver;
use tokio::task::coop::consume_budget;

use super::InterruptState;
use crate::runtime::channel::{Frame, Inbox, STOP};

pub(super) struct Listener {
    inbox: RefCell<Inbox>,
    /// Only used to wait for input. A `UnixStream` would also wake this thread whenever the watchdog reads a response.
    readiness: Receiver,
    queue: RefCell<VecDeque<Frame>>,
}

impl Listener {
    /// Must be called within the Tokio runtime that will wait for frames.
    pub(super) fn new(inbox: Inbox) -> io::Result<Self> {
        Ok(Self {
            readiness: Receiver::from_owned_fd_unchecked(inbox.as_fd().try_clone_to_owned()?)?,
            inbox: RefCell::new(inbox),
            queue: RefCell::default(),
        })
    }

    /// Waits for the next frame. Cancelling this loses nothing.
    pub(super) async fn next(&self, interrupt: &InterruptState) -> Option<Frame> {
        // Timers and requests must get their turn even if the queue never empties.
        consume_budget().await;
        while self.queue.borrow().is_empty() {
            self.readiness.readable().await.ok()?;
            _ = self.readiness.try_io(|| {
                self.read_ahead(interrupt);
                Err::<(), _>(io::ErrorKind::WouldBlock.into())
            });
        }
        self.queue.borrow_mut().pop_front()
    }

    /// Queues all frames that have arrived, and records timeouts in `interrupt`.
    pub(super) fn read_ahead(&self, interrupt: &InterruptState) {
        let mut inbox = self.inbox.borrow_mut();
        while let Some(frame) = inbox.try_receive() {
            // Another call's timeout must not replace that of the running call.
            if frame.kind == STOP && !interrupt.should_interrupt() {
                interrupt.timed_out.store(frame.call, Relaxed);
            }
            self.queue.borrow_mut().push_back(frame);
        }
    }
}
