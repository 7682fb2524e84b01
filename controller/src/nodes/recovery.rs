//! Recovers a bramble from one controller's copy of the state after permanent loss of quorum.
//!
//! This module checks whether recovery is appropriate. It also checks whether the bramble was already recovered without
//! this controller, in which case this controller must not lead. That check asks the other nodes, because several
//! outdated controllers could return together and form a majority.
//!
//! After this controller has stopped, the node creates the new Raft store (`raft::recover_as_sole_voter`) and applies
//! `cluster::Recovery`.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use api::{
    Generation, Message, NodeId,
    leader::sync::{KNOWN_ROUTES_PATH, LatestRoutes, ROUTES_PATH, Routes},
    message, v1,
};
use axum::{Extension, Json, body::Bytes, extract::State};
use cluster::{
    Recovery, access::permissions::Permission::ChangeNodes, apps::availability::ROLL_CALL_INTERVAL,
    nodes::NodePhase,
};
use futures_util::future::join_all;
use gateway::Gateway;
use http::{Request, StatusCode};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tracing::info;
use transport::{Body, Client, EPOCH_HEADER, Peer, read_value};

use super::Nodes;
use crate::{
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, post, read_json},
    leader::Bramble,
};

/// The path for asking a running node to recover the bramble.
pub const RECOVER_PATH: &str = "/api/v1/recover";

/// How long to wait for nodes to report their epoch. A running node responds within milliseconds; one that is off delays the
/// first election by this long.
const EPOCH_TIMEOUT: Duration = Duration::from_secs(2);

/// The delay between rounds of epoch queries.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The maximum number of nodes that are queried in one round.
const MAX_QUERIED_NODES: usize = 8;

/// The size limit for a response.
const MAX_RESPONSE_BYTES: usize = 1024;

pub(super) fn routes() -> Vec<Route<Nodes>> {
    vec![
        get(RECOVER_PATH, ChangeNodes, check).doc(
            Tag::Nodes,
            "Check whether the bramble can be recovered from this node's copy",
        ),
        post(RECOVER_PATH, ChangeNodes, recover)
            .works_without_leader()
            .doc(
                Tag::Nodes,
                "Recover the bramble from this node's copy after permanent loss of quorum",
            )
            .describe(|op| op.json_body::<v1::Recover>().status(StatusCode::ACCEPTED)),
    ]
}

/// The result of checking whether to recover from this controller's copy.
enum Verdict {
    /// A recovery is possible. `after` is the latest epoch that any node knows.
    Possible { after: u64 },
    /// The bramble has a leader, or can elect one.
    Unnecessary(Message),
    /// This copy is incomplete or outdated. Includes the node with the newest copy, if it is known.
    Unsuitable(Message, Option<NodeId>),
}

/// Reports what a recovery would do, without changing anything.
async fn check(State(recoverer): State<Recoverer>) -> Json<v1::RecoveryCheck> {
    let peers = recoverer.bramble.other_nodes(|_| true);
    let probes = join_all(peers.iter().map(|peer| recoverer.bulk.is_reachable(*peer)));
    let (verdict, responses) = tokio::join!(recoverer.verdict(), probes);
    let (refusal, newest) = match verdict {
        Verdict::Possible { .. } => (None, None),
        Verdict::Unnecessary(reason) => (Some(reason.sentence()), None),
        Verdict::Unsuitable(reason, newest) => (Some(reason.sentence()), newest),
    };
    let state = recoverer.bramble.state();
    let silent = peers.iter().zip(responses).filter(|(_, responds)| !responds);
    let mut missing: Vec<String> = silent.map(|(peer, _)| state.node_name(peer.id)).collect();
    missing.sort();
    let source = peers.iter().copied().find(|peer| Some(peer.id) == newest);
    let newest = match source {
        Some(peer) => recoverer
            .bulk
            .http_port(peer)
            .await
            .map(|port| v1::RecoverySource {
                name: state.node_name(peer.id),
                address: SocketAddr::new(peer.address.ip(), port).to_string(),
            }),
        None => None,
    };
    Json(v1::RecoveryCheck {
        bramble: state.name().to_owned(),
        node: state.node_name(recoverer.bramble.id),
        missing,
        refusal: refusal.map(Into::into),
        newest,
    })
}

/// Requests a recovery with this controller as the only voter. The other nodes then follow it.
async fn recover(
    State(recoverer): State<Recoverer>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::Recover { bramble: name } = read_json(&body)?;
    let after = recoverer.check_recovery(&name).await?;
    info!(user, "recovering the bramble from the copy on this node");
    recoverer.requested.send_replace(Some(Recovery {
        on: recoverer.bramble.id,
        by: user,
        at: recoverer.bramble.clock.wall(),
        after,
        tie_breaker: fastrand::u8(..),
    }));
    Ok(StatusCode::ACCEPTED)
}

