//! Runs a node that does not belong to a bramble yet: it looks for one, founds one, or waits to be admitted.
//!
//! `cluster::nodes::bootstrap` makes the decisions. This module supplies the events and executes the decisions.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use agent::{AgentConfig, Heartbeat, NodeLight, RejectedPeers, Stage, discovery::Event};
use anyhow::{Context, Result};
use api::{
    NodeId, ToMessage,
    leader::sync::{PeerIntent, RejectedPeer},
    nodes::join::{Announcement, BrambleId, Sighting, Standing},
};
use cluster::{
    Moment,
    leader::lights::MAX_IDENTIFY_DURATION,
    nodes::bootstrap::{self, Bootstrap, BootstrapStep, BootstrapTimings, Decision},
};
use futures_util::future::BoxFuture;
use tokio::{
    net::TcpListener,
    sync::mpsc,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};
use transport::{
    Authority, Identity, NodeKey,
    join::{
        Admission, Admitted, Attempt, Decision as Decided, HostInfo, Introduction, JoinAttempt, JoinHost,
        JoinOutcome, JoinRequest, JoinSecret, Refusal, request_join, serve_candidate,
    },
};

use crate::{
    card::home::{Contact, Membership, NodeDirectory},
    membership::{
        discovery::{DiscoveryConfig, NodeDiscovery},
        search::Search,
    },
};

/// The interval between checks of the network link. The interval for polling the configured peers is derived from it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A node that is looking for a bramble to join or found.
pub(crate) struct Candidate<'a> {
    pub(crate) home: &'a NodeDirectory,
    pub(crate) key: Arc<NodeKey>,
    pub(crate) secret: Option<Arc<JoinSecret>>,
    pub(crate) discovery_config: &'a DiscoveryConfig,
    pub(crate) config: &'a AgentConfig,
    /// Whether all nodes start at once on one machine.
    pub(crate) fast_start: bool,
    /// The progress that is shown to users.
    pub(crate) search: Search,
    /// Keeps systemd's watchdog fed during the search.
    pub(crate) heartbeat: Heartbeat,
    /// The node's light.
    pub(crate) light: NodeLight,
    /// The peers that this node rejected. They are reported once this node has joined a bramble.
    pub(crate) rejected_peers: RejectedPeers,
    /// The bramble that this node belonged to earlier in this run of the program.
    pub(crate) previous_bramble: Option<BrambleId>,
    /// Whether this node was removed from a bramble. If so, it only asks to be admitted. It does not found a new
    /// bramble, because other nodes might join that.
    pub(crate) was_removed: bool,
}

/// An event that occurs while this node is looking for a bramble.
enum CandidateEvent {
    JoinRequested(Sighting, bool),
    Responded(NodeId, bootstrap::JoinResult),
    Admitted(Box<Admitted>),
    /// This node has sent a join request to the given node, and is waiting for admission. The string is the fingerprint
    /// to show to the user.
    Waiting(NodeId, String),
    /// The given node refused this node's join request, for the given reason.
    Refused(NodeId, Refusal),
    Identify(Duration),
}

/// Describes a rejected join attempt for the activity list.
pub(crate) fn rejected_peer(attempt: &Attempt) -> RejectedPeer {
    RejectedPeer {
        from: attempt.from.ip(),
        node: attempt.node,
        wanted: PeerIntent::In,
        why: attempt.reason.clone(),
    }
}

/// Turns join requests from other nodes that have no bramble yet into `CandidateEvent`s.
struct CandidateJoinHandler {
    me: HostInfo,
    rejected_peers: RejectedPeers,
    events: mpsc::UnboundedSender<CandidateEvent>,
}

impl Admission for CandidateJoinHandler {
    fn host(&self) -> HostInfo {
        self.me.clone()
    }

    fn decide<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Decided> {
        // If this node has a join key, it accepts only candidates that prove they have the same key. Without a key, it
        // can found a bramble with any candidate.
        if request.proved || self.me.secret.is_none() {
            _ = self.events.send(CandidateEvent::JoinRequested(
                request.sighting.clone(),
                request.vote,
            ));
        }
        Box::pin(std::future::ready(Decided::NotYet))
    }

