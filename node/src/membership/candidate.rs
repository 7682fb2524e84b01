//! Runs a node that does not belong to a bramble yet: it looks for one, founds one, or waits to be admitted.
//!
//! `cluster::nodes::bootstrap` makes the decisions. This module supplies the events and executes the decisions.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use agent::{AgentConfig, Heartbeat, NodeLight, RejectedPeers, Stage, discovery::Event};
use anyhow::{Context, Result};
use api::{
    NodeId, ToMessage,
    leader::sync::{RejectedPeer, Wanted},
    nodes::join::{Announcement, BrambleId, Sighting, Standing},
};
use cluster::{
    Moment,
    leader::lights::LONGEST_IDENTIFY,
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
        Admission, Admitted, Answer, Attempt, Decision as Decided, HostSelf, Introduction, JoinAttempt,
        JoinHost, JoinRequest, JoinSecret, Refusal, request_join, serve_candidate,
    },
};

use crate::{
    card::home::{Contact, Membership, NodeDirectory},
    membership::{
        discovery::{DiscoveryConfig, NodeDiscovery},
        search::Search,
    },
};

/// The interval between link checks, and between polls of the listed addresses.
const LOOK: Duration = Duration::from_secs(1);

/// The parts that a node needs to join a bramble.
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
    /// The peers that this node rejected. They are reported once it belongs to a bramble.
    pub(crate) rejected_peers: RejectedPeers,
    /// The bramble that this node belonged to earlier in this run of the program.
    pub(crate) formerly: Option<BrambleId>,
    /// Whether this node was removed from a bramble. If so, it asks to be admitted, and does not found a bramble that
    /// others would join.
    pub(crate) was_removed: bool,
}

/// An event while this node is a candidate.
enum CandidateEvent {
    JoinRequested(Sighting, bool),
    Answered(NodeId, bootstrap::Answer),
    Admitted(Box<Admitted>),
    /// This node is waiting for admission at the given node, with this fingerprint.
    Waits(NodeId, String),
    /// The given node refused this one, for this reason.
    Refused(NodeId, Refusal),
    Identify(Duration),
}

/// Describes a rejected join attempt for the activity list.
pub(crate) fn rejected_peer(attempt: &Attempt) -> RejectedPeer {
    RejectedPeer {
        from: attempt.from.ip(),
        node: attempt.node,
        wanted: Wanted::In,
        why: attempt.why.clone(),
    }
}

/// Passes on the join attempts of other candidates.
struct CandidateJoinHandler {
    me: HostSelf,
    rejected_peers: RejectedPeers,
    news: mpsc::UnboundedSender<CandidateEvent>,
}

impl Admission for CandidateJoinHandler {
    fn host(&self) -> HostSelf {
        self.me.clone()
    }

    fn decide<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Decided> {
        // Candidates without a key also found a bramble together. A candidate with a key accepts only those that have
        // the same key.
        if request.proved || self.me.secret.is_none() {
            _ = self.news.send(CandidateEvent::JoinRequested(
                request.sighting.clone(),
                request.vote,
            ));
        }
        Box::pin(std::future::ready(Decided::NotYet))
    }

    fn refused(&self, attempt: &Attempt) {
        if self.rejected_peers.note(rejected_peer(attempt)) {
            info!(from = %attempt.from, why = %attempt.why, "rejected a join request");
        }
    }

    fn waits_no_longer(&self, _: NodeId) {}
}

