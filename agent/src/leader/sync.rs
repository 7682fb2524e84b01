//! The exchange with the leader: sends report and counters, receives orders and routes (`api::sync`).
//!
//! A request hangs for up to a second. When a replica's phase changes, or an invocation waits for a replica, the
//! hanging request is dropped and a new one is sent at once. A node that reaches no controller keeps what it runs.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use api::{
    Generation, NodeId, NodeVitals,
    images::Holdings,
    sync::{Orders, SYNC_PATH, SyncAnswer, SyncRequest},
    totals::Totals,
    updates::UpdateOrder,
    versioned,
};
use bytes::Bytes;
use gateway::Gateway;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use transport::{Body, Client, Peer, REMOVED};

use crate::{
    config::AgentConfig,
    files::sources,
    images::listing::ImageList,
    leader::{
        channels::{Inputs, Outputs},
        counts::Counts,
        heartbeat::Heartbeat,
        members::Members,
    },
    machine::{facts::Machine, light::Stage},
    publish::publish,
    replicas::handles::Report,
};

/// Longest that an answer may take: a leader lets a request hang for a second. This must leave time to reach another
/// leader before [`SILENCE`](api::sync::SILENCE) expires and this node is marked down.
const ANSWER_LIMIT: Duration = Duration::from_millis(2500);

/// Pause before the next controller is tried; starts here and doubles.
const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// A request is not dropped for news before it is this old: even under a stream of news, answers must still arrive.
const SHORTEST: Duration = Duration::from_millis(30);

/// Largest answer that is read: routes and orders of a thousand nodes stay far below.
const ANSWER_BYTES: usize = 32 << 20;

pub(crate) struct Sync {
    config: Arc<AgentConfig>,
    members: Members,
    machine: Machine,
    inputs: Inputs,
    outputs: Outputs,
    gateway: Gateway,
    counts: Counts,
    client: Client,
    routes: Option<Generation>,
    /// Version of this node's image list that the leader has.
    leader_knows: Option<u64>,
    leader: Option<Peer>,
    /// The controller that answered the last request with orders, and so has all totals that this node knows.
    informed: Option<NodeId>,
    /// The controller that did not answer last: others are asked first.
    missed: Option<NodeId>,
    /// The last code for the first visit that was shown.
    shown_code: Option<String>,
    next_controller: usize,
    /// Whether the last attempts failed: logged once, since logs are written to the card.
    cut_off: bool,
    pause: Duration,
}

/// The outcome of one exchange.
enum Exchange {
    /// There is news to send: start again at once.
    News,
    /// Continue at once.
    Heard,
    /// Retry after a pause, perhaps at another controller.
    Again,
    /// The bramble has ended, or goes on without this node, or this node's machine has to go off.
    Last,
}

