//! Admission of nodes: the leader's answer to join requests, and the list of nodes that wait for a user's decision.
//!
//! A node that proved the join key is admitted at once; any other waits. Waiting nodes are in the leader's memory
//! alone: they repeat their request within seconds to any new leader, and a flood of unknown nodes never reaches a
//! card. Users' decisions and admitted nodes are in the replicated state.
//!
//! Not here: the join protocol (`transport::join`), the decision at nodes that do not lead (`cli`).

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use api::{NodeFacts, NodeId, sync::RejectedPeer, v1};
use cluster::{Action, NodeAction, State, nodes::NodePhase};
use tokio::time::Instant;
use tracing::{info, warn};
use transport::join::{Decision, Grant, JoinRequest, Refusal};

use crate::{Controller, http::ApiError, nodes::attempts::NoticeLimiter};

/// How long a node that was refused for now is listed after its last join request.
const SHOWN: Duration = Duration::from_secs(60);

/// Maximum number of nodes on the list; the connections of waiting nodes are limited separately.
const MAX_WAITING: usize = 256;

/// A node that requests to join.
#[derive(Clone, Debug)]
struct Waiting {
    facts: NodeFacts,
    fingerprint: String,
    from: SocketAddr,
    since: Instant,
    join_requested: Instant,
    removed: bool,
    /// Until when it identifies itself.
    identify_until: Option<Instant>,
}

/// The waiting nodes, and the latest notices about rejected peers. Clones share everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct WaitingNodes(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    waiting: BTreeMap<NodeId, Waiting>,
    told: NoticeLimiter,
    /// Removed or refused nodes whose further join requests have been recorded.
    noted_out: BTreeSet<NodeId>,
}

impl WaitingNodes {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait(&self, request: &JoinRequest, facts: NodeFacts, removed: bool) {
        let now = Instant::now();
        let mut inner = self.lock();
        inner
            .waiting
            .retain(|_, waiting| now.duration_since(waiting.join_requested) < SHOWN);
        if inner.waiting.len() >= MAX_WAITING && !inner.waiting.contains_key(&request.node) {
            return;
        }
        let before = inner.waiting.get(&request.node);
        let since = before.map_or(now, |waiting| waiting.since);
        let identify_until = before.and_then(|waiting| waiting.identify_until);
        let waiting = Waiting {
            facts,
            fingerprint: request.fingerprint.to_string(),
            from: request.from,
            since,
            join_requested: now,
            removed,
            identify_until,
        };
        inner.waiting.insert(request.node, waiting);
    }

    /// Until when a waiting node identifies itself; `None` if it does not.
    fn identify_until(&self, node: NodeId) -> Option<Instant> {
        let inner = self.lock();
        let until = inner.waiting.get(&node)?.identify_until;
        until.filter(|until| Instant::now() < *until)
    }

    fn facts(&self, node: NodeId) -> Option<NodeFacts> {
        self.lock()
            .waiting
            .get(&node)
            .map(|waiting| waiting.facts.clone())
    }

    /// Takes `node` off the list.
    pub(crate) fn forget(&self, node: NodeId) {
        self.lock().waiting.remove(&node);
    }

    /// All waiting nodes, longest first.
    pub(crate) fn list(&self, state: &State) -> Vec<v1::WaitingNode> {
        let now = Instant::now();
        let mut inner = self.lock();
        inner.waiting.retain(|id, waiting| {
            now.duration_since(waiting.join_requested) < SHOWN
                && state.node(*id).is_none()
                && !state.is_refused(*id)
        });
        let mut all: Vec<_> = inner.waiting.iter().collect();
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
                .formerly(*id, &waiting.facts)
                .map(|(_, old)| old.facts.name.clone()),
        };
        all.into_iter().map(show).collect()
    }
}

impl Controller {
    /// Decides on a node's join request.
    pub async fn decide(&self, request: &JoinRequest) -> Decision {
        let state = self.state();
        let leadership = *self.raft.leadership().borrow();
        if !leadership.is_me {
            let leader = leadership
                .leader
                .and_then(|id| Some((id, state.node(id)?.facts.address)));
            return leader.map_or(Decision::Refused(Refusal::Busy), |leader| {
                Decision::Elsewhere(vec![leader])
            });
        }
        // This bramble has dissolved; the node can join the other one.
        if state.dissolved().is_some() {
            return Decision::Refused(Refusal::Busy);
        }
        let facts = self.facts_of(request);
        if state.node(request.node).is_some() {
            return self.grant(&state, request);
        }
        if state.is_removed(request.node) {
            self.joining.wait(request, facts, true);
            return Decision::Refused(Refusal::Removed);
        }
        if state.is_refused(request.node) {
            return Decision::Refused(Refusal::ByPerson);
        }
        if !request.proved {
            self.joining.wait(request, facts, false);
            let identify_until = self.joining.identify_until(request.node);
            return Decision::Waiting { identify_until };
        }
        drop(state);
        let admitted = self.raft.propose(self.command(admit(request.node, facts))).await;
        match admitted.map(cluster::Outcome::into_result) {
            Ok(Ok(_)) => self.grant(&self.state(), request),
            Ok(Err(refusal)) => {
                warn!(%refusal, node = %request.node, "a node with the join key was not admitted");
                Decision::Refused(Refusal::Busy)
            }
            Err(_) => Decision::Refused(Refusal::Busy),
        }
    }

    /// The facts in a join request, with the address at which the node can be reached from here.
    fn facts_of(&self, request: &JoinRequest) -> NodeFacts {
        let mut facts = request.facts.clone();
        facts.name = self.state().name_for(request.node, &facts.name);
        if let Some(address) = request.sighting.addresses.first() {
            facts.address = told_to_others(*address);
        }
        facts.serial.clone_from(&request.serial);
        facts
    }