/// Checks recovery requests, and detects recoveries that this controller missed. Clones share the pending recovery
/// request.
#[derive(Clone, Debug)]
pub(crate) struct Recoverer {
    bramble: Bramble,
    bulk: Client,
    gateway: Gateway,
    /// The recovery that a user has requested, if any.
    requested: Arc<watch::Sender<Option<Recovery>>>,
}

impl Recoverer {
    pub(super) fn new(bramble: &Bramble, bulk: &Client, gateway: &Gateway) -> Self {
        Self {
            bramble: bramble.clone(),
            bulk: bulk.clone(),
            gateway: gateway.clone(),
            requested: Arc::default(),
        }
    }

    /// Checks that a recovery is appropriate, and fails with the reason if not. Returns the latest epoch that any node
    /// knows.
    async fn check_recovery(&self, name: &str) -> Result<u64, ApiError> {
        let state = self.bramble.state();
        if self.has_complete_copy() && state.name() != name {
            return Err(ApiError::bad_request(message!(
                "nodes.recover-wrong-name",
                "this bramble is called {name}; type that exact name to recover it",
                name = state.name()
            )));
        }
        match self.verdict().await {
            Verdict::Possible { after } => Ok(after),
            Verdict::Unnecessary(reason) | Verdict::Unsuitable(reason, _) => Err(ApiError::conflict(reason)),
        }
    }

    fn has_complete_copy(&self) -> bool {
        self.bramble.state().is_founded() && !self.bramble.raft.is_behind()
    }

    async fn verdict(&self) -> Verdict {
        if !self.has_complete_copy() {
            let reason = message!(
                "nodes.recover-incomplete",
                "this Pi's copy of the bramble's data is incomplete; recover the bramble on another Pi"
            );
            return Verdict::Unsuitable(reason, self.bramble.raft.survey().await.ahead);
        }
        let state = self.bramble.state();
        let others = self.bramble.other_nodes(|_| true);
        if self.latest_epoch(&others, ROUTES_PATH).await.is_some() {
            return Verdict::Unnecessary(message!(
                "nodes.recover-has-leader",
                "no recovery is needed: another Pi is the leader and is accepting changes"
            ));
        }
        let known = self.known_epoch(&others).await;
        let survey = self.bramble.raft.survey().await;
        // A majority of available controllers makes recovery unnecessary, unless they missed an earlier recovery and
        // therefore cannot lead.
        if known <= state.epoch() && self.bramble.raft.members().is_majority(&survey.available) {
            let names: Vec<String> = survey.available.iter().map(|id| state.node_name(*id)).collect();
            return Verdict::Unnecessary(message!(
                "nodes.recover-has-quorum",
                "no recovery is needed: enough controllers are responding ({names}). If changes still fail, wait a \
                 few seconds",
                names = names.join(", ")
            ));
        }
        let Some(ahead) = survey.ahead else {
            return Verdict::Possible { after: known };
        };
        let reason = message!(
            "nodes.recover-behind",
            "this Pi lacks changes that {node} has; recover the bramble there instead",
            node = state.node_name(ahead)
        );
        Verdict::Unsuitable(reason, Some(ahead))
    }

    /// Waits until a user asks this node to recover the bramble.
    pub(crate) async fn wait_for_request(&self) -> Recovery {
        let mut request = self.requested.subscribe();
        let request = request.wait_for(Option::is_some).await;
        match request.ok().and_then(|request| request.clone()) {
            Some(recovery) => recovery,
            // The sender lives as long as `self`.
            None => std::future::pending().await,
        }
    }

    /// Returns whether the bramble was recovered without this controller. If so, this controller's Raft log is
    /// obsolete.
    pub(crate) fn is_left_behind(&self) -> bool {
        self.bramble.raft.is_left_behind()
            && self.gateway.routes().revision.epoch > self.bramble.state().epoch()
    }

