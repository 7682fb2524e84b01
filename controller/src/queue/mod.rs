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
mod schedules;

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cluster::queue::Dispatcher;
use tokio_util::sync::CancellationToken;

use crate::Controller;
use files::Files;
use intake::Intake;
use mqtt::Silence;

pub(crate) use backup::places;
pub use egress::{CALLER, UNKNOWN_CALLER};
pub(crate) use files::node_request;
pub(crate) use mqtt::show as show_mqtt;

/// Path prefix of requests between controllers for the files; the file's name follows.
pub(crate) const FILES_PREFIX: &str = "/v1/queue/";

/// The queue's part of a controller. Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct CallQueue {
    files: Files,
    intake: Intake,
    /// The memory of the leader.
    dispatcher: Arc<Mutex<Dispatcher>>,
    /// Of the MQTT broker.
    pub(crate) silence: Silence,
}

impl CallQueue {
    /// The queue whose files are in `dir`.
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self {
            files: Files::new(dir),
            intake: Intake::new(),
            dispatcher: Arc::default(),
            silence: Silence::default(),
        }
    }

    pub(crate) fn dispatcher(&self) -> MutexGuard<'_, Dispatcher> {
        self.dispatcher.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs until `stop`.
pub(crate) async fn run(controller: &Controller, stop: &CancellationToken) {
    let parts = async {
        tokio::join!(
            intake::run(controller),
            keeper::run(controller),
            dispatcher::run(controller),
            schedules::run(controller),
            mqtt::run(controller),
        )
    };
    tokio::select! {
        () = stop.cancelled() => {}
        _ = parts => {}
    }
}