/// Returns the node's timings, which are shorter if all nodes start at once on one machine.
pub(crate) fn timings(fast_start: bool) -> BootstrapTimings {
    if fast_start {
        BootstrapTimings::brisk()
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
        let began = Instant::now();
        let now = || Moment::new(began.elapsed());
        let timings = timings(self.fast_start);
        let tag = self.secret.as_ref().map(|secret| secret.tag());
        let mut candidate = Bootstrap::new(self.key.id(), tag, timings);
        if self.formerly.is_some() {
            candidate.left_bramble(now());
        }
        // Polling a list is slower than multicast, and may work in one direction only, which could prevent a merge.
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
            formerly: self.formerly,
        });
        info!(
            join_key = self.secret.is_some(),
            "not part of a bramble yet; searching for one"
        );

        let (tell, mut news) = mpsc::unbounded_channel();
        let join_handler = CandidateJoinHandler {
            me: HostSelf {
                announcement: me.clone(),
                authority: None,
                secret: self.secret.clone(),
            },
            rejected_peers: self.rejected_peers.clone(),
            news: tell.clone(),
        };
        let host = JoinHost::of_candidate(&self.key, Arc::new(join_handler))
            .context("failed to prepare for join requests")?;
        let stop_listening = stop.child_token();
        let listening = tokio::spawn({
            let (was_removed, stop) = (self.was_removed, stop_listening.clone());
            async move {
                if was_removed {
                    turn_away(listener, stop).await
                } else {
                    serve_candidate(listener, host, stop).await
                }
            }
        });
        let pause = if self.fast_start { LOOK / 4 } else { LOOK * 3 };
        let mut looking = NodeDiscovery::start(self.discovery_config, &self.key, pause);
        if !self.was_removed {
            looking.announce(&me);
        }

        let mut link_was_up = self.link_is_up();
        loop {
            self.heartbeat.beat();
            let link_is_up = self.link_is_up();
            if link_is_up && !link_was_up {
                looking.refresh();
            }
            link_was_up = link_is_up;
            candidate.link(link_is_up, now());
            self.search.link(link_is_up);
            let decision = candidate.decide(now());
            match self.carry_out(&decision, &introduction, &tell) {
                CandidateStep::On => {}
                CandidateStep::Again => continue,
                CandidateStep::Founds => {
                    stop_listening.cancel();
                    self.found()?;
                    break;
                }
            }
            let until = decision.until.map_or(LOOK, |until| until.since(now()));
            tokio::select! {
                () = stop.cancelled() => return Ok(None),
                event = looking.next() => match event {
                    Event::Sighted(sighting) => {
                        self.compare_keys(&sighting.announcement);
                        self.search.found(&sighting.announcement);
                        candidate.sighted(&sighting, now());
                    }
                    Event::Lost(node) => {
                        self.search.lost(node);
                        candidate.lost(node);
                    }
                },
                Some(news) = news.recv() => match news {
                    CandidateEvent::JoinRequested(sighting, vote) => {
                        self.search.found(&sighting.announcement);
                        candidate.join_requested(&sighting, vote, now());
                    }
                    CandidateEvent::Answered(node, answer) => {
                        if answer == bootstrap::Answer::Unreachable {
                            self.search.unreachable(node);
                        }
                        candidate.answered(node, &answer, now());
                    }
                    CandidateEvent::Waits(at, fingerprint) => {
                        self.light.stage(Stage::Waiting);
                        self.search.waits(at, fingerprint);
                    }
                    CandidateEvent::Refused(by, reason) => {
                        self.light.stage(Stage::Waiting);
                        self.search.refused(by, reason);
                    }
                    CandidateEvent::Identify(long) => self.light.identify(long.min(LONGEST_IDENTIFY)),
                    CandidateEvent::Admitted(admitted) => {
                        stop_listening.cancel();
                        self.join(*admitted)?;
                        break;
                    }
                },
                () = sleep(until.min(LOOK)) => {}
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

    fn carry_out(
        &self,
        decision: &Decision,
        introduction: &Arc<Introduction>,
        tell: &mpsc::UnboundedSender<CandidateEvent>,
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
                    tell.clone(),
                ));
                CandidateStep::Again
            }
            BootstrapStep::Found if self.was_removed => CandidateStep::On,
            BootstrapStep::Found => CandidateStep::Founds,
            BootstrapStep::Sleep | BootstrapStep::Wait { .. } => CandidateStep::On,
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
async fn turn_away(listener: TcpListener, stop: CancellationToken) -> TcpListener {
    loop {
        tokio::select! {
            () = stop.cancelled() => return listener,
            taken = listener.accept() => if taken.is_err() {
                sleep(LOOK).await;
            },
        }
    }
}

enum CandidateStep {
    On,
    Again,
    Founds,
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
    tell: mpsc::UnboundedSender<CandidateEvent>,
) {
    let node = joining.node;
    let mut answer = bootstrap::Answer::Unreachable;
    for to in &joining.addresses {
        let join_requested = request_join(JoinAttempt {
            key: &key,
            to: *to,
            meant: Some(node),
            secret: secret.clone(),
            introduction: &introduction,
            vote: joining.vote,
        })
        .await;
        let join_requested = match join_requested {
            Ok(Answer::Waiting(line)) => {
                let fingerprint = line.fingerprint();
                let bramble = line.bramble();
                debug!(%fingerprint, %bramble, "waiting to be admitted in the portal");
                _ = tell.send(CandidateEvent::Waits(node, fingerprint.to_string()));
                _ = tell.send(CandidateEvent::Answered(
                    node,
                    bootstrap::Answer::Waiting { bramble },
                ));
                line.decided(|long| _ = tell.send(CandidateEvent::Identify(long)))
                    .await
            }
            join_requested => join_requested,
        };
        answer = match join_requested {
            Ok(Answer::Admitted(mut admitted)) => {
                // The admitting node runs a controller, and was reached at this address.
                if !admitted.controllers.iter().any(|(id, _)| *id == node) {
                    admitted.controllers.push((node, *to));
                }
                _ = tell.send(CandidateEvent::Admitted(admitted));
                return;
            }
            Ok(Answer::NotYet(_)) => bootstrap::Answer::NotYet,
            Ok(Answer::Elsewhere(controllers)) => bootstrap::Answer::Elsewhere(controllers),
            Ok(Answer::Refused(refusal)) => {
                _ = tell.send(CandidateEvent::Refused(node, refusal));
                match refusal {
                    Refusal::Busy => bootstrap::Answer::Busy,
                    _ => bootstrap::Answer::Refused,
                }
            }
            // The request is repeated after an inconclusive response.
            Ok(Answer::Waiting(_)) => bootstrap::Answer::Unreachable,
            Err(error) if error.is_distrust() => {
                warn!(%error, address = %to, "the responding node is not trusted");
                rejected_peers.note(RejectedPeer {
                    from: to.ip(),
                    node: Some(node),
                    wanted: Wanted::Trust,
                    why: error.message(),
                });
                bootstrap::Answer::Distrusted
            }
            Err(error) => {
                debug!(%error, address = %to, "failed to send a join request");
                bootstrap::Answer::Unreachable
            }
        };
        if answer != bootstrap::Answer::Unreachable {
            break;
        }
    }
    _ = tell.send(CandidateEvent::Answered(node, answer));
}
