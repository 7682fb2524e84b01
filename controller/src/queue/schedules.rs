//! Queues a call for each function that is to run by its schedule; only the leader does.

use std::time::Duration;

use api::{FunctionName, Timestamp, schedule};
use bytes::Bytes;
use cluster::queue::{QueuedCall, triggers};
use futures_util::{StreamExt, stream};
use http::{HeaderMap, HeaderValue};
use tokio::time::sleep;
use tracing::warn;

use super::{intake::QueueError, requests::StoredRequest};
use crate::Controller;

/// The longest and the shortest time between two checks of the schedules. The clock may be set, and functions deployed, at any time.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
const SHORTEST_PAUSE: Duration = Duration::from_millis(20);

/// How many calls are queued at the same time.
const AT_ONCE: usize = 64;

/// Queues the runs as they become due.
pub(super) async fn run(controller: &Controller) {
    let mut pause = LONGEST_PAUSE;
    loop {
        sleep(pause).await;
        pause = LONGEST_PAUSE;
        if !controller.is_followed() {
            continue;
        }
        let due = {
            let state = controller.state();
            let (now, zone) = (controller.clock.wall(), controller.clock.zone(&state));
            triggers::due(&state, &controller.queue.triggers(), now, &zone)
        };
        // All are queued before the next check, so that none is queued twice.
        let runs = stream::iter(due.runs);
        let queue = |(function, time)| queue_run(controller, function, time);
        runs.for_each_concurrent(AT_ONCE, queue).await;
        if let Some(next) = due.next {
            let left = next.millis().saturating_sub(controller.clock.wall().millis());
            pause = Duration::from_millis(left).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
        }
    }
}

/// Queues the run that is due at `time`. If the function's share of the queue is full, the run is skipped; after any other failure
/// it stays due.
async fn queue_run(controller: &Controller, function: FunctionName, time: Timestamp) {
    let headers = event_headers("cron-connector", schedule::CRON);
    match queue_event(controller, &function, headers, &Bytes::new(), Some(time)).await {
        Ok(()) => {}
        Err(error @ QueueError::Full(_)) => {
            let mut memory = controller.queue.triggers();
            memory.note_skipped(&controller.state(), &function, time, error.to_string());
        }
        Err(error) => warn!(%function, %error, "failed to run a function by its schedule"),
    }
}

/// The headers with which OpenFaaS's connectors tell functions about an event.
pub(super) fn event_headers(connector: &'static str, topic: &str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("x-connector", HeaderValue::from_static(connector));
    if let Ok(topic) = HeaderValue::try_from(topic) {
        headers.insert("x-topic", topic);
    }
    headers
}

/// Queues a call of a function for an event, and records `fired` as its last run.
pub(super) async fn queue_event(
    controller: &Controller,
    function: &FunctionName,
    mut headers: HeaderMap,
    body: &Bytes,
    fired: Option<Timestamp>,
) -> Result<(), QueueError> {
    let own = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let answer = controller.gateway.sign_queued(&mut headers, own);
    let call = QueuedCall {
        id: super::http::call_id(&answer),
        function: function.clone(),
        failed: None,
    };
    let request = StoredRequest {
        path: format!("/function/{function}"),
        headers,
        body: body.clone(),
    };
    controller.queue_call(call, request, fired).await
}
