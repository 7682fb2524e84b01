//! The list of nodes that are waiting for a user to admit them.
//!
//! The list exists only in the leader's memory, so a flood of unknown nodes never causes writes to a card. A new leader
//! rebuilds the list within seconds, because nodes repeat their join requests. Only users' decisions are replicated.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use api::{NodeFacts, NodeId, message, v1};
use cluster::State;
use parking_lot::Mutex;
use tokio::time::Instant;
use transport::join::JoinRequest;

use crate::http::ApiError;

/// How long a temporarily refused node stays listed after its last join request.
const LISTING_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum number of nodes on the list; the connections of waiting nodes are limited separately.
pub(super) const MAX_WAITING: usize = 256;

/// A node that has asked to join.
#[derive(Clone, Debug)]
struct Waiting {
    facts: NodeFacts,
    fingerprint: String,
    from: SocketAddr,
    since: Instant,
    join_requested: Instant,
    removed: bool,
    /// When the node stops blinking its light.
    identify_until: Option<Instant>,
}

/// The waiting nodes. Clones share the list.
#[derive(Clone, Debug, Default)]
pub(crate) struct WaitingNodes(Arc<Mutex<BTreeMap<NodeId, Waiting>>>);

/// Returns the error for a node that is not on the waiting list.
pub(super) fn not_waiting() -> ApiError {
    ApiError::not_found(message!(
        "nodes.not-waiting",
        "no such node is waiting; it may be off or already admitted, so check the list again"
    ))
}

impl WaitingNodes {
    pub(super) fn insert(&self, request: &JoinRequest, facts: NodeFacts, removed: bool) {
        let now = Instant::now();
        let mut nodes = self.0.lock();
        nodes.retain(|_, waiting| now.duration_since(waiting.join_requested) < LISTING_TIMEOUT);
        if nodes.len() >= MAX_WAITING && !nodes.contains_key(&request.node) {
            return;
        }
        let previous = nodes.get(&request.node);
        let since = previous.map_or(now, |waiting| waiting.since);
        let identify_until = previous.and_then(|waiting| waiting.identify_until);
        let waiting = Waiting {
            facts,
            fingerprint: request.fingerprint.to_string(),
            from: request.from,
            since,
            join_requested: now,
            removed,
            identify_until,
        };
        nodes.insert(request.node, waiting);
    }

    /// Returns when a waiting node stops blinking its light, or `None` if it is not blinking.
    pub(super) fn identify_until(&self, node: NodeId) -> Option<Instant> {
        let nodes = self.0.lock();
        let until = nodes.get(&node)?.identify_until;
        until.filter(|until| Instant::now() < *until)
    }

    pub(super) fn facts(&self, node: NodeId) -> Option<NodeFacts> {
        self.0.lock().get(&node).map(|waiting| waiting.facts.clone())
    }

    /// Makes a waiting node blink its light for `duration`.
    pub(crate) fn identify(&self, node: NodeId, duration: Duration) -> Result<(), ApiError> {
        let mut nodes = self.0.lock();
        match nodes.get_mut(&node) {
            None => Err(not_waiting()),
            // A removed node cannot be asked to blink, because it connects only occasionally and each of its join
            // requests is rejected.
            Some(waiting) if waiting.removed => Err(ApiError::conflict(message!(
                "nodes.removed-cannot-identify",
                "a node that was removed cannot blink its status light; only new nodes can"
            ))),
            Some(waiting) => {
                waiting.identify_until = (!duration.is_zero()).then(|| Instant::now() + duration);
                Ok(())
            }
        }
    }

    /// Takes `node` off the list.
    pub(crate) fn remove(&self, node: NodeId) {
        self.0.lock().remove(&node);
    }

    /// Returns all waiting nodes, longest waiting first.
    pub(crate) fn list(&self, state: &State) -> Vec<v1::WaitingNode> {
        let now = Instant::now();
        let mut nodes = self.0.lock();
        nodes.retain(|id, waiting| {
            now.duration_since(waiting.join_requested) < LISTING_TIMEOUT
                && state.node(*id).is_none()
                && !state.is_refused(*id)
        });
        let mut all: Vec<_> = nodes.iter().collect();
        all.sort_by_key(|(_, waiting)| waiting.since);
        let show = |(id, waiting): (&NodeId, &Waiting)| v1::WaitingNode {
            id: *id,
            name: waiting.facts.name.clone(),
            board: waiting.facts.board.clone(),
            memory_bytes: waiting.facts.memory.bytes(),
            fingerprint: waiting.fingerprint.clone(),
            address: waiting.from.ip().to_string(),
            waiting_minutes: now.duration_since(waiting.since).as_secs() / 60,
            removed: waiting.removed,
            identifies: waiting.identify_until.is_some_and(|until| now < until),
            replaces: state
                .find_predecessor(*id, &waiting.facts)
                .map(|(_, old)| old.facts.name.clone()),
        };
        all.into_iter().map(show).collect()
    }
}
