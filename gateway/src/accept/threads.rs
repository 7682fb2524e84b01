//! Provides the threads that serve fast-path calls.
//!
//! Forwarding a call involves only waiting and copying data. Each thread has its own runtime, and a connection stays on
//! one thread. A request therefore wakes no other thread, does not delay Raft, and is not delayed by portal pages.

use std::{future::pending, io, sync::Arc, thread};

use tokio::{
    runtime::{Builder, Handle},
    task::JoinHandle,
};

/// The number of threads. Two are enough to saturate a Pi's network, and they leave two cores for functions.
const COUNT: usize = 2;

/// The runtimes that serve fast-path calls. Clones share the same runtimes.
#[derive(Clone, Debug)]
pub struct Threads(Arc<[Arc<Handle>]>);

impl Threads {
    /// Starts threads that run until the process exits.
    ///
    /// # Errors
    /// Fails if the system is out of threads or file descriptors.
    pub fn start() -> io::Result<Self> {
        let start = |_| {
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let handle = Arc::new(runtime.handle().clone());
            let thread = thread::Builder::new().name("invocations".to_owned());
            thread.spawn(move || runtime.block_on(pending::<()>()))?;
            Ok(handle)
        };
        (0..COUNT).map(start).collect::<io::Result<_>>().map(Self)
    }

    /// Uses the current runtime for invocations, instead of dedicated threads.
    pub fn current() -> Self {
        Self([Arc::new(Handle::current())].into())
    }

    /// Returns the runtime that listeners run on. It also serves each new connection, unless another runtime has fewer
    /// connections.
    pub fn first(&self) -> &Handle {
        &self.0[0]
    }

    /// Spawns a connection's task on the thread with the fewest connections. The task must move its stream to that
    /// runtime.
    pub fn spawn(&self, connection: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        // Each connection holds a reference to its thread, so the reference count shows the thread's load.
        let least_loaded = self.0.iter().min_by_key(|thread| Arc::strong_count(thread));
        let thread = least_loaded.expect("there is at least one");
        let (guard, connection) = (thread.clone(), Box::pin(connection));
        thread.spawn(async move {
            connection.await;
            drop(guard);
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn new_connection_goes_to_the_least_loaded_thread() {
        let threads = Threads::start().unwrap();
        let connect = async || {
            let (sender, receiver) = oneshot::channel();
            let task = threads.spawn(async {
                _ = sender.send(Handle::current().id());
                pending().await
            });
            (receiver.await.unwrap() == threads.first().id(), task)
        };
        let (first, second, third) = (connect().await, connect().await, connect().await);
        assert_eq!([first.0, second.0, third.0], [true, false, true]);
        second.1.abort();
        _ = second.1.await;
        assert!(!connect().await.0 && !connect().await.0);
    }
}