    fn on_refused(&self, attempt: &Attempt) {
        if self.rejected_peers.record(rejected_peer(attempt)) {
            info!(from = %attempt.from, why = %attempt.reason, "rejected a join request");
        }
    }

    fn on_wait_ended(&self, _: NodeId) {}
}

/// Returns the delays for finding or founding a bramble. They are shorter if all nodes start at once on one machine.
pub(crate) fn timings(fast_start: bool) -> BootstrapTimings {
    if fast_start {
        BootstrapTimings::fast()
    } else {
        BootstrapTimings::usual()
    }
}

impl Candidate<'_> {
    /// Looks for a bramble until this node belongs to one, or `stop` is cancelled. Returns the listener, which the node
    /// keeps using as a member.
    pub(crate) async fn run(
        self,
        listener: TcpListener,
        stop: CancellationToken,
    ) -> Result<Option<TcpListener>> {
        let started = Instant::now();
        let now = || Moment::new(started.elapsed());
        let timings = timings(self.fast_start);
        let tag = self.secret.as_ref().map(|secret| secret.tag());
        let mut candidate = Bootstrap::new(self.key.id(), tag, timings);
        if self.previous_bramble.is_some() {
            candidate.left_bramble(now());
        }
        // Wait for the configured peers before founding a bramble. Polling them is slower than multicast and may work
        // in one direction only, so separately founded brambles might never merge.
        if !self.discovery_config.peers.is_empty() {
            candidate.expect_others();
        }
        let facts = self.config.facts();
        let me = Announcement {
            node: self.key.id(),
            standing: candidate.standing(),
            board: facts.board.clone(),
            memory: facts.memory,
            version: facts.version.clone(),
        };
        self.search.found(&me);
        let introduction = Arc::new(Introduction {
            announcement: me.clone(),
            port: self.discovery_config.port,
            serial: facts.serial.clone(),
            facts,
            previous_bramble: self.previous_bramble,
        });
        info!(
            join_key = self.secret.is_some(),
            "not part of a bramble yet; searching for one"
        );

        let (sender, mut incoming) = mpsc::unbounded_channel();
        let join_handler = CandidateJoinHandler {
            me: HostInfo {
                announcement: me.clone(),
                authority: None,
                secret: self.secret.clone(),
            },
            rejected_peers: self.rejected_peers.clone(),
            events: sender.clone(),
        };
        let host = JoinHost::for_candidate(&self.key, Arc::new(join_handler))
            .context("failed to prepare for join requests")?;
        let stop_listening = stop.child_token();
        let listening = tokio::spawn({
            let (was_removed, stop) = (self.was_removed, stop_listening.clone());
            async move {
                if was_removed {
                    reject_connections(listener, stop).await
                } else {
                    serve_candidate(listener, host, stop).await
                }
            }
        });
        let pause = if self.fast_start {
            POLL_INTERVAL / 4
        } else {
            POLL_INTERVAL * 3
        };
        let mut discovery = NodeDiscovery::start(self.discovery_config, &self.key, pause);
        if !self.was_removed {
            discovery.announce(&me);
        }

        let mut link_was_up = self.link_is_up();
        loop {
            self.heartbeat.beat();
            let link_is_up = self.link_is_up();
            if link_is_up && !link_was_up {
                discovery.refresh();
            }
            link_was_up = link_is_up;
            candidate.link(link_is_up, now());
            self.search.set_link_up(link_is_up);
            let decision = candidate.decide(now());
            match self.execute(&decision, &introduction, &sender) {
                CandidateStep::Wait => {}
                CandidateStep::DecideAgain => continue,
                CandidateStep::Found => {
                    stop_listening.cancel();
                    self.found()?;
                    break;
                }
            }
            let until = decision.until.map_or(POLL_INTERVAL, |until| until.since(now()));
            tokio::select! {
                () = stop.cancelled() => return Ok(None),
                event = discovery.next() => match event {
                    Event::Sighted(sighting) => {
                        self.compare_keys(&sighting.announcement);
                        self.search.found(&sighting.announcement);
                        candidate.record_sighting(&sighting, now());
                    }
                    Event::Lost(node) => {
                        self.search.lost(node);
                        candidate.lost(node);
                    }
                },
                Some(incoming) = incoming.recv() => match incoming {
                    CandidateEvent::JoinRequested(sighting, vote) => {
                        self.search.found(&sighting.announcement);
                        candidate.join_requested(&sighting, vote, now());
                    }
                    CandidateEvent::Responded(node, response) => {
                        if response == bootstrap::JoinResult::Unreachable {
                            self.search.unreachable(node);
                        }
                        candidate.record_result(node, &response, now());
                    }
                    CandidateEvent::Waiting(at, fingerprint) => {
                        self.light.set_stage(Stage::Waiting);
                        self.search.waiting(at, fingerprint);
                    }
                    CandidateEvent::Refused(by, reason) => {
                        self.light.set_stage(Stage::Waiting);
                        self.search.refused(by, reason);
                    }
                    CandidateEvent::Identify(duration) => self.light.identify(duration.min(MAX_IDENTIFY_DURATION)),
                    CandidateEvent::Admitted(admitted) => {
                        stop_listening.cancel();
                        self.join(*admitted)?;
                        break;
                    }
                },
                () = sleep(until.min(POLL_INTERVAL)) => {}
            }
        }
        Ok(Some(listening.await.context("the join listener crashed")?))
    }

    fn link_is_up(&self) -> bool {
        self.discovery_config
            .multicast
            .as_ref()
            .is_none_or(agent::discovery::Interfaces::link_is_up)
    }

    /// Reports when a discovered bramble does not accept this node's join key.
    fn compare_keys(&self, seen: &Announcement) {
        let Some(secret) = &self.secret else { return };
        if let Standing::Member { key, .. } = seen.standing
            && key != Some(secret.tag())
        {
            self.search.saw_other_key(key.is_some());
        }
    }

    fn execute(
        &self,
        decision: &Decision,
        introduction: &Arc<Introduction>,
        sender: &mpsc::UnboundedSender<CandidateEvent>,
    ) -> CandidateStep {
        match &decision.step {
            BootstrapStep::Join {
                node,
                addresses,
                vote,
            } => {
                tokio::spawn(try_join(
                    Arc::clone(&self.key),
                    self.secret.clone(),
                    Arc::clone(introduction),
                    OngoingJoin {
                        node: *node,
                        addresses: addresses.clone(),
                        vote: *vote,
                    },
                    self.rejected_peers.clone(),
                    sender.clone(),
                ));
                CandidateStep::DecideAgain
            }
            BootstrapStep::Found if self.was_removed => CandidateStep::Wait,
            BootstrapStep::Found => CandidateStep::Found,
            BootstrapStep::Sleep | BootstrapStep::Wait { .. } => CandidateStep::Wait,
        }
    }

    /// Founds the bramble. The files are written in the order in which a restart needs them.
    fn found(&self) -> Result<()> {
        let authority = match self.home.founding() {
            Some(authority) => authority,
            None => Authority::create().context("failed to create the bramble's certificate authority")?,
        };
        self.home.begin_founding(&authority)?;
        let request = self.key.request().context("failed to use the node's key")?;
        let (_, certificate) = authority
            .issue(&request)
            .context("failed to issue this node's certificate")?;
        let identity = Identity::new((*self.key).clone(), certificate, authority.certificate().clone())?;
        let membership = Membership {
            name: self.search.bramble().to_owned(),
            work: false,
            node_name: None,
            local_name: None,
            controllers: Vec::new(),
        };
        self.home.join(&identity, &membership)?;
        info!(
            bramble = membership.name,
            "no other bramble found; founding a new one"
        );
        Ok(())
    }

    fn join(&self, admitted: Admitted) -> Result<()> {
        let identity = Identity::new((*self.key).clone(), admitted.certificate, admitted.authority)?;
        let controllers = admitted.controllers.into_iter();
        let membership = Membership {
            name: admitted.name,
            work: false,
            node_name: None,
            local_name: None,
            controllers: controllers.map(|(id, address)| Contact { id, address }).collect(),
        };
        self.home.join(&identity, &membership)?;
        info!(bramble = membership.name, "admitted to the bramble");
        Ok(())
    }
}

