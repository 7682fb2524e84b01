//! The key-value store for functions, which runs on the leader. `cluster::kv` computes the result of each write.
//!
//! ```text
//! a function ─► its node identifies it ─► node ─┬─ reads ──► the state
//!                                               └─ writes ─► gathered here ─► Raft ─► responses
//! ```
//!
//! Writes that arrive during a commit are batched into the next one, so that they share one sync of the card.

mod http;
mod node;

use std::{sync::Arc, time::Duration};

use ::http::StatusCode;
use api::{Message, ToMessage, message};
use cluster::{
    KvAction, Outcome,
    kv::{Allowances, Change, Plan, Refused, Write, plan},
};
use parking_lot::Mutex;
use raft::ProposeError;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::{
    http::{NodeRoute, Route, bind, provides},
    leader::Bramble,
};
pub(crate) use node::{check_caller, query_param};

/// The path prefix for functions' requests to the leader on the node-to-node port. The function's full name and the key
/// follow: `/v1/kv/env.openfaas-fn/visits`.
pub const KV_PREFIX: &str = "/v1/kv/";

/// The header that marks every key-value response. Without it, a node tries the next controller.
pub const KV_RESPONSE_HEADER: &str = "x-bramble-kv";

/// The capacity of the write queue. Further writes wait for a free slot.
const QUEUE_CAPACITY: usize = 256;

/// The total size of values at which a batch stops accepting more writes.
const MAX_BATCH_BYTES: usize = 1 << 20;

/// The average time between the Raft commands that commit writes. Each command costs at least one sync of every
/// controller's card.
const INTERVAL: Duration = Duration::from_millis(200);

/// How far a burst of commands may get ahead of the rate set by `INTERVAL`. This lets a function write a few keys in a
/// row without waiting.
const MAX_BURST: Duration = Duration::from_secs(5);

/// The maximum number of attempts to commit a batch that conflicts with concurrent changes.
const MAX_ATTEMPTS: usize = 3;

/// Why a request was refused.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", self.message())]
pub(crate) enum KvError {
    Request(StatusCode, Message),
    Refused(Refused),
    /// Nothing was changed. The request must be sent to the current leader.
    NotLeading,
    Unconfirmed(Message),
}

