//! Accepts calls into the queue. A call is accepted once a majority of the controllers have stored its request and the
//! state lists the call.
//!
//! Each write costs two syncs of the card, so calls that arrive during a write are batched into the next one. Each
//! namespace gets a separate file, so that its waiting calls never prevent another namespace's data from being deleted.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{Message, Timestamp, ToMessage, message};
use bytes::Bytes;
use cluster::{
    QueueAction,
    access::shares::{Exhausted, Resource, Tier, Usage},
    queue::QueuedCall,
};
use futures_util::future::join_all;
use raft::ProposeError;
use tokio::{
    sync::{Mutex, mpsc, oneshot},
    task::JoinSet,
};
use tracing::warn;

use super::{
    EGRESS_OWNER, Queue,
    egress::DEMO_CALLER,
    requests::{StoredRequest, to_file},
};
use crate::{
    access::{Permit, Permits},
    http::ApiError,
};

/// The number of calls and of bytes at which a batch is full.
const MAX_BATCH_CALLS: usize = 256;
const MAX_BATCH_BYTES: usize = 1 << 20;

/// The memory limits for calls that are waiting to be stored: in total, for the `openfaas-fn` namespace, and for every
/// other namespace individually.
const BUFFER_BYTES: usize = 64 << 20;
const DEFAULT_BUFFER_BYTES: usize = 32 << 20;
const OTHER_BUFFER_BYTES: usize = 8 << 20;

/// Each waiting call counts as at least this size, so the memory limits also limit the number of calls.
const MIN_CHARGED_BYTES: usize = 32 << 10;

/// Truncates an `X-Call-Id` for storage in the state, because every controller holds the state in memory. The stored
/// request keeps the full id.
pub(super) fn stored_id(id: &str) -> &str {
    &id[..id.floor_char_boundary(256)]
}

/// Why a call is not queued.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", self.message())]
pub(crate) enum QueueError {
    Full(Exhausted),
    Busy,
    NotStored,
    NotProposed(Message),
}

impl ToMessage for QueueError {
    fn message(&self) -> Message {
        match self {
            Self::Full(exhausted) => exhausted.message(),
            Self::Busy => message!(
                "queue.intake-busy",
                "calls are arriving faster than they can be stored; send fewer at a time, and try again in a moment"
            ),
            Self::NotStored => message!(
                "queue.not-stored",
                "too few controllers could store the call; try again in a moment, or run `bramble nodes` to check for \
                 full or failing cards"
            ),
            Self::NotProposed(reason) => reason.clone(),
        }
    }
}

impl From<ProposeError> for QueueError {
    fn from(error: ProposeError) -> Self {
        Self::NotProposed(ApiError::from(error).into_parts().1)
    }
}

/// A call that is waiting to be stored.
#[derive(Debug)]
struct Arrival {
    call: QueuedCall,
    request: StoredRequest,
    /// When the call became due, if it is a scheduled run.
    fired: Option<Timestamp>,
    accepted: oneshot::Sender<Result<(), QueueError>>,
    /// Whether the call comes from a backup. Such calls may exceed their namespace's share of the queue, because a
    /// backup must be restored in full.
    is_restored: bool,
    _permit: Permit,
}

/// Accepts calls into the queue. Clones share everything.
#[derive(Clone, Debug)]
pub(super) struct Intake {
    /// The channel is unbounded, because `budget` limits its contents.
    sender: mpsc::UnboundedSender<Arrival>,
    receiver: Arc<Mutex<mpsc::UnboundedReceiver<Arrival>>>,
    budget: Permits,
}

impl Intake {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self {
            sender,
            receiver: Arc::new(Mutex::new(receiver)),
            budget: Permits::new(BUFFER_BYTES),
        }
    }
}

impl Queue {
    /// Queues a call; returns once it is accepted.
    pub(super) async fn queue_call(
        &self,
        call: QueuedCall,
        request: StoredRequest,
        fired: Option<Timestamp>,
    ) -> Result<(), QueueError> {
        let id = stored_id(&call.id).to_owned();
        self.submit(QueuedCall { id, ..call }, request, fired, false)
            .await
    }

    /// Queues a call from a backup.
    pub(super) async fn restore_call(
        &self,
        call: QueuedCall,
        mut request: StoredRequest,
    ) -> Result<(), QueueError> {
        // A demo's backup may be restored on real Pis.
        if request.headers.get(EGRESS_OWNER) == Some(&DEMO_CALLER) {
            request.headers.remove(EGRESS_OWNER);
        }
        self.submit(call, request, None, true).await
    }

