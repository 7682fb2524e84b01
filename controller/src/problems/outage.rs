//! Reports a loss of quorum. Every controller runs this loop, and checks with the others so that only one sends the alert.
//!
//! Each controller keeps the outage in a file until a leader has recorded it. The all-clear therefore
//! follows even if the admin restarts every Pi or recovers the bramble.

use std::{io::Write as _, time::Duration};

use api::{
    NodeId,
    encoding::versioned::{decode, encode, encode_checked},
    problems::ProblemKind,
};
use cluster::{
    Moment, ProblemAction,
    nodes::standstill::SILENCE_THRESHOLD,
    problems::{
        Notice, Pacing,
        outage::{Outage, OutageStatus, Stability, delay},
    },
};
use futures_util::future::join_all;
use http::{Request, StatusCode};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use transport::{Body, Peer};

use super::{Problems, payload::Notification};
use crate::{http::NodeRequest, leader::send_to_node};

/// The path that returns a controller's [`OutageStatus`]. A request that contains an [`Outage`] succeeds only on the
/// leader, which records that outage.
pub(super) const PATH: &str = "/v1/outage";

const MAX_REQUEST_BYTES: usize = 16 << 10;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// The time that a controller needs to find the other controllers after its network connection returns.
const RECONNECT_MS: std::ops::Range<u64> = 4000..7000;

pub(super) async fn serve(problems: Problems, request: NodeRequest) -> Result<Vec<u8>, StatusCode> {
    let from = request.from;
    let body = request.bytes(MAX_REQUEST_BYTES).await?;
    if !body.is_empty() {
        let outage: Outage = decode(&body).map_err(|_| StatusCode::BAD_REQUEST)?;
        if !problems.bramble.is_leader_with_quorum() || !problems.record_outage(outage, from).await {
            return Err(StatusCode::SERVICE_UNAVAILABLE);
        }
    }
    // Do not count the caller itself as a leader, because a leader that has lost its majority may still have followers.
    let last_leader = problems.bramble.standstill.last_leader();
    let follows_caller =
        !problems.bramble.is_leader() && last_leader.is_some_and(|(leader, _)| leader == from);
    let has_leader = problems.has_leader() && !follows_caller;
    Ok(encode(&OutageStatus {
        has_leader,
        ..problems.local().outage
    }))
}

pub(super) async fn run(problems: &Problems, stop: &CancellationToken) {
    let saved = tokio::fs::read(&problems.outage_file).await.ok();
    let outage: Option<Outage> = saved.and_then(|bytes| decode(&bytes).ok());
    problems.local().outage.announced = outage.as_ref().is_some_and(|outage| outage.announced);
    let mut witness = Witness {
        problems,
        outage,
        had_leader: false,
        is_only_local: false,
        stability: Stability::default(),
        pacing: Pacing::default(),
    };
    let watch = async {
        loop {
            tick::next(CHECK_INTERVAL).await;
            witness.check().await;
        }
    };
    stop.run_until_cancelled(watch).await;
    // Pass an announced outage to the leader before exiting. If this controller was replaced while it was cut off, it
    // is stopped as soon as its node reconnects.
    if let Some(outage) = witness.outage.as_ref().filter(|outage| outage.announced)
        && !problems.query_peers(Some(outage)).await.is_empty()
    {
        witness.forget().await;
    }
}

impl Problems {
    fn has_leader(&self) -> bool {
        let bramble = &self.bramble;
        let is_recent =
            |(_, last_contact): (NodeId, Moment)| bramble.clock.now().since(last_contact) < SILENCE_THRESHOLD;
        !bramble.is_read_only()
            && (bramble.is_leader_with_quorum() || bramble.standstill.last_leader().is_some_and(is_recent))
    }

    /// Returns the status of every controller that responds. It asks all nodes, since the controllers may have changed.
    async fn query_peers(&self, to_record: Option<&Outage>) -> Vec<OutageStatus> {
        let query = |peer: Peer| async move {
            let body = Body::from(to_record.map(encode).unwrap_or_default());
            let response = send_to_node(
                &self.bramble,
                &self.bulk,
                peer.id,
                Request::post(PATH).body(body).ok()?,
            );
            decode::<OutageStatus>(&timeout(PEER_TIMEOUT, response).await.ok()?.ok()?).ok()
        };
        let responses = join_all(self.bramble.other_nodes(|_| true).into_iter().map(query)).await;
        responses.into_iter().flatten().collect()
    }

    /// Records an outage that has ended. Returns `false` if the caller must try again.
    async fn record_outage(&self, outage: Outage, witness: NodeId) -> bool {
        let outage = Box::new(outage);
        let action = ProblemAction::RecordOutage { outage, witness };
        self.bramble.propose(action).await.is_ok()
    }
}

struct Witness<'a> {
    problems: &'a Problems,
    outage: Option<Outage>,
    had_leader: bool,
    /// Whether another controller still had a leader at the last query.
    is_only_local: bool,
    stability: Stability,
    pacing: Pacing,
}

