//! Handles calls to a function that is not in the route table. The function may just have been deployed, so its route
//! may still be on the way.
//!
//! A function is reported as unknown only if the leader confirms, after the call has arrived, that this node's routes
//! are current. A call that asks for a new version of the source code needs current routes too.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use api::{
    Generation,
    encoding::versioned::decode,
    leader::sync::{LatestRoutes, ROUTES_PATH, Routes},
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, sleep_until, timeout},
};

use crate::{
    controllers::{Controllers, RESPONSE_TIMEOUT, leader_first},
    responses::{self, BoxedResponse},
    table::{Entry, shared::SharedTable},
};

/// How long a call waits for the leader to report the latest route revision. This allows for an election or an
/// overloaded Pi.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a call waits in total if the leader has newer routes.
const NEWER_ROUTES_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a call waits for a newly started node to receive its first routes.
const FIRST_ROUTES_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a call waits for the routes of the version that it asks for. It then continues with those that it has.
const VERSION_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a call waits if the routes list no controller to query.
const PROPAGATION_DELAY: Duration = Duration::from_millis(400);

/// How long to wait for the last known leader before also querying the other controllers. Also the delay between
/// retries.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The size limit for the leader's response to a revision query.
const MAX_REVISION_BYTES: usize = 1024;

/// Waits for routes that may be on their way. Each query for the latest revision costs the leader a round of heartbeats,
/// so a node sends one at a time. All calls that arrived before a query was sent share its result.
#[derive(Debug)]
pub(crate) struct Arrivals {
    table: Arc<SharedTable>,
    controllers: Controllers,
    /// How many revision queries have been sent to the leader.
    requests: AtomicU64,
    /// The sequence number of the last successful query, and the revision that it returned.
    last: Mutex<Option<(u64, Generation)>>,
}

impl Arrivals {
    pub(crate) fn new(table: Arc<SharedTable>, controllers: Controllers) -> Self {
        Self {
            table,
            controllers,
            requests: AtomicU64::new(0),
            last: Mutex::default(),
        }
    }

    /// Waits for the routes to contain a function called `name` that satisfies `predicate`. Returns `None` if there is
    /// no such function.
    ///
    /// # Errors
    /// Returns the error response for the client if this node cannot confirm that its routes are current.
    pub(crate) async fn wait_for_function(
        &self,
        name: &str,
        predicate: fn(&Entry) -> bool,
    ) -> Result<Option<Arc<Entry>>, BoxedResponse> {
        let started = Instant::now();
        let mut changes = self.table.changes();
        let mut query = pin!(self.latest_revision());
        let mut latest = None;
        loop {
            let table = self.table.load_full();
            let routes = &table.routes;
            let found = table.find(name).filter(|entry| predicate(entry)).cloned();
            if found.is_some() || latest.is_some_and(|latest| latest <= routes.revision) {
                return Ok(found);
            }
            let (limit, failure): (_, Option<fn() -> BoxedResponse>) = if latest.is_some() {
                (NEWER_ROUTES_TIMEOUT, Some(responses::routes_unconfirmed))
            } else if routes.nodes.is_empty() {
                // Real routes always list at least this node, so an empty node list means that no routes have arrived
                // yet.
                (FIRST_ROUTES_TIMEOUT, Some(responses::routes_not_loaded))
            } else if routes.leader.is_none() && routes.controllers.is_empty() {
                (PROPAGATION_DELAY, None)
            } else {
                (CONFIRMATION_TIMEOUT, Some(responses::routes_unconfirmed))
            };
            tokio::select! {
                biased;
                Ok(()) = changes.changed() => {}
                revision = &mut query, if latest.is_none() => latest = Some(revision),
                () = sleep_until(started + limit) => return failure.map_or(Ok(None), |response| Err(response())),
            }
        }
    }

    /// Returns the function's entry, once the routes show which replicas have this `version` of its source code. Only the
    /// first calls after a save wait, while the replica is still fetching the code.
    pub(crate) async fn wait_for_version(&self, entry: Arc<Entry>, version: u64) -> Arc<Entry> {
        let mut changes = self.table.changes();
        let revision = || self.table.load().routes.revision;
        // A version is the revision that created it. Most saves do not change the routes, which only the leader can confirm.
        if revision().number < version && entry.counts.awaited_version.load(SeqCst) != version {
            let catch_up = async {
                let latest = self.latest_revision().await;
                while revision() < latest && changes.changed().await.is_ok() {}
            };
            _ = timeout(VERSION_TIMEOUT, catch_up).await;
            entry.counts.awaited_version.store(version, SeqCst);
        }
        let current = self.table.find(&entry.function.to_string());
        current.unwrap_or(entry)
    }

    /// Returns the leader's route revision, as of some time after this method was called. Waits while there is no
    /// leader.
    async fn latest_revision(&self) -> Generation {
        let earlier = self.requests.load(SeqCst);
        let mut last = self.last.lock().await;
        loop {
            if let Some((request, revision)) = *last
                && request > earlier
            {
                return revision;
            }
            let request = self.requests.fetch_add(1, SeqCst) + 1;
            let routes = self.table.load().routes.clone();
            match self.query_controllers(&routes).await {
                Some(revision) => *last = Some((request, revision)),
                None => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Fetches the latest route revision. Only the leader can provide it, but all controllers are queried because
    /// `routes` may name a former leader.
    async fn query_controllers(&self, routes: &Routes) -> Option<Generation> {
        let mut queries = FuturesUnordered::new();
        for id in leader_first(routes) {
            queries.push(async move {
                if Some(id) != routes.leader {
                    sleep(RETRY_DELAY).await;
                }
                let response = timeout(
                    RESPONSE_TIMEOUT,
                    self.controllers.query_node(id, ROUTES_PATH, MAX_REVISION_BYTES),
                )
                .await;
                decode::<LatestRoutes>(response.ok()??.body()).ok()
            });
        }
        while let Some(result) = queries.next().await {
            if let Some(latest) = result {
                return Some(latest.revision);
            }
        }
        None
    }
}
