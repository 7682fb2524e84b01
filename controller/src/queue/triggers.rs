//! Builds and queues the calls that the bramble itself makes for a function's triggers.

use api::{FunctionName, Timestamp, v1::CallOrigin};
use bytes::Bytes;
use cluster::queue::QueuedCall;
use http::{HeaderMap, HeaderValue};

use super::{Queue, callers::Callers, intake::QueueError, requests::StoredRequest};

/// Returns the headers that OpenFaaS connectors send with an event.
pub(super) fn event_headers(connector: &'static str, topic: &str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("x-connector", HeaderValue::from_static(connector));
    if let Ok(topic) = HeaderValue::from_bytes(topic.as_bytes()) {
        headers.insert("x-topic", topic);
    }
    headers
}

/// Queues a call to `function` for an MQTT message. If `fired` is given, records it as the time of the function's last
/// run.
pub(super) async fn queue_message(
    queue: &Queue,
    function: &FunctionName,
    headers: HeaderMap,
    body: &Bytes,
    fired: Option<Timestamp>,
) -> Result<(), QueueError> {
    let (call, request) = triggered_call(queue, function, headers, body);
    queue
        .queue_call(call.with_origin(CallOrigin::Mqtt), request, fired)
        .await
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
