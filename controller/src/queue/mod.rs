//! Accepts, stores and runs queued calls. `cluster::queue` decides which call is next.
//!
//! ```text
//! POST /async-function/… ─► intake ─► files of a majority of the controllers ─► Raft ─► 202
//!                                                                                │
//!          an MQTT message ─► mqtt ─► triggers ─► intake         the leader's dispatcher ─► the gateway ─► a replica
//!                                                                                │
//!                                              the result to `X-Callback-Url` ◄──┘
//! ```
//!
//! `files` and `requests` store the requests on the card, [`crate::mirror`] keeps them on every controller, and [`mod@backup`]
//! includes them in backups. `events` queues calls for the bramble's own events.
//!
//! Scheduled runs are not queued. `schedules` carries out the decisions of `cluster::queue::runs`, and `runs` makes the
//! calls and serves their history.

mod backup;
mod bulk;
mod callback;
mod callers;
mod calls;
mod destination;
mod dispatcher;
mod egress;
mod events;
mod files;
mod http;
mod intake;
mod mqtt;
mod requests;
mod results;
mod runs;
mod schedules;
mod triggers;

use std::{path::PathBuf, sync::Arc, time::Duration};

use cluster::queue::{Dispatcher, runs::Runner, triggers::Memory};
use gateway::Gateway;
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::sleep};
use tokio_util::sync::CancellationToken;
use transport::Client;

use crate::{
    access::Permits,
    http::{NodeRoute, Route, bind, provides},
    leader::{Bramble, Vault, run_while_leading},
    mirror,
    protection::Protection,
};
use events::EventRelay;
use files::Files;
use intake::Intake;

pub(crate) use backup::located_calls;
pub use egress::{EGRESS_OWNER, UNKNOWN_CALLER};

/// The path prefix for transferring queue files between controllers. The file's name follows it.
const FILES_PREFIX: &str = "/v1/queue/";

/// How long calls and messages in progress may delay a planned stop.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// The call queue of one controller. Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    bramble: Bramble,
    vault: Vault,
    protection: Protection,
    /// The client for long transfers between nodes.
    bulk: Client,
    /// This node's gateway, which makes the calls.
    gateway: Gateway,
    files: Files,
    intake: Intake,
    /// The memory budget for large results that are waiting for their callback.
    results: Permits,
    /// The leader's record of running and waiting calls.
    dispatcher: Arc<Mutex<Dispatcher>>,
    /// Wakes the dispatcher's loop when a user asks for delayed calls to be retried now.
    delays_ended: Arc<Notify>,
    /// The leader's record of schedules and the MQTT connection.
    triggers: Arc<Mutex<Memory>>,
    /// This controller's part in scheduled runs. Lock it before `triggers`.
    runner: Arc<Mutex<Runner>>,
    /// Publishes the MQTT messages of functions.
    outbox: mqtt::Outbox,
}

provides!(Queue { bramble: Bramble });

impl Queue {
    pub(crate) fn new(
        bramble: &Bramble,
        vault: &Vault,
        protection: &Protection,
        bulk: &Client,
        gateway: &Gateway,
        dir: PathBuf,
    ) -> Self {
        Self {
            bramble: bramble.clone(),
            vault: vault.clone(),
            protection: protection.clone(),
            bulk: bulk.clone(),
            gateway: gateway.clone(),
            files: Files::new(dir),
            intake: Intake::new(),
            results: Permits::new(results::TOTAL_BYTES),
            dispatcher: Arc::default(),
            delays_ended: Arc::default(),
            triggers: Arc::default(),
            runner: Arc::new(Mutex::new(Runner::new(fastrand::u32(..)))),
            outbox: mqtt::Outbox::default(),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(
            self,
            [
                calls::routes(),
                bulk::routes(),
                http::routes(),
                mqtt::routes(),
                runs::routes(),
            ],
        )
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        vec![NodeRoute::prefix(FILES_PREFIX, self, files::serve)]
    }

    /// Runs the queue until `stop` is cancelled. Calls and messages in progress are then finished, so that the next leader does not
    /// repeat them.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        let draining = async {
            tokio::join!(
                dispatcher::run(self, stop),
                mqtt::run(self, stop),
                schedules::run(self, stop)
            )
        };
        let others = async {
            tokio::join!(
                intake::run(self),
                mirror::run(&self.bramble, self),
                self.outbox.run(),
                stop.run_until_cancelled(run_while_leading(&self.bramble, stop, EventRelay::new(self))),
            )
        };
        let overdue = async {
            stop.cancelled().await;
            sleep(STOP_GRACE).await;
        };
        tokio::select! {
            _ = draining => {}
            _ = others => {}
            () = overdue => {}
        }
    }

    pub(crate) fn dispatcher(&self) -> MutexGuard<'_, Dispatcher> {
        self.dispatcher.lock()
    }

    pub(crate) fn triggers(&self) -> MutexGuard<'_, Memory> {
        self.triggers.lock()
    }
}
