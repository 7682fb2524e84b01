//! Writes the log on a blocking thread, so that a stalled SD card does not block other tasks.
//!
//! Records that arrive during a sync are written together as the next batch, with one sync (group commit).

use std::{
    fmt, io, iter,
    sync::Arc,
    time::{Duration, Instant},
};

use openraft::{RaftTypeConfig, storage::IOFlushed};
use parking_lot::Mutex;
use tokio::{
    sync::{
        mpsc::{self, UnboundedReceiver, UnboundedSender},
        oneshot,
    },
    task::spawn_blocking,
    time::sleep,
};

use super::{disk::Disk, error::StoreError, record::Record, wal::Wal};

/// The log size at which a snapshot is requested, regardless of the number of commands. This limits the size of the
/// store and how much a restart reads. A large state postpones the snapshot, so the request repeats at each multiple of
/// this size.
const GROWTH_BYTES: u64 = 1024 * 1024;

/// Log events other than the completion of individual writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogEvent {
    /// The log has grown enough for a snapshot. The event repeats for every further MiB, in case the snapshot was
    /// postponed because the SD card was full.
    Grown,
    /// The disk reported an error. The log accepts no more writes and must be reopened.
    Failed {
        /// The disk's error.
        reason: String,
    },
}

/// How to notify the caller once its records are durable.
pub(crate) enum Completion<C: RaftTypeConfig> {
    /// No notification.
    Ignore,
    /// openraft's callback for entries.
    Flushed(IOFlushed<C>),
    /// A waiting task.
    Notify(oneshot::Sender<io::Result<()>>),
}

impl<C: RaftTypeConfig> Completion<C> {
    fn complete(self, result: io::Result<()>) {
        match self {
            Self::Ignore => {}
            Self::Flushed(callback) => callback.io_completed(result),
            // An error means that the task is no longer waiting.
            Self::Notify(sender) => _ = sender.send(result),
        }
    }
}

enum Job<C: RaftTypeConfig> {
    Write(Vec<Record<C>>, Completion<C>),
    Close(oneshot::Sender<()>),
}

/// The write-ahead log, and the callback for its events.
struct LogFiles<C: RaftTypeConfig> {
    wal: Wal<C>,
    notify: Box<dyn Fn(LogEvent) + Send + Sync>,
    /// The log size that was last reported, in multiples of [`GROWTH_BYTES`].
    growth_reported: u64,
}

impl<C: RaftTypeConfig> LogFiles<C> {
    fn write(&mut self, records: Vec<Record<C>>) -> Result<(), String> {
        // Convert the error to text, because several receivers may need it.
        if let Err(reason) = self
            .wal
            .write(records)
            .map_err(|error| error.into_io().to_string())
        {
            (self.notify)(LogEvent::Failed {
                reason: reason.clone(),
            });
            return Err(reason);
        }
        let grown = self.wal.bytes_since_purge() / GROWTH_BYTES;
        if grown > self.growth_reported {
            (self.notify)(LogEvent::Grown);
        }
        self.growth_reported = grown;
        Ok(())
    }
}

/// A batch of the jobs that were queued when the previous sync finished.
struct WriteBatch<C: RaftTypeConfig> {
    records: Vec<Record<C>>,
    waiting: Vec<Completion<C>>,
    close: Option<oneshot::Sender<()>>,
}

impl<C: RaftTypeConfig> WriteBatch<C> {
    fn gather(first: Job<C>, queue: &mut UnboundedReceiver<Job<C>>) -> Self {
        let jobs = iter::once(first).chain(iter::from_fn(|| queue.try_recv().ok()));
        let mut batch = Self {
            records: Vec::new(),
            waiting: Vec::new(),
            close: None,
        };
        for job in jobs {
            match job {
                Job::Write(records, done) => {
                    batch.records.extend(records);
                    batch.waiting.push(done);
                }
                Job::Close(closed) => {
                    batch.close = Some(closed);
                    break;
                }
            }
        }
        batch
    }