    async fn submit(
        &self,
        call: QueuedCall,
        mut request: StoredRequest,
        fired: Option<Timestamp>,
        is_restored: bool,
    ) -> Result<(), QueueError> {
        gateway::withhold_from_queue(&call.function, &mut request.headers);
        let intake = &self.intake;
        let permit = {
            let (state, namespace) = (self.bramble.state(), call.function.namespace());
            let share = match Tier::of(&state, namespace) {
                _ if is_restored => BUFFER_BYTES,
                Tier::Default => DEFAULT_BUFFER_BYTES,
                Tier::Ordinary | Tier::Pupil => OTHER_BUFFER_BYTES,
            };
            intake.budget.try_acquire(
                state.account(namespace),
                request.bytes().max(MIN_CHARGED_BYTES),
                share,
            )
        };
        let (accepted, outcome) = oneshot::channel();
        let arrival = Arrival {
            call,
            request,
            fired,
            accepted,
            is_restored,
            _permit: permit.ok_or(QueueError::Busy)?,
        };
        // The other ends of the channels are dropped when this controller stops.
        intake.sender.send(arrival).map_err(|_| QueueError::NotStored)?;
        outcome.await.unwrap_or(Err(QueueError::NotStored))
    }

    /// Refuses the calls that exceed their namespace's share of the queue, and returns the remaining calls in one batch
    /// per namespace.
    fn admit_calls(&self, arrivals: Vec<Arrival>) -> Vec<Vec<Arrival>> {
        let state = self.bramble.state();
        let mut calls = Usage::of(&state, Resource::QueuedCalls);
        let mut bytes = Usage::of(&state, Resource::QueuedBytes);
        let mut batches = BTreeMap::<&str, Vec<Arrival>>::new();
        for arrival in arrivals {
            let (namespace, size) = (arrival.call.function.namespace(), arrival.request.bytes() as u64);
            match calls
                .check(namespace, 1)
                .and_then(|()| bytes.check(namespace, size))
            {
                Err(exhausted) if !arrival.is_restored => {
                    _ = arrival.accepted.send(Err(QueueError::Full(exhausted)))
                }
                _ => {
                    calls.add(namespace, 1);
                    bytes.add(namespace, size);
                    batches.entry(state.account(namespace)).or_default().push(arrival);
                }
            }
        }
        batches.into_values().collect()
    }

    /// Stores a batch, and responds to its callers.
    async fn accept(&self, arrivals: Vec<Arrival>) {
        let outcome = self.store(&arrivals).await;
        for arrival in arrivals {
            if outcome.is_ok() {
                self.dispatcher().record_accepted(&arrival.call.function);
            }
            // The client may be gone.
            _ = arrival.accepted.send(outcome.clone());
        }
    }

    async fn store(&self, arrivals: &[Arrival]) -> Result<(), QueueError> {
        let file = to_file(arrivals.iter().map(|arrival| &arrival.request));
        let (name, bytes) = self.store_file(file).await?;
        let fired = arrivals
            .iter()
            .filter_map(|arrival| Some((arrival.call.function.clone(), arrival.fired?)));
        let action = QueueAction::QueueCalls {
            file: name,
            bytes,
            calls: arrivals.iter().map(|arrival| arrival.call.clone()).collect(),
            fired: fired.collect::<BTreeMap<_, _>>(),
        };
        self.bramble.propose(action).await?;
        Ok(())
    }

    /// Stores a new file of requests, and returns its name and size.
    pub(super) async fn store_file(&self, file: Vec<u8>) -> Result<(String, u64), QueueError> {
        let (name, bytes) = (format!("{:032x}", fastrand::u128(..)), file.len() as u64);
        if self.store_on_majority(&name, file.into()).await {
            Ok((name, bytes))
        } else {
            Err(QueueError::NotStored)
        }
    }

    /// Stores a file here and on the other controllers; returns as soon as a majority has it.
    async fn store_on_majority(&self, name: &str, file: Bytes) -> bool {
        let mut copies = JoinSet::new();
        copies.spawn({
            let (files, name, file, me) =
                (self.files.clone(), name.to_owned(), file.clone(), self.bramble.id);
            async move { files.write(name, file).await.is_ok().then_some(me) }
        });
        for peer in self.other_members() {
            let (queue, name, file) = (self.clone(), name.to_owned(), file.clone());
            copies.spawn(async move { queue.send_file(peer, &name, file).await.then_some(peer.id) });
        }
        let mut stored_on = BTreeSet::new();
        while let Some(copied) = copies.join_next().await {
            stored_on.extend(copied.ok().flatten());
            if self.bramble.raft.members().is_majority(&stored_on) {
                // The remaining copies complete in the background.
                copies.detach_all();
                return true;
            }
        }
        warn!(stored = ?stored_on, members = ?self.bramble.raft.members(), "too few controllers stored the queued calls");
        false
    }
}

/// Stores calls as they arrive.
pub(super) async fn run(queue: &Queue) {
    let mut receiver = queue.intake.receiver.lock().await;
    while let Some(first) = receiver.recv().await {
        let mut bytes = first.request.bytes();
        let mut arrivals = vec![first];
        while arrivals.len() < MAX_BATCH_CALLS
            && bytes < MAX_BATCH_BYTES
            && let Ok(next) = receiver.try_recv()
        {
            bytes += next.request.bytes();
            arrivals.push(next);
        }
        let batches = queue.admit_calls(arrivals).into_iter();
        join_all(batches.map(|batch| queue.accept(batch))).await;
    }
}