impl KvError {
    fn status(&self) -> StatusCode {
        match self {
            Self::Request(status, _) => *status,
            Self::Refused(Refused::Changed) => StatusCode::PRECONDITION_FAILED,
            Self::Refused(Refused::NotAnInteger | Refused::TooLarge) => StatusCode::CONFLICT,
            Self::Refused(Refused::Full | Refused::Share(_)) => StatusCode::INSUFFICIENT_STORAGE,
            Self::Refused(Refused::RateLimited(_)) => StatusCode::TOO_MANY_REQUESTS,
            Self::Refused(Refused::Removed) => StatusCode::FORBIDDEN,
            Self::NotLeading => StatusCode::MISDIRECTED_REQUEST,
            Self::Unconfirmed(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl ToMessage for KvError {
    fn message(&self) -> Message {
        match self {
            Self::Request(_, reason) => reason.clone(),
            Self::Refused(refused) => refused.message(),
            Self::NotLeading => message!("kv.not-leader", "this controller is not the leader"),
            Self::Unconfirmed(reason) => message!(
                "kv.unconfirmed",
                "{reason}; read the value before you write it again",
                reason
            ),
        }
    }
}

/// The result of a write. If the write added to a counter, the result contains the new total.
type WriteResult = Result<Option<i64>, KvError>;

#[derive(Debug)]
struct PendingWrite {
    write: Write,
    reply: oneshot::Sender<WriteResult>,
}

/// The key-value store of one controller. Clones share the queue of writes.
#[derive(Clone, Debug)]
pub(crate) struct KeyValueStore {
    bramble: Bramble,
    sender: mpsc::Sender<PendingWrite>,
    /// The receiver of the write queue, kept here until `run` takes it. Stopping the controller drops the receiver, so
    /// writers stop waiting for their results.
    receiver: Arc<Mutex<Option<mpsc::Receiver<PendingWrite>>>>,
}

provides!(KeyValueStore { bramble: Bramble });

impl KeyValueStore {
    pub(crate) fn new(bramble: &Bramble) -> Self {
        let (sender, receiver) = mpsc::channel(QUEUE_CAPACITY);
        Self {
            bramble: bramble.clone(),
            sender,
            receiver: Arc::new(Mutex::new(Some(receiver))),
        }
    }

    /// Returns the feature's management API routes.
    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(self, [http::routes()])
    }

    /// Returns the feature's routes on the node-to-node port.
    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        vec![NodeRoute::prefix(KV_PREFIX, self, node::serve)]
    }

    /// Commits writes as they arrive, until `stop` is cancelled.
    pub(crate) async fn run(&self, stop: &CancellationToken) {
        let receiver = self.receiver.lock().take();
        if let Some(receiver) = receiver {
            stop.run_until_cancelled(commit_batches(self, receiver)).await;
        }
    }

    /// Performs a write, and returns once it is committed.
    async fn write_key(&self, write: Write) -> WriteResult {
        let (reply, outcome) = oneshot::channel();
        let sent = self.sender.send(PendingWrite { write, reply }).await;
        sent.map_err(|_| KvError::NotLeading)?;
        // This controller is stopping, so the outcome is unknown.
        let stopped = |_| {
            Err(KvError::Unconfirmed(message!(
                "kv.leader-stopped",
                "the leader has stopped"
            )))
        };
        outcome.await.unwrap_or_else(stopped)
    }

    /// Commits a batch of writes.
    async fn commit(
        &self,
        allowances: &mut Allowances,
        writes: &[Write],
    ) -> Result<Vec<WriteResult>, KvError> {
        for _ in 0..MAX_ATTEMPTS {
            let now = self.bramble.clock.now();
            let Plan { functions, responses } = plan(&self.bramble.state(), allowances, writes, now);
            let responses = responses
                .into_iter()
                .map(|response| response.map_err(KvError::Refused));
            if functions.is_empty() {
                return Ok(responses.collect());
            }
            allowances.charge(&functions, now);
            match self.bramble.propose(KvAction::WriteKeys { functions }).await {
                Ok(Outcome::Applied(_)) => return Ok(responses.collect()),
                // A user deleted something, or another controller has taken over.
                Ok(Outcome::Refused(_)) => {}
                Err(ProposeError::NoLeader) => return Err(KvError::NotLeading),
                Err(full @ ProposeError::Full) => {
                    return Err(KvError::Request(StatusCode::INSUFFICIENT_STORAGE, full.message()));
                }
                Err(error) => return Err(KvError::Unconfirmed(error.message())),
            }
        }
        Err(KvError::NotLeading)
    }
}

async fn commit_batches(store: &KeyValueStore, mut receiver: mpsc::Receiver<PendingWrite>) {
    let mut allowances = Allowances::default();
    // For rate limiting: the time at which all commands so far would have finished if each were followed by a pause of
    // `INTERVAL`.
    let mut busy_until = Instant::now();
    while let Some(first) = receiver.recv().await {
        let mut bytes = size(&first.write);
        let (mut writes, mut waiting) = (vec![first.write], vec![first.reply]);
        while bytes < MAX_BATCH_BYTES
            && let Ok(next) = receiver.try_recv()
        {
            bytes += size(&next.write);
            writes.push(next.write);
            waiting.push(next.reply);
        }
        busy_until = busy_until.max(Instant::now()) + INTERVAL;
        let responses = store.commit(&mut allowances, &writes).await;
        let responses = responses.unwrap_or_else(|error| vec![Err(error); writes.len()]);
        for (waiting, response) in waiting.into_iter().zip(responses) {
            // The caller may have disconnected.
            _ = waiting.send(response);
        }
        sleep(
            busy_until
                .duration_since(Instant::now())
                .saturating_sub(MAX_BURST),
        )
        .await;
    }
}

fn size(write: &Write) -> usize {
    match &write.change {
        Change::Put(value) => value.bytes().len(),
        Change::Delete | Change::Add(_) => 0,
    }
}