    fn grant(&self, state: &State, request: &JoinRequest) -> Decision {
        self.joining.forget(request.node);
        let certificate = match self.vault.authority(state) {
            Ok(authority) => request.certify(&authority),
            Err(error) => {
                info!(%error, "cannot certify a node yet");
                return Decision::Refused(Refusal::Busy);
            }
        };
        let Ok(certificate) = certificate else {
            return Decision::Refused(Refusal::Damaged);
        };
        let controllers = state.nodes().iter().filter(|(_, node)| node.controller);
        let mut controllers: Vec<_> = controllers.map(|(id, node)| (*id, node.facts.address)).collect();
        controllers.sort_by_key(|(id, _)| *id != self.id);
        Decision::Admitted(Grant {
            certificate,
            name: state.name().to_owned(),
            controllers,
        })
    }

    /// Notes that a waiting node disconnected.
    pub fn waits_no_longer(&self, node: NodeId) {
        self.joining.forget(node);
    }

    /// Records a peer that was rejected, here or at another node, in the activity list: now and then, and only if
    /// this controller leads.
    pub fn record_rejected_peer(&self, rejected_peer: &RejectedPeer) {
        if !self.raft.leadership().borrow().is_me {
            return;
        }
        let out = rejected_peer.node.filter(|node| {
            let state = self.state();
            state.is_removed(*node) || state.is_refused(*node)
        });
        let text = {
            let mut inner = self.joining.lock();
            // Removed nodes keep retrying, so record each one only once.
            if let Some(node) = out
                && (inner.noted_out.len() >= MAX_WAITING || !inner.noted_out.insert(node))
            {
                return;
            }
            inner.told.tell(rejected_peer, Instant::now())
        };
        let Some(text) = text else { return };
        info!(from = %rejected_peer.from, why = rejected_peer.why, "refused an attempt to join");
        let (sync_server, action) = (
            self.sync_server.clone(),
            Action::Node(NodeAction::NoteAttempt { text }),
        );
        tokio::spawn(async move { sync_server.propose(action).await });
    }

    /// Admits a waiting node.
    pub(crate) async fn admit(&self, user: &str, node: NodeId) -> Result<(), ApiError> {
        let Some(facts) = self.joining.facts(node) else {
            return Err(ApiError::not_found(
                "no such node is waiting: it may be off or already admitted; look at the list again",
            ));
        };
        self.change(user, admit(node, facts)).await?;
        Ok(())
    }

    /// Makes a node whose card was flashed anew the replacement of the one that it was: the old identity never comes
    /// back.
    pub(crate) async fn replace(&self, user: &str, id: NodeId) -> Result<(), ApiError> {
        let old = {
            let state = self.state();
            // People are asked as soon as they see that the old one is silent.
            let seen = state.as_seen(&self.sync_server.silent(&state), true);
            let node = seen
                .node(id)
                .ok_or_else(|| ApiError::not_found("no such node in this bramble"))?;
            seen.formerly(id, &node.facts).map(|(old, _)| old)
        };
        let Some(old) = old else {
            return Err(ApiError::conflict(
                "no silent node of this bramble has the same board: there is nothing to replace",
            ));
        };
        // It may have been silent for a moment only.
        let phase = NodePhase::Down;
        let marked = Action::Node(NodeAction::MarkNode { id: old, phase });
        self.sync_server.propose(marked).await;
        self.let_leave(old).await?;
        self.change(user, NodeAction::ReplaceNode { id, old }).await?;
        Ok(())
    }

    /// Has a waiting node identify itself with its light, for this long from now.
    pub(crate) fn identify_waiting(&self, node: NodeId, long: Duration) -> Result<(), ApiError> {
        let mut inner = self.joining.lock();
        match inner.waiting.get_mut(&node) {
            None => Err(ApiError::not_found(
                "no such node is waiting; look at the list again",
            )),
            // It sends a join request now and then, and is rejected each time.
            Some(waiting) if waiting.removed => Err(ApiError::conflict(
                "a node that was removed cannot identify itself: only nodes that wait for the first time can",
            )),
            Some(waiting) => {
                waiting.identify_until = (!long.is_zero()).then(|| Instant::now() + long);
                Ok(())
            }
        }
    }

    /// Refuses a waiting node for good.
    pub(crate) async fn refuse(&self, user: &str, node: NodeId) -> Result<(), ApiError> {
        let Some(facts) = self.joining.facts(node) else {
            return Err(ApiError::not_found(
                "no such node is waiting; look at the list again",
            ));
        };
        let action = NodeAction::RefuseNode {
            id: node,
            name: facts.name,
        };
        self.change(user, action).await?;
        self.joining.forget(node);
        Ok(())
    }
}

/// An address that is valid for other nodes: without the interface number, which has a meaning on this machine only.
fn told_to_others(mut address: SocketAddr) -> SocketAddr {
    if let SocketAddr::V6(v6) = &mut address {
        v6.set_scope_id(0);
    }
    address
}

fn admit(id: NodeId, facts: NodeFacts) -> Action {
    Action::Node(NodeAction::AdmitNode {
        id,
        facts: Box::new(facts),
        controller: false,
        awaited: true,
    })
}

/// The node with this name.
pub(crate) fn node_named(state: &State, name: &str) -> Option<NodeId> {
    let named = |(_, node): &(&NodeId, &Arc<cluster::nodes::Node>)| node.facts.name == name;
    state.nodes().iter().find(named).map(|(id, _)| *id)
}
