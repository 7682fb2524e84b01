//! A runtime that alternates between async tasks and blocking work, so that their order does not depend on the kernel's
//! scheduler.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use tokio::{
    runtime::{Builder, Runtime},
    sync::Notify,
    task::JoinHandle,
    time::advance,
};

pub(crate) struct Turns {
    /// The runtime's only blocking thread stays parked until this sender is dropped. It must be dropped before the
    /// runtime, because the runtime waits for that thread.
    hold: mpsc::Sender<()>,
    runtime: Runtime,
    idle: Arc<Notify>,
}

impl Turns {
    pub(crate) fn new() -> Self {
        let idle = Arc::new(Notify::new());
        let notifier = Arc::clone(&idle);
        let runtime = Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .max_blocking_threads(1)
            .on_thread_park(move || notifier.notify_waiters())
            .build()
            .unwrap();
        let mut turns = Self {
            hold: mpsc::channel().0,
            runtime,
            idle,
        };
        turns.run_blocking_work();
        turns
    }

    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.runtime.spawn(task)
    }

    /// Returns the result of a finished task.
    pub(crate) fn outcome<T>(&self, task: JoinHandle<T>) -> T {
        self.runtime.block_on(task).unwrap()
    }

    /// Advances the clock, and runs the tasks until all are idle.
    pub(crate) fn run_tasks(&self, elapsed: Duration) {
        self.runtime.block_on(async {
            advance(elapsed).await;
            self.idle.notified().await;
        });
    }

    /// Runs the queued blocking work, which is mostly writes to the card.
    pub(crate) fn run_blocking_work(&mut self) {
        let ((hold, held), (done_sender, done)) = (mpsc::channel(), mpsc::channel());
        self.runtime.spawn_blocking(move || {
            done_sender.send(()).unwrap();
            _ = held.recv();
        });
        self.hold = hold;
        done.recv().unwrap();
    }
}

impl Drop for Turns {
    /// Finishes queued blocking work, which would otherwise race with the shutdown of the tasks.
    fn drop(&mut self) {
        self.run_blocking_work();
    }
}
