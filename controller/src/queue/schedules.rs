//! Queues calls for functions that run on a schedule. This runs only on the leader.

use std::time::Duration;

use api::{FunctionName, Timestamp, ToMessage, queue::schedule};
use bytes::Bytes;
use cluster::queue::{QueuedCall, triggers};
use futures_util::{StreamExt, stream};
use http::{HeaderMap, HeaderValue};
use tracing::warn;

use super::{Queue, callers::Callers, intake::QueueError, requests::StoredRequest};
use crate::leader::LeaderTask;

/// The longest and the shortest time between two checks of the schedules. Checks are frequent, because the clock may be
/// changed or a function deployed at any time.
const MAX_PAUSE: Duration = Duration::from_secs(1);
const MIN_PAUSE: Duration = Duration::from_millis(20);

/// How many calls are queued at the same time.
const CONCURRENT_CALLS: usize = 64;

/// Queues scheduled runs as they become due.
#[derive(Debug)]
pub(super) struct Scheduler<'a>(pub(super) &'a Queue);

impl LeaderTask for Scheduler<'_> {
    const INTERVAL: Duration = MAX_PAUSE;

    async fn pass(&mut self) -> Option<Duration> {
        let queue = self.0;
        let due = {
            let state = queue.bramble.state();
            let (now, zone) = (queue.bramble.clock.wall(), queue.bramble.clock.zone(&state));
            triggers::due(&state, &queue.triggers(), now, &zone)
        };
        // Queue all due runs before the next check, so that none is queued twice.
        let runs = stream::iter(due.runs);

        runs.for_each_concurrent(CONCURRENT_CALLS, |(function, time)| {
            queue_run(queue, function, time)
        })
        .await;
        let remaining_ms = due
            .next?
            .millis()
            .saturating_sub(queue.bramble.clock.wall().millis());
        Some(Duration::from_millis(remaining_ms).clamp(MIN_PAUSE, MAX_PAUSE))
    }
}

/// Queues the run that is due at `time`. If the function's share of the queue is full, the run is skipped; after any other failure
/// it stays due.
async fn queue_run(queue: &Queue, function: FunctionName, time: Timestamp) {
    let headers = event_headers("cron-connector", schedule::CRON);
    match queue_event(queue, &function, headers, &Bytes::new(), Some(time)).await {
        Ok(()) => {}
        Err(error @ QueueError::Full(_)) => {
            let mut memory = queue.triggers();
            memory.note_skipped(&queue.bramble.state(), &function, time, error.message());
        }
        Err(error) => {
            let error = function.for_log(format_args!("{function}: {error}"));
            warn!(%error, "failed to queue a scheduled call");
        }
    }
}

/// Returns the headers that OpenFaaS connectors send with an event.
pub(super) fn event_headers(connector: &'static str, topic: &str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("x-connector", HeaderValue::from_static(connector));
    if let Ok(topic) = HeaderValue::from_bytes(topic.as_bytes()) {
        headers.insert("x-topic", topic);
    }
    headers
}

/// Queues a call to `function` in response to an event. If `fired` is given, records it as the time of the function's
/// last run.
pub(super) async fn queue_event(
    queue: &Queue,
    function: &FunctionName,
    headers: HeaderMap,
    body: &Bytes,
    fired: Option<Timestamp>,
) -> Result<(), QueueError> {
    let (call, request) = triggered_call(queue, function, headers, body);
    queue.queue_call(call, request, fired).await
}

/// Builds a call that the bramble itself makes for one of a function's triggers.
pub(super) fn triggered_call(
    queue: &Queue,
    function: &FunctionName,
    mut headers: HeaderMap,
    body: &Bytes,
) -> (QueuedCall, StoredRequest) {
    let loopback = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let response_headers = queue.gateway.sign_queued(&mut headers, loopback);
    let call = QueuedCall::new(super::http::call_id(&response_headers), function.clone());
    let request = StoredRequest {
        path: format!("/function/{function}"),
        callers: Callers::for_trigger(&headers),
        headers,
        body: body.clone(),
    };
    (call, request)
}