impl Witness<'_> {
    async fn check(&mut self) {
        let bramble = &self.problems.bramble;
        let has_leader = self.problems.has_leader();
        let is_stable = self.stability.observe(has_leader, bramble.clock.now());
        if has_leader {
            self.had_leader = true;
            return self.conclude(is_stable).await;
        }
        let Some(detected) = bramble.standstill.current() else {
            return;
        };
        let now = bramble.clock.now();
        if self.outage.is_none() && now.since(detected.since) >= delay(&bramble.state(), self.had_leader) {
            let no_leader = bramble.memory().apps.no_leader.unwrap_or_default();
            let mut outage = Outage::new(
                &bramble.state(),
                bramble.id,
                &detected.standstill,
                bramble.clock.wall(),
            );
            if bramble.is_read_only() {
                let mut listed = self.problems.current().into_iter();
                let cause = listed.find(|problem| problem.details.kind == ProblemKind::CardReadOnly.as_str());
                outage.problem = cause.unwrap_or(outage.problem);
            }
            self.outage = Some(outage.with_apps(&no_leader.stopped_apps(&bramble.displayed_state())));
            if bramble.state().problems().receiver.is_some() {
                self.save().await;
            }
        }
        if self.outage.as_ref().is_some_and(|outage| !outage.announced) && self.pacing.allows(&[], now) {
            let retry_after = self.announce().await;
            self.problems.local().outage.sending = false;
            self.pacing.failed(retry_after, bramble.clock.now());
        }
    }

    /// Sends the outage alert, unless another controller is sending it. Returns the retry delay that the notification
    /// server requested, if any.
    async fn announce(&mut self) -> Option<Duration> {
        let problems = self.problems;
        let receiver = problems.bramble.state().problems().receiver.clone()?;
        // Wait for the network, and then allow time to find the other controllers. Otherwise, a Pi whose own cable was
        // pulled would raise a false alarm as soon as it was plugged back in.
        if !outbound::can_connect(&problems.decrypt(&receiver.url).ok()?).await {
            return None;
        }
        sleep(Duration::from_millis(fastrand::u64(RECONNECT_MS))).await;
        problems.local().outage.sending = true;
        let others = problems.query_peers(None).await;
        self.is_only_local = !problems.has_leader() && others.iter().any(|other| other.has_leader);
        if others.iter().any(|other| other.announced) {
            self.mark_announced().await;
        } else if !problems.has_leader() && !others.iter().any(|other| other.sending || other.has_leader) {
            let Outage { since, problem, .. } = self.outage.clone()?;
            let notices = [Notice {
                number: 0,
                at: since,
                resolved: false,
                problem,
            }];
            if let Err(error) = problems.notify(&Notification::new(&notices)).await {
                warn!(reason = %error.reason, "failed to report the loss of quorum; retrying");
                return error.retry_after;
            }
            info!("sent a notification about the loss of quorum");
            self.mark_announced().await;
        }
        None
    }

    async fn mark_announced(&mut self) {
        let Some(outage) = &mut self.outage else { return };
        outage.announced = true;
        self.problems.local().outage.announced = true;
        self.save().await;
    }

    async fn save(&self) {
        let Some(outage) = &self.outage else { return };
        let (path, bytes) = (self.problems.outage_file.clone(), encode_checked(outage));
        if let Ok(Err(error)) =
            spawn_blocking(move || durable::replace(&path, 0o600, |file| file.write_all(&bytes))).await
        {
            warn!(%error, "failed to save the outage, so a restart would lose its all-clear");
        }
    }

    /// Reports the finished outage to the leader. The leader queues the all-clear notification, and also the original
    /// alert if it was never sent.
    async fn conclude(&mut self, is_stable: bool) {
        let problems = self.problems;
        let Some(mut outage) = self.outage.clone() else {
            return;
        };
        // A controller that has just started may not have applied its log yet.
        let is_current = problems.bramble.state().revision() >= outage.revision;
        if (is_current && outage.is_obsolete(&problems.bramble.state()))
            || (self.is_only_local && !outage.announced)
        {
            return self.forget().await;
        }
        if !is_stable {
            return;
        }
        if !outage.announced {
            let others = problems.query_peers(None).await;
            if others.iter().any(|other| other.sending) {
                return;
            }
            outage.announced = others.iter().any(|other| other.announced);
        }
        if problems.record_outage(outage, problems.bramble.id).await {
            self.forget().await;
        }
    }

    async fn forget(&mut self) {
        self.stability.note_end();
        self.is_only_local = false;
        (self.outage, self.pacing) = (None, Pacing::default());
        self.problems.local().outage = OutageStatus::default();
        // A leftover file is harmless, because an outage is recorded only once.
        _ = tokio::fs::remove_file(&self.problems.outage_file).await;
    }
}