#[derive(Debug, thiserror::Error)]
enum ExchangeError {
    #[error("no answer within {ANSWER_LIMIT:?}")]
    Late,
    #[error(transparent)]
    Client(#[from] transport::ClientError),
    #[error("the answer has status {0}")]
    Status(StatusCode),
    #[error("it says that this node was removed from the bramble")]
    Removed,
    #[error("the answer broke off")]
    Broken(#[source] Box<dyn std::error::Error + Send + std::marker::Sync>),
    #[error(transparent)]
    Unreadable(#[from] versioned::DecodeError),
}

impl Sync {
    pub(crate) fn new(
        config: Arc<AgentConfig>,
        members: Members,
        inputs: Inputs,
        outputs: Outputs,
        counts: Counts,
        client: Client,
    ) -> Self {
        Self {
            machine: Machine::read(&config.root),
            config,
            members,
            inputs,
            outputs,
            gateway: counts.gateway().clone(),
            counts,
            client,
            routes: None,
            leader_knows: None,
            leader: None,
            informed: None,
            missed: None,
            shown_code: None,
            next_controller: 0,
            cut_off: false,
            pause: RETRY.0,
        }
    }

    /// Exchanges reports and orders until `stop`, and beats `heartbeat` while it does.
    pub(crate) async fn run(mut self, heartbeat: Heartbeat, stop: CancellationToken) {
        loop {
            heartbeat.beat();
            let exchange = tokio::select! {
                () = stop.cancelled() => return,
                exchange = self.exchange() => exchange,
            };
            match exchange {
                Exchange::News => {}
                Exchange::Heard => self.pause = RETRY.0,
                Exchange::Last => return stop.cancelled().await,
                Exchange::Again => {
                    tokio::select! {
                        () = stop.cancelled() => return,
                        () = sleep(self.pause) => {}
                    }
                    self.pause = (self.pause * 2).min(RETRY.1);
                }
            }
        }
    }

    async fn exchange(&mut self) -> Exchange {
        let Some(peer) = self.leader.or_else(|| self.controller()) else {
            return Exchange::Again;
        };
        self.inputs.triggered.mark_unchanged();
        let report = self.inputs.report.borrow_and_update().clone();
        let request = versioned::encode(&self.request(report, peer));
        let began = Instant::now();
        let has_news = async {
            tokio::select! {
                Ok(()) = self.inputs.report.changed() => {}
                Ok(()) = self.inputs.triggered.changed() => {}
                () = self.gateway.woken() => {}
            }
            sleep_until(began + SHORTEST).await;
        };
        let mut leadership = self.members.leadership();
        let another_leads = async {
            while leadership.changed().await.is_ok() {
                if leadership.borrow().is_some_and(|leader| leader != peer.id) {
                    return;
                }
            }
            std::future::pending().await
        };
        let answer = tokio::select! {
            answer = ask(&self.client, peer, request) => answer,
            () = has_news => return Exchange::News,
            () = another_leads => {
                (self.leader, self.next_controller) = (None, 0);
                return Exchange::News;
            }
        };
        self.informed = None;
        let epoch = self.gateway.routes().revision.epoch;
        match answer {
            Ok(SyncAnswer::Orders(orders)) if orders.generation.epoch < epoch => {
                self.complain(peer, "it leads the bramble as it was before it was recovered");
                self.missed = Some(peer.id);
                self.try_next()
            }
            Ok(SyncAnswer::Orders(orders)) => {
                self.informed = Some(peer.id);
                (self.leader, self.missed) = (Some(peer), None);
                if std::mem::take(&mut self.cut_off) {
                    info!(leader = %peer.id, "the leader answers again");
                }
                self.outputs.light.told(orders.light.clone());
                let ended = orders.dissolved.is_some() || orders.power.is_some();
                self.outputs.notice.send_modify(|notice| {
                    notice.heard = Instant::now();
                    notice.modified_by_user |= orders.modified_by_user;
                    notice.dissolved = orders.dissolved;
                    notice.power = orders.power;
                    if notice.name != orders.name && orders.name.is_some() {
                        notice.name.clone_from(&orders.name);
                    }
                });
                match self.follow(orders) {
                    _ if ended => Exchange::Last,
                    true => Exchange::Heard,
                    false => Exchange::Again,
                }
            }
            Ok(SyncAnswer::NotLeader {
                leader: Some((id, address)),
            }) => {
                // Members are trusted: the leader that they name may have been removed and admitted again, and only the
                // leader itself could tell this node so.
                if self.is_member(peer) {
                    self.client.unblock(id);
                }
                let address = self.members.hinted(id, address);
                self.turn_to(Peer { id, address }, peer)
            }
            Ok(SyncAnswer::NotLeader { leader: None }) => self.try_next(),
            Ok(SyncAnswer::NotAdmitted) => {
                self.outputs.light.stage(Stage::Waiting);
                self.complain(peer, "this node is not part of the bramble");
                self.try_next()
            }
            Err(ExchangeError::Removed) if self.is_member(peer) => {
                warn!(
                    by = %peer.id,
                    "this node was removed from the bramble: it stops its replicas, and stays out until it is admitted again"
                );
                self.outputs.light.stage(Stage::Waiting);
                self.outputs.orders.stop_all();
                self.outputs.notice.send_modify(|notice| notice.removed = true);
                Exchange::Last
            }
            Err(error) => {
                self.complain(peer, &api::text::with_causes(&error));
                self.missed = Some(peer.id);
                self.try_next()
            }
        }
    }

    /// Whether `peer` is a member of the bramble, as far as this node knows: a removed node still has a certificate,
    /// and might claim anything.
    fn is_member(&self, peer: Peer) -> bool {
        self.members.is_reported(peer.id).unwrap_or(true)
    }

    /// The controller to ask next.
    fn controller(&self) -> Option<Peer> {
        let mut all = self.members.controllers();
        if all.len() > 1 {
            all.retain(|(id, _)| Some(*id) != self.missed);
        }
        let (id, address) = *all.get(self.next_controller % all.len().max(1))?;
        Some(Peer { id, address })
    }

    fn try_next(&mut self) -> Exchange {
        if self.leader.take().is_none() {
            self.next_controller = self.next_controller.wrapping_add(1);
        }
        Exchange::Again
    }

    /// Follows a hint at once, unless it leads in a circle.
    fn turn_to(&mut self, leader: Peer, asked: Peer) -> Exchange {
        if leader == asked || self.leader == Some(leader) {
            return self.try_next();
        }
        // A hint that follows another hint waits, so that two controllers that name each other are not asked in a
        // storm.
        let was_hint = self.leader.is_some();
        self.leader = Some(leader);
        if was_hint { Exchange::Again } else { Exchange::News }
    }

    fn request(&self, mut report: Report, to: Peer) -> SyncRequest {
        let usage = self.inputs.usage.borrow();
        for (id, replica) in report.replicas.iter_mut().flatten() {
            replica.usage = usage.get(id).copied();
            replica.source = sources::current(self.config.node, &replica.function);
        }
        let update = self.inputs.update.borrow().clone();
        let mut facts = self.machine.facts(&self.config, &report.engine_facts);
        if let Some(before) = update.before {
            facts.version = before;
        }
        let replicas = report.replicas.iter().flatten();
        let calls = replicas.map(|(id, _)| (*id, self.gateway.local_calls(*id)));
        let vitals = NodeVitals {
            calls: calls.filter(|(_, calls)| *calls > 0).collect(),
            ..self.vitals(report.engine_facts.warnings)
        };
        SyncRequest {
            incarnation: self.counts.incarnation(),
            facts,
            vitals,
            generation: self.outputs.orders.generation(),
            routes: self.routes,
            replicas: report.replicas,
            counters: self.gateway.counters(),
            holdings: self.holdings(report.images),
            rejected_peers: self.config.rejected_peers.to_report(),
            update: update.report,
            update_on_stick: self
                .inputs
                .update_on_stick
                .borrow()
                .map(|version| version.to_string()),
            totals: match self.informed == Some(to.id) {
                true => Totals::default(),
                false => self.counts.known(),
            },
        }
    }

    /// This node's health; the problems of its machine are already in it.
    fn vitals(&self, warnings: BTreeSet<String>) -> NodeVitals {
        let mut vitals = self.inputs.vitals.borrow().clone();
        let warning = self.inputs.controller_warning.borrow().clone();
        vitals.problems.splice(0..0, warning);
        NodeVitals {
            warnings,
            warnings_i18n: Vec::new(),
            ..vitals
        }
    }

    /// The engine's images; complete only where the leader does not know them.
    fn holdings(&self, images: Option<Arc<ImageList>>) -> Holdings {
        images.map_or_else(Holdings::default, |images| Holdings {
            version: images.version,
            images: (self.leader_knows != Some(images.version)).then(|| images.held.clone()),
        })
    }

    fn complain(&mut self, peer: Peer, words: &str) {
        if !std::mem::replace(&mut self.cut_off, true) {
            warn!(controller = %peer.id, address = %peer.address, error = words, "no orders; this node keeps its replicas running");
        }
    }

    /// Takes over orders; returns `false` where they are refused.
    fn follow(&mut self, orders: Orders) -> bool {
        if let Some(routes) = orders.routes {
            self.routes = Some(routes.revision);
            self.gateway.set_routes(routes);
        }
        if orders.first_visit_code != self.shown_code {
            if let Some(code) = &orders.first_visit_code {
                info!(
                    "the admin password is not set yet: open the portal and choose it with the code {code}"
                );
            }
            let words =
                |code: &String| format!("First visit: choose the admin password with the code {code}.");
            self.outputs
                .screen_message
                .say(orders.first_visit_code.as_ref().map(words).as_deref());
            self.shown_code.clone_from(&orders.first_visit_code);
        }
        self.leader_knows = orders.holdings;
        self.counts.told(orders.totals);
        self.outputs.update_order.send_if_modified(|last| {
            let number = |order: &Option<UpdateOrder>| order.as_ref().map(|order| order.number);
            let is_another = number(last) != number(&orders.update);
            *last = orders.update;
            is_another
        });
        // Before the orders that need them.
        publish(&self.outputs.holders, orders.holders);
        let Some(desired) = orders.desired else {
            return true;
        };
        let replicas = desired.len();
        match self.outputs.orders.submit(orders.generation, desired) {
            Ok(()) => {
                info!(generation = %orders.generation, replicas, "new orders");
                true
            }
            Err(error) => {
                warn!(%error, "refused orders");
                false
            }
        }
    }
}

async fn ask(client: &Client, peer: Peer, request: Vec<u8>) -> Result<SyncAnswer, ExchangeError> {
    let request = Request::post(SYNC_PATH)
        .header(http::header::CONTENT_TYPE, "application/json")
        .body(Body::from(Bytes::from(request)))
        .expect("a constant path and a plain header");
    let exchange = async {
        let answer = client.request(peer, request).await?;
        if answer.status() == REMOVED {
            return Err(ExchangeError::Removed);
        }
        if answer.status() != StatusCode::OK {
            return Err(ExchangeError::Status(answer.status()));
        }
        let body = Limited::new(answer.into_body(), ANSWER_BYTES)
            .collect()
            .await
            .map_err(ExchangeError::Broken)?;
        Ok(versioned::decode(&body.to_bytes())?)
    };
    timeout(ANSWER_LIMIT, exchange)
        .await
        .unwrap_or(Err(ExchangeError::Late))
}