    /// Lets this controller stand for election, unless a node reports a recovery that this controller missed. Returns
    /// only if a previously unreachable node reports such a recovery afterwards. The controller must then stop.
    pub(crate) async fn stand(&self) {
        let bramble = &self.bramble;
        bramble.roll_call.lock().confirm([bramble.id]);
        // A state that is newer than the node's routes has just been recovered here, after asking all nodes.
        if (1..bramble.state().epoch()).contains(&self.gateway.routes().revision.epoch) {
            bramble
                .roll_call
                .lock()
                .confirm(bramble.state().nodes().keys().copied());
        }
        let mut is_standing = false;
        loop {
            let (own_epoch, now) = (bramble.state().epoch(), bramble.clock.now());
            if bramble.raft.leadership().borrow().leader.is_some() {
                bramble.roll_call.lock().begin(now);
            }
            let awaited = self.awaited(&bramble.state());
            // Skip the check if this controller has no state yet, or has already passed the check and is not the
            // leader. It then cannot give other nodes outdated state.
            let may_mislead = own_epoch > 0 && (bramble.is_leader() || !is_standing || !awaited.is_empty());
            let missed_recovery = may_mislead && self.has_missed_recovery(&awaited).await;
            match (missed_recovery, is_standing) {
                (true, true) => {
                    info!("the bramble was recovered without this controller; stepping down");
                    return;
                }
                (false, false) => {
                    bramble.raft.enable_elections().await;
                    is_standing = true;
                }
                _ => {}
            }
            sleep(ROLL_CALL_INTERVAL).await;
            // Hurry while a node is awaited. Its app may appear in the state only after the first election.
            let mut states = bramble.raft.watch();
            let needs_roll_call = states.wait_for(|state| !self.awaited(state).is_empty());
            _ = timeout(RETRY_DELAY.saturating_sub(ROLL_CALL_INTERVAL), needs_roll_call).await;
        }
    }

    fn awaited(&self, state: &cluster::State) -> BTreeSet<NodeId> {
        let now = self.bramble.clock.now();
        self.bramble.roll_call.lock().awaited(state, None, now)
    }

    /// Asks other nodes whether they know a later epoch than this controller.
    async fn has_missed_recovery(&self, awaited: &BTreeSet<NodeId>) -> bool {
        let epochs = self
            .epochs(&self.nodes_to_query(awaited), KNOWN_ROUTES_PATH)
            .await;
        let routes = self.gateway.routes();
        let epoch = epochs.values().copied().fold(routes.revision.epoch, u64::max);
        if epoch <= self.bramble.state().epoch() {
            self.bramble.roll_call.lock().confirm(epochs.into_keys());
            return false;
        }
        // The node now stops its apps that have a standby copy, and rejects outdated leaders, even if it cannot reach
        // the new one.
        if epoch > routes.revision.epoch {
            self.gateway.set_routes(Routes {
                revision: Generation { epoch, number: 0 },
                ..Routes::clone(&routes)
            });
        }
        true
    }

    /// Returns the nodes that may have seen a recovery. These are all other nodes or, while this controller leads with
    /// a majority, only those that are down or `awaited`. In a large bramble, it returns a random sample that starts
    /// with the latter.
    fn nodes_to_query(&self, awaited: &BTreeSet<NodeId>) -> Vec<Peer> {
        let (state, has_quorum) = (self.bramble.state(), self.bramble.is_leader_with_quorum());
        let is_down = |id| state.node(id).is_some_and(|node| node.phase == NodePhase::Down);
        let mut nodes = self.bramble.other_nodes(|_| true);
        nodes.retain(|node| !has_quorum || is_down(node.id) || awaited.contains(&node.id));
        fastrand::shuffle(&mut nodes);
        nodes.sort_by_key(|node| !awaited.contains(&node.id));
        nodes.truncate(MAX_QUERIED_NODES);
        nodes
    }

    /// Returns the latest epoch known to this node or any of `others`.
    async fn known_epoch(&self, others: &[Peer]) -> u64 {
        let remote_epoch = self.latest_epoch(others, KNOWN_ROUTES_PATH).await;
        remote_epoch
            .unwrap_or(0)
            .max(self.gateway.routes().revision.epoch)
    }

    /// Returns the latest epoch that any of these nodes reports at `path`, or `None` if none responds in time.
    async fn latest_epoch(&self, nodes: &[Peer], path: &str) -> Option<u64> {
        self.epochs(nodes, path).await.into_values().max()
    }

    /// Returns the epoch of each node that responds in time.
    async fn epochs(&self, nodes: &[Peer], path: &str) -> BTreeMap<NodeId, u64> {
        let requests = nodes
            .iter()
            .map(|node| timeout(EPOCH_TIMEOUT, self.epoch_of(*node, path)));
        let responses = join_all(requests).await.into_iter();
        responses
            .zip(nodes)
            .filter_map(|(epoch, node)| Some((node.id, epoch.ok()??)))
            .collect()
    }

    async fn epoch_of(&self, node: Peer, path: &str) -> Option<u64> {
        let request = Request::get(path).body(Body::empty()).ok()?;
        let response = self.bulk.request(node, request).await.ok()?;
        // If this node has been removed, the refusal has the epoch.
        if let Some(epoch) = response.headers().get(EPOCH_HEADER) {
            return epoch.to_str().ok()?.parse().ok();
        }
        let routes: LatestRoutes = read_value(response.into_body(), MAX_RESPONSE_BYTES).await?;
        Some(routes.revision.epoch)
    }
}