    /// Writes the batch and notifies the waiting tasks. If the batch includes a request to close the log, returns the
    /// sender for confirming that request.
    fn write(self, log_files: &mut LogFiles<C>) -> Option<oneshot::Sender<()>> {
        let result = if self.records.is_empty() {
            Ok(())
        } else {
            log_files.write(self.records)
        };
        for done in self.waiting {
            done.complete(result.clone().map_err(io::Error::other));
        }
        self.close
    }
}

/// When the current batch started, by the system clock, or `None` if the disk is idle.
type BusySince = Arc<Mutex<Option<Instant>>>;

/// Takes records in order and makes them durable in that order.
pub(crate) struct Writer<C: RaftTypeConfig> {
    backend: Backend<C>,
    since: BusySince,
}

enum Backend<C: RaftTypeConfig> {
    /// The queue of the task that writes the batches.
    Queue(UnboundedSender<Job<C>>),
    /// Writes directly on the caller's thread, for disks that never stall. Holds `None` once the log is closed.
    Inline(Mutex<Option<LogFiles<C>>>),
}

impl<C: RaftTypeConfig> fmt::Debug for Writer<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer").finish_non_exhaustive()
    }
}

impl<C: RaftTypeConfig> Writer<C> {
    pub(crate) fn new(wal: Wal<C>, disk: Arc<dyn Disk>, notify: Box<dyn Fn(LogEvent) + Send + Sync>) -> Self {
        let log_files = LogFiles {
            wal,
            notify,
            growth_reported: 0,
        };
        let since = BusySince::default();
        let backend = if disk.simulated_delay().is_some() || disk.may_block() {
            let (jobs, queue) = mpsc::unbounded_channel();
            tokio::spawn(run(log_files, queue, disk, Arc::clone(&since)));
            Backend::Queue(jobs)
        } else {
            Backend::Inline(Mutex::new(Some(log_files)))
        };
        Self { backend, since }
    }

    /// Returns how long the current batch has been running.
    pub(crate) fn busy_for(&self) -> Duration {
        let since = *self.since.lock();
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Queues `records`. An error means that the log is closed. Later errors are reported to `done`.
    pub(crate) fn submit(&self, records: Vec<Record<C>>, done: Completion<C>) -> io::Result<()> {
        let stopped = || StoreError::Stopped.into_io();
        match &self.backend {
            Backend::Queue(jobs) => jobs.send(Job::Write(records, done)).map_err(|_| stopped()),
            Backend::Inline(log_files) => {
                let mut log_files = log_files.lock();
                let result = log_files.as_mut().ok_or_else(stopped)?.write(records);
                done.complete(result.map_err(io::Error::other));
                Ok(())
            }
        }
    }

    /// Waits for the queued records, then closes the log.
    pub(crate) async fn close(&self) {
        let (closed, wait) = oneshot::channel();
        let is_closing = match &self.backend {
            Backend::Queue(jobs) => jobs.send(Job::Close(closed)).is_ok(),
            Backend::Inline(log_files) => {
                *log_files.lock() = None;
                false
            }
        };
        if is_closing {
            // An error means that the writer task has already exited, so the log is closed anyway.
            _ = wait.await;
        }
    }
}

/// Writes batches one at a time until the log is closed or all senders are dropped.
async fn run<C: RaftTypeConfig>(
    mut log_files: LogFiles<C>,
    mut queue: UnboundedReceiver<Job<C>>,
    disk: Arc<dyn Disk>,
    since: BusySince,
) {
    let set_busy_since = |now| *since.lock() = now;
    while let Some(first) = queue.recv().await {
        let batch = WriteBatch::gather(first, &mut queue);
        set_busy_since(Some(Instant::now()));
        if !batch.records.is_empty()
            && let Some(delay) = disk.simulated_delay()
        {
            sleep(delay).await;
        }
        let write = move || (batch.write(&mut log_files), log_files);
        let written = if disk.may_block() {
            spawn_blocking(write).await
        } else {
            Ok(write())
        };
        set_busy_since(None);
        match written {
            Ok((None, files)) => log_files = files,
            Ok((Some(closed), files)) => {
                drop(files);
                _ = closed.send(());
                return;
            }
            // The program is exiting.
            Err(_) => return,
        }
    }
}