/// Ignores join attempts until `stop` is cancelled, then returns the listener.
async fn reject_connections(listener: TcpListener, stop: CancellationToken) -> TcpListener {
    loop {
        tokio::select! {
            () = stop.cancelled() => return listener,
            accepted = listener.accept() => if accepted.is_err() {
                sleep(POLL_INTERVAL).await;
            },
        }
    }
}

enum CandidateStep {
    Wait,
    DecideAgain,
    Found,
}

struct OngoingJoin {
    node: NodeId,
    addresses: Vec<SocketAddr>,
    vote: bool,
}

/// Asks to join, and reports the result. This can take a long time if a user must admit the node.
async fn try_join(
    key: Arc<NodeKey>,
    secret: Option<Arc<JoinSecret>>,
    introduction: Arc<Introduction>,
    joining: OngoingJoin,
    rejected_peers: RejectedPeers,
    sender: mpsc::UnboundedSender<CandidateEvent>,
) {
    let node = joining.node;
    let mut response = bootstrap::JoinResult::Unreachable;
    for to in &joining.addresses {
        let result = request_join(JoinAttempt {
            key: &key,
            to: *to,
            expected_host: Some(node),
            secret: secret.clone(),
            introduction: &introduction,
            vote: joining.vote,
        })
        .await;
        let result = match result {
            Ok(JoinOutcome::Waiting(pending)) => {
                let fingerprint = pending.fingerprint();
                let bramble = pending.bramble();
                debug!(%fingerprint, %bramble, "waiting to be admitted in the portal");
                _ = sender.send(CandidateEvent::Waiting(node, fingerprint.to_string()));
                _ = sender.send(CandidateEvent::Responded(
                    node,
                    bootstrap::JoinResult::Waiting { bramble },
                ));
                pending
                    .wait_for_decision(|duration| _ = sender.send(CandidateEvent::Identify(duration)))
                    .await
            }
            result => result,
        };
        response = match result {
            Ok(JoinOutcome::Admitted(mut admitted)) => {
                // The admitting node runs a controller, and was reached at this address.
                if !admitted.controllers.iter().any(|(id, _)| *id == node) {
                    admitted.controllers.push((node, *to));
                }
                _ = sender.send(CandidateEvent::Admitted(admitted));
                return;
            }
            Ok(JoinOutcome::NotYet(_)) => bootstrap::JoinResult::NotYet,
            Ok(JoinOutcome::Elsewhere(controllers)) => bootstrap::JoinResult::Elsewhere(controllers),
            Ok(JoinOutcome::Refused(refusal)) => {
                _ = sender.send(CandidateEvent::Refused(node, refusal));
                match refusal {
                    Refusal::Busy => bootstrap::JoinResult::Busy,
                    _ => bootstrap::JoinResult::Refused,
                }
            }
            // Treat "still waiting" like no response, so that the join request is retried.
            Ok(JoinOutcome::Waiting(_)) => bootstrap::JoinResult::Unreachable,
            Err(error) if error.is_untrusted_host() => {
                warn!(%error, address = %to, "the responding node is not trusted");
                rejected_peers.record(RejectedPeer {
                    from: to.ip(),
                    node: Some(node),
                    wanted: PeerIntent::Trust,
                    why: error.message(),
                });
                bootstrap::JoinResult::Distrusted
            }
            Err(error) => {
                debug!(%error, address = %to, "failed to send a join request");
                bootstrap::JoinResult::Unreachable
            }
        };
        if response != bootstrap::JoinResult::Unreachable {
            break;
        }
    }
    _ = sender.send(CandidateEvent::Responded(node, response));
}
