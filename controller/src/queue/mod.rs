//! Queued calls: accepts them, keeps their requests, and makes them. `cluster::queue` decides which one is next.
//!
//! ```text
//! POST /async-function/… ─► intake ─► files of a majority of the controllers ─► Raft ─► 202
//!                                                                                │
//!      a schedule, or MQTT ─► schedules, mqtt ─► intake          the leader's dispatcher ─► the gateway ─► a replica
//!                                                                                │
//!                                              the result to `X-Callback-Url` ◄──┘
//! ```
//!
//! `files` and `requests` hold the requests on the card, `keeper` completes and clears them on every controller, and [`mod@backup`]
//! takes them along.

mod backup;
mod callback;
pub(crate) mod calls;
mod dispatcher;
mod egress;
mod files;
pub(crate) mod http;
mod intake;
mod keeper;
mod mqtt;
mod requests;
mod results;
mod schedules;

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cluster::queue::{Dispatcher, triggers};
use tokio_util::sync::CancellationToken;

use crate::{Controller, access::shares::Permits};
use files::Files;
use intake::Intake;

pub(crate) use backup::places;
pub use egress::{CALLER, UNKNOWN_CALLER};
pub(crate) use files::node_request;
pub(crate) use mqtt::show as show_mqtt;

/// Path prefix of requests between controllers for the files; the file's name follows.
pub(crate) const FILES_PREFIX: &str = "/v1/queue/";

/// How long calls and messages that are under way may delay a planned stop.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// The queue's part of a controller. Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct CallQueue {
    files: Files,
    intake: Intake,
    /// The memory for large results that wait for their callback.
    results: Permits,
    /// The memory of the leader.
    dispatcher: Arc<Mutex<Dispatcher>>,
    /// What the leader knows about schedules and the MQTT broker.
    triggers: Arc<Mutex<triggers::Memory>>,
}

impl CallQueue {
    /// The queue whose files are in `dir`.
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self {
            files: Files::new(dir),
            intake: Intake::new(),
            results: Permits::new(results::TOTAL_BYTES),
            dispatcher: Arc::default(),
            triggers: Arc::default(),
        }
    }

    pub(crate) fn dispatcher(&self) -> MutexGuard<'_, Dispatcher> {
        self.dispatcher.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn triggers(&self) -> MutexGuard<'_, triggers::Memory> {
        self.triggers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs until `stop`, and then finishes what is under way: the next leader would repeat those calls and messages.
pub(crate) async fn run(controller: &Controller, stop: &CancellationToken) {
    let draining = async { tokio::join!(dispatcher::run(controller, stop), mqtt::run(controller, stop)) };
    let others = async {
        tokio::join!(
            intake::run(controller),
            keeper::run(controller),
            stop.run_until_cancelled(schedules::run(controller)),
        )
    };
    let overdue = async {
        stop.cancelled().await;
        tokio::time::sleep(STOP_GRACE).await;
    };
    tokio::select! {
        _ = draining => {}
        _ = others => {}
        () = overdue => {}
    }
}
