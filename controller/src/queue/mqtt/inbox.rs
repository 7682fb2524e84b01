//! Holds unacknowledged MQTT messages while their calls are being queued.

use std::{collections::BTreeSet, time::Duration};

use api::{FunctionName, ToMessage, message};
use cluster::{helpers::DEPTH, queue::topics};
use futures_util::{
    FutureExt, StreamExt,
    future::BoxFuture,
    stream::{self, FuturesOrdered},
};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{message::Message, packets::MAX_IN_FLIGHT, with_session};
use crate::queue::{Queue, intake::QueueError, triggers::queue_message};

/// The number of calls that are queued concurrently for one message.
const CONCURRENT_CALLS: usize = 4;

/// The delay before retrying a call that could not be stored.
const RETRY_DELAY: Duration = Duration::from_secs(3);

/// The delay between retries while the queue is busy, and the time limit for those retries. The limit bounds how long
/// one namespace can delay the others.
const RETRY_BUSY: Duration = Duration::from_millis(100);
const BUSY_LIMIT: Duration = Duration::from_secs(30);

/// A message's packet identifier and digest.
pub(super) type Receipt = (u16, u64);

/// The messages of one connection.
pub(super) struct Inbox<'a> {
    queue: &'a Queue,
    /// The messages being queued. They are kept in arrival order, because brokers expect acknowledgements in that
    /// order.
    pending: FuturesOrdered<BoxFuture<'a, Receipt>>,
    /// Messages whose calls were queued, but that could not be acknowledged because the previous connection had broken.
    /// The broker will send these messages again.
    unacknowledged: BTreeSet<Receipt>,
}

impl<'a> Inbox<'a> {
    pub(super) fn new(queue: &'a Queue, unacknowledged: BTreeSet<Receipt>) -> Self {
        Self {
            queue,
            pending: FuturesOrdered::new(),
            unacknowledged,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns whether further messages have to wait. The inbox needs its own limit, because the broker's in-flight
    /// limit does not apply to QoS 0 or to MQTT 3.1.1.
    pub(super) fn is_full(&self) -> bool {
        self.pending.len() >= MAX_IN_FLIGHT.into()
    }

    /// Starts to queue a call to each function that `message` triggers.
    pub(super) fn add(&mut self, message: Message) {
        let queue = self.queue;
        let copy = topics::Message {
            topic: &message.topic,
            payload: &message.payload,
            subscriptions: &message.subscriptions,
            retained: message.is_retained,
        };
        let receipt = (message.packet_id, copy.digest());
        let mut functions = with_session(queue, |session, state| session.receive(state, &copy));
        if message.is_repeated && self.unacknowledged.remove(&receipt) {
            functions.clear();
        }
        let depth = queue
            .outbox
            .published()
            .depth(receipt.1, queue.bramble.clock.now());
        let queued = async move {
            let calls = stream::iter(functions);
            let enqueue = |function| enqueue(queue, function, &message, depth);
            calls.for_each_concurrent(CONCURRENT_CALLS, enqueue).await;
            receipt
        };
        self.pending.push_back(queued.boxed());
    }

    /// Waits until the oldest message can be acknowledged. Returns `None` if the inbox is empty.
    pub(super) async fn next(&mut self) -> Option<Receipt> {
        self.pending.next().await
    }
}

/// Queues one call. If the queue refuses it for a reason specific to this function, the call is dropped, because
/// retrying would delay every other function.
async fn enqueue(queue: &Queue, function: FunctionName, message: &Message, depth: Option<u8>) {
    let (started, clock) = (Instant::now(), queue.bramble.clock);
    let drop_call = |reason| {
        let mut memory = queue.triggers();
        memory.note_dropped(&queue.bramble.state(), &function, clock.wall(), reason);
    };
    if message.is_too_long() {
        return drop_call(message!(
            "queue.mqtt-message-too-large",
            "the message is larger than 1 MiB"
        ));
    }
    loop {
        // Do not update the last-run time of a function that also has a schedule, because its next scheduled run is
        // calculated from that time.
        let has_schedule =
            |function: &cluster::functions::Function| function.spec.schedule_annotation().is_some();
        let fired = match queue.bramble.state().function(&function).map(has_schedule) {
            Some(has_schedule) => (!has_schedule).then(|| clock.wall()),
            None => return,
        };
        let mut headers = message.headers();
        if let Some(depth) = depth {
            headers.insert(DEPTH, u16::from(depth).into());
        }
        match queue_message(queue, &function, headers, &message.payload, fired).await {
            Ok(()) => {
                let mut memory = queue.triggers();
                return memory.note_message(&queue.bramble.state(), &function, clock.wall());
            }
            Err(QueueError::Busy) if started.elapsed() < BUSY_LIMIT => sleep(RETRY_BUSY).await,
            Err(error @ (QueueError::Full(_) | QueueError::Busy)) => return drop_call(error.message()),
            Err(error) => {
                let error = function.for_log(format_args!("{function}: {error}"));
                warn!(%error, "failed to queue an MQTT message");
                sleep(RETRY_DELAY).await;
            }
        }
    }
}
