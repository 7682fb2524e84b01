//! Copies the output of containers into their functions' tails.
//!
//! One stream follows each container's log for all of its occupants, so recycling needs no request to Docker. The
//! attachment that `log_shares` holds would not do: it has no timestamps, and misses a container's first and last lines.

mod cursor;
mod occupants;

use std::{collections::HashMap, sync::Arc, time::Duration};

use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as Shown};
use futures_util::StreamExt;
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, mpsc, oneshot},
    time::{Instant, sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    containers::label,
    labels::{Labels, TAG},
    logs::LogReader,
};
use crate::{
    engine::LogSelection,
    logs::{Origin, Tails, Writer},
};
use cursor::{Cursor, Position};
use occupants::Occupants;

/// Every call logs a line, so following a busy function would slow it down. Above this number of lines per second,
/// a log that nobody reads is copied only once per [`PAUSE`].
const BUSY_LINES: u32 = 200;
const PAUSE: Duration = Duration::from_secs(10);

/// The number of lines to copy after a pause, which about fills a tail.
const CATCH_UP_LINES: u32 = 1000;

/// How long the removal of a container waits for its last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Follows the logs of this node's containers.
#[derive(Debug, Default)]
pub(super) struct Feeds {
    pub(super) tails: Tails,
    by_container: Mutex<HashMap<String, Handle>>,
}

#[derive(Debug)]
struct Handle {
    feed: Arc<Feed>,
    flushes: mpsc::UnboundedSender<oneshot::Sender<()>>,
    /// Whether the latest listing lacked the container. One listing proves nothing, because it may be the older.
    was_missing: bool,
    _task: AbortOnDropHandle<()>,
}

#[derive(Debug)]
struct Feed {
    logs: LogReader,
    container: String,
    occupants: Mutex<Occupants>,
    /// Reopens a stream that has ended.
    running: Notify,
    /// Ends a pause.
    vacated: Notify,
}

impl Feeds {
    /// Follows the `containers` that have a replica, and forgets those that are gone.
    pub(super) fn watch(&self, logs: &LogReader, containers: &[ContainerSummary], bramble: &str) {
        let listed: HashMap<_, _> = containers
            .iter()
            .filter_map(|container| Some((container.id.as_deref()?, container)))
            .collect();
        for (id, container) in &listed {
            let labels = container
                .labels
                .as_ref()
                .and_then(|labels| Labels::read(labels, bramble));
            if let Some(labels) = &labels
                && container.state != Some(Shown::CREATED)
            {
                self.add(logs, id, labels, label(container, TAG).map(String::as_str));
            }
            if let Some(Handle { feed, .. }) = self.by_container.lock().get(*id) {
                let is_running = matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED));
                let is_active = is_running && labels.is_some();
                let was_active = std::mem::replace(&mut feed.occupants.lock().is_active, is_active);
                if is_running {
                    feed.running.notify_one();
                }
                if was_active && !is_active {
                    feed.vacated.notify_one();
                }
            }
        }
        self.by_container.lock().retain(|id, handle| {
            let is_missing = !listed.contains_key(id.as_str());
            !(std::mem::replace(&mut handle.was_missing, is_missing) && is_missing)
        });
    }

    /// Records the occupant of container `id`. In a recycled sandbox, this must happen before it can print.
    pub(super) fn add(&self, logs: &LogReader, id: &str, labels: &Labels, tag: Option<&str>) {
        let origin = Origin {
            replica: labels.replica,
            version: labels.version,
        };
        let writer = || self.tails.writer(&labels.function, origin);
        let mut handles = self.by_container.lock();
        if let Some(Handle { feed, .. }) = handles.get(id) {
            if feed.occupants.lock().add(tag, Timestamp::now(), writer) {
                feed.vacated.notify_one();
            }
            return;
        }
        let feed = Arc::new(Feed {
            logs: logs.clone(),
            container: id.to_owned(),
            occupants: Mutex::default(),
            running: Notify::new(),
            vacated: Notify::new(),
        });
        feed.occupants.lock().add(tag, Timestamp::now(), writer);
        let (flushes, requests) = mpsc::unbounded_channel();
        let handle = Handle {
            _task: AbortOnDropHandle::new(tokio::spawn(Arc::clone(&feed).run(requests))),
            feed,
            flushes,
            was_missing: false,
        };
        handles.insert(id.to_owned(), handle);
    }

    /// Follows a container that has been started again, even if it exits before the next listing.
    pub(super) fn resume(&self, id: &str) {
        if let Some(handle) = self.by_container.lock().get(id) {
            handle.feed.running.notify_one();
        }
    }

    /// Copies the last lines of a container that is about to be removed.
    pub(super) async fn flush(&self, id: &str) {
        let (done, flushed) = oneshot::channel();
        match self.by_container.lock().get(id) {
            Some(handle) => _ = handle.flushes.send(done),
            None => return,
        }
        _ = flushed.await;
    }
}

impl Feed {
    async fn run(self: Arc<Self>, mut flushes: mpsc::UnboundedReceiver<oneshot::Sender<()>>) {
        let mut cursor = Cursor::default();
        let mut is_flushed = false;
        loop {
            let follow = async {
                if is_flushed {
                    // The container exists for this long only if its removal has failed.
                    sleep(FLUSH_TIMEOUT).await;
                }
                self.follow(&mut cursor).await;
            };
            let request = tokio::select! {
                () = follow => None,
                request = flushes.recv() => request,
            };
            let Some(done) = request else { return };
            if timeout(FLUSH_TIMEOUT, self.copy(&mut cursor, false))
                .await
                .is_err()
            {
                self.occupants.lock().mark_unread(Timestamp::now());
            }
            is_flushed = true;
            _ = done.send(());
        }
    }

    async fn follow(&self, cursor: &mut Cursor) {
        loop {
            match self.copy(cursor, true).await {
                Some(busy) => tokio::select! {
                    () = sleep(PAUSE) => {}
                    () = busy.wait_for_reader() => {}
                    () = self.vacated.notified() => {}
                },
                None => self.running.notified().await,
            }
        }
    }

    /// Copies the lines after `cursor` until the stream ends. Returns early, with the occupant's writer, if it is time
    /// for a pause.
    async fn copy(&self, cursor: &mut Cursor, follow: bool) -> Option<Writer> {
        let opened = Timestamp::now();
        let is_complete = self.occupants.lock().has_readers() && !cursor.is_paused;
        let selection = LogSelection {
            since: cursor.rewind(opened),
            tail: (!is_complete).then_some(CATCH_UP_LINES),
            follow,
        };
        let mut lines = self.logs.read(&self.container, None, selection);
        let mut counted_from = Instant::now();
        let mut count = 0;
        while let Some(line) = lines.next().await {
            let Ok(time) = line.time.parse::<Timestamp>() else {
                continue;
            };
            let position = cursor.advance(time);
            if position == Position::Repeated {
                continue;
            }
            let mut occupants = self.occupants.lock();
            if position == Position::AfterGap {
                occupants.mark_gap_before(time, &line.text);
            }
            count = if occupants.write(time, &line.text) && time > opened {
                count + 1
            } else {
                0
            };
            if count == BUSY_LINES {
                if follow && counted_from.elapsed() < Duration::from_secs(1) && !occupants.has_readers() {
                    cursor.is_paused = true;
                    return occupants.current().cloned();
                }
                count = 0;
            }
            if count == 1 {
                counted_from = Instant::now();
            }
        }
        None
    }
}
