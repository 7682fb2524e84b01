//! Handles calls to a function that is not in the route table, because its route may still be on the way after a
//! deployment.
//!
//! A function is unknown only if the leader confirms, after the call has arrived, that this node's routes are current.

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
    gateway::Inner,
    responses::{self, Answer},
    table::Entry,
    waiting::ANSWER_LIMIT,
};

/// How long a call waits for the leader to report its revision: enough for an election, or for an overloaded Pi.
const CONFIRMATION_LIMIT: Duration = Duration::from_secs(5);

/// How long a call waits in total if the leader has newer routes.
const NEWER_ROUTES_LIMIT: Duration = Duration::from_secs(15);

/// How long a call waits for the first routes of a node that has just started.
const FIRST_ROUTES: Duration = Duration::from_secs(3);

/// How long a call waits if the routes list no controller to query.
const ROUTES_TRAVEL: Duration = Duration::from_millis(400);

/// The last known leader's head start over the other controllers, and the delay between retries.
const PAUSE: Duration = Duration::from_millis(250);

/// The size limit for the leader's response to a revision query.
const MAX_LATEST_BYTES: usize = 1024;

/// The revision of the leader's routes. Each request costs the leader a round of heartbeats, so a node
/// sends one at a time, and the response serves all calls that arrived before it was sent.
#[derive(Debug, Default)]
pub(crate) struct LatestRevision {
    /// How many requests have been sent.
    requests: AtomicU64,
    /// The number of the last successful request, and its result.
    last: Mutex<Option<(u64, Generation)>>,
}

impl Inner {
    /// Waits for a function called `name` that satisfies `predicate`. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Returns the response for the client if this node cannot confirm that its routes are current.
    pub(crate) async fn arrives(
        &self,
        name: &str,
        wanted: fn(&Entry) -> bool,
    ) -> Result<Option<Arc<Entry>>, Answer> {
        let began = Instant::now();
        let mut changes = self.changed.subscribe();
        let mut asking = pin!(self.latest_revision());
        let mut latest = None;
        loop {
            let table = self.table.load_full();
            let routes = &table.routes;
            let found = table.find(name).filter(|entry| wanted(entry)).cloned();
            if found.is_some() || latest.is_some_and(|latest| latest <= routes.revision) {
                return Ok(found);
            }
            let (limit, failure): (_, Option<fn() -> Answer>) = if latest.is_some() {
                (NEWER_ROUTES_LIMIT, Some(responses::routes_unconfirmed))
            } else if routes.nodes.is_empty() {
                // No routes have arrived yet, because they always include at least this node.
                (FIRST_ROUTES, Some(responses::nothing_known_yet))
            } else if routes.leader.is_none() && routes.controllers.is_empty() {
                (ROUTES_TRAVEL, None)
            } else {
                (CONFIRMATION_LIMIT, Some(responses::routes_unconfirmed))
            };
            tokio::select! {
                biased;
                Ok(()) = changes.changed() => {}
                revision = &mut asking, if latest.is_none() => latest = Some(revision),
                () = sleep_until(began + limit) => return failure.map_or(Ok(None), |answer| Err(answer())),
            }
        }
    }

    /// Returns a revision that the leader's routes had after this call started. Waits while there is no leader.
    async fn latest_revision(&self) -> Generation {
        let LatestRevision { requests, last } = &self.latest_revision;
        let earlier = requests.load(SeqCst);
        let mut last = last.lock().await;
        loop {
            if let Some((request, revision)) = *last
                && request > earlier
            {
                return revision;
            }
            let request = requests.fetch_add(1, SeqCst) + 1;
            let routes = self.table.load().routes.clone();
            match self.ask_controllers(&routes).await {
                Some(revision) => *last = Some((request, revision)),
                None => sleep(PAUSE).await,
            }
        }
    }

    /// Queries all controllers for the latest revision. Only the leader returns one, but the leader in `routes` may be
    /// out of date.
    async fn ask_controllers(&self, routes: &Routes) -> Option<Generation> {
        let mut asked = FuturesUnordered::new();
        let others = routes.controllers.iter().filter(|id| Some(**id) != routes.leader);
        for &id in routes.leader.iter().chain(others) {
            asked.push(async move {
                if Some(id) != routes.leader {
                    sleep(PAUSE).await;
                }
                let response = timeout(ANSWER_LIMIT, self.ask_node(id, ROUTES_PATH, MAX_LATEST_BYTES)).await;
                decode::<LatestRoutes>(response.ok()??.body()).ok()
            });
        }
        while let Some(answer) = asked.next().await {
            if let Some(latest) = answer {
                return Some(latest.revision);
            }
        }
        None
    }
}
