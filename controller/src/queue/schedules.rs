//! Queues a call for each function that is to run by its schedule; only the leader does.

use std::time::Duration;

use api::{FunctionName, schedule};
use bytes::Bytes;
use cluster::{queue::QueuedCall, triggers};
use http::{HeaderMap, HeaderValue};
use tokio::time::{MissedTickBehavior, interval};
use tracing::warn;

use super::{intake::QueueError, requests::StoredRequest};
use crate::Controller;

/// Time between two looks at the clock.
const LOOK: Duration = Duration::from_secs(1);

/// Looks at the clock.
pub(super) async fn run(controller: &Controller) {
    let mut look = interval(LOOK);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        look.tick().await;
        if !controller.is_followed() {
            continue;
        }
        let now = controller.clock.wall();
        let due = {
            let state = controller.state();
            triggers::due(&state, now, &controller.clock.zone(&state))
        };
        // One after the other, so that none is queued twice.
        for function in due {
            let headers = event_headers("cron-connector", schedule::CRON);
            let queued = queue_event(controller, &function, headers, &Bytes::new()).await;
            if let Err(error) = queued {
                warn!(%function, %error, "failed to run a function by its schedule");
            }
        }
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

/// Queues a call of a function for an event.
pub(super) async fn queue_event(
    controller: &Controller,
    function: &FunctionName,
    mut headers: HeaderMap,
    body: &Bytes,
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
    let now = controller.clock.wall();
    controller.queue_call(call, request, Some(now)).await
}
