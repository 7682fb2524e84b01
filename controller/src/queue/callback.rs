//! Sends a queued call's result to its `X-Callback-Url`, which may be another function or any HTTP server.

use std::time::Duration;

use api::{FunctionName, Message, ToMessage, message, v1::CallOrigin};
use bytes::Bytes;
use cluster::queue::QueuedCall;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header, response::Parts};
use outbound::{open, open_at, origin};
use tokio::time::{sleep, timeout};

use super::{EGRESS_OWNER, Queue, callers::Callers, egress, requests::StoredRequest};

/// The request header with the URL for the call's result.
pub(super) const URL: HeaderName = HeaderName::from_static("x-callback-url");

const START_TIME: HeaderName = HeaderName::from_static("x-start-time");

/// The time limit for one delivery attempt.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The maximum length of a DNS name. It is enforced because the host is stored in the state if the call fails
/// permanently.
const MAX_HOST_BYTES: usize = 255;

/// Pauses between attempts.
const RETRY_DELAYS: [Duration; 4] = [
    Duration::from_secs(1),
    Duration::from_secs(10),
    Duration::from_secs(60),
    Duration::from_secs(300),
];

/// Names by which functions reach the gateway.
const GATEWAY_HOSTS: [&str; 3] = [
    "gateway",
    "gateway.openfaas",
    "gateway.openfaas.svc.cluster.local",
];

/// The result of a call.
#[derive(Clone, Debug)]
pub(super) struct CallResult {
    pub(super) url: Uri,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
    /// The function that produced the result.
    pub(super) function: FunctionName,
    /// The call's [`EGRESS_OWNER`] header, if a function queued it.
    pub(super) caller: Option<HeaderValue>,
    /// The name of the authorised caller, if `url` points to a protected function.
    pub(super) admitted: Option<String>,
}

/// Why a result was not delivered.
enum Failure {
    /// Another attempt may succeed.
    Temporary(Message),
    /// The network rules forbid the callback.
    Blocked(egress::Blocked),
}

/// Whether `url` names the bramble's own gateway, which every function may reach.
pub(super) fn is_gateway(url: &Uri) -> bool {
    url.host().is_some_and(|host| GATEWAY_HOSTS.contains(&host))
}

/// Extracts the function name and the invocation path from a gateway URL.
pub(super) fn target(url: &Uri) -> Option<(FunctionName, String)> {
    let path = url.path_and_query().map_or("/", |path| path.as_str());
    let rest = path
        .strip_prefix("/async-function/")
        .or_else(|| path.strip_prefix("/function/"));
    super::http::target(rest?).ok()
}

/// Parses a callback URL.
///
/// # Errors
/// A message if the URL is invalid.
pub(super) fn read_url(text: &HeaderValue) -> Result<Uri, Message> {
    let url = text
        .to_str()
        .ok()
        .and_then(|text| text.trim().parse::<Uri>().ok());
    let is_http = |url: &Uri| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url.host().is_some_and(|host| host.len() <= MAX_HOST_BYTES)
    };
    url.filter(is_http).ok_or_else(|| {
        message!(
            "queue.invalid-callback-url",
            "X-Callback-Url must be an absolute URL, such as http://gateway:8080/function/figlet"
        )
    })
}

/// The details of a call that are copied to its result.
#[derive(Debug)]
pub(super) struct Context {
    call_id: String,
    content_type: HeaderValue,
    started: Option<HeaderValue>,
}

impl Context {
    /// Returns the context of a call with these headers.
    pub(super) fn new(call: &HeaderMap, call_id: &str) -> Self {
        let content_type = call.get(header::CONTENT_TYPE).cloned();
        Self {
            call_id: call_id.to_owned(),
            content_type: content_type.unwrap_or(HeaderValue::from_static("text/plain")),
            started: call.get_all(&START_TIME).iter().next_back().cloned(),
        }
    }
}

/// Returns the response headers and body that may be sent to a callback. The cause of a failure is hidden, because
/// any caller can choose the callback URL.
pub(super) fn visible(
    queue: &Queue,
    function: &FunctionName,
    call: &Context,
    head: Parts,
    body: Bytes,
) -> (HeaderMap, Bytes) {
    match queue.gateway.hide_error(function, &call.call_id, &head, &body) {
        Some(text) => {
            let content_type = (header::CONTENT_TYPE, HeaderValue::from_static("text/plain"));
            (HeaderMap::from_iter([content_type]), format!("{text}\n").into())
        }
        None => (head.headers, body),
    }
}

/// Returns the headers for a callback request: the function's response headers, plus the headers that OpenFaaS adds.
pub(super) fn headers(
    response_headers: HeaderMap,
    status: StatusCode,
    function: &str,
    call: Context,
    duration: Duration,
) -> HeaderMap {
    let mut headers = response_headers;
    gateway::remove_hop_by_hop(&mut headers);
    headers.remove(header::CONTENT_LENGTH);
    headers.remove(EGRESS_OWNER);
    headers.entry(header::CONTENT_TYPE).or_insert(call.content_type);
    if let Some(started) = call.started {
        headers.insert(START_TIME, started);
    }
    let added = [
        ("x-duration-seconds", format!("{:.6}", duration.as_secs_f64())),
        ("x-function-status", status.as_u16().to_string()),
        ("x-function-name", function.to_string()),
        ("x-call-id", call.call_id),
    ];
    for (name, value) in added {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    headers
}

impl Queue {
    /// Sends the result of the call `number` to its callback URL, and retries if `may_retry` is set. Returns the reason
    /// if delivery fails.
    pub(super) async fn call_back(
        &self,
        number: u64,
        result: CallResult,
        may_retry: bool,
    ) -> Result<(), Message> {
        let mut pauses = RETRY_DELAYS.iter().filter(|_| may_retry);
        // Stop retrying if the call has been deleted, which frees its callback slot.
        while self.bramble.state().queue().call(number).is_some() {
            let (error, pause) = match timeout(DELIVERY_TIMEOUT, self.deliver(&result)).await {
                Ok(Ok(())) => break,
                Ok(Err(Failure::Blocked(blocked))) => (blocked.message(), None),
                Ok(Err(Failure::Temporary(error))) => (error, pauses.next()),
                Err(_) => (
                    message!(
                        "queue.callback-timeout",
                        "no response within {seconds} s",
                        seconds = DELIVERY_TIMEOUT.as_secs()
                    ),
                    pauses.next(),
                ),
            };
            let Some(pause) = pause else {
                // Every user can read this message, so it includes only the URL's origin.
                return Err(message!(
                    "queue.callback-failed",
                    "its result could not be sent to {address}: {error}",
                    address = origin(&result.url),
                    error
                ));
            };
            sleep(*pause).await;
        }
        Ok(())
    }

    async fn deliver(&self, result: &CallResult) -> Result<(), Failure> {
        let status = if is_gateway(&result.url) {
            self.deliver_inside(result.clone())
                .await
                .map_err(Failure::Temporary)?
        } else {
            self.deliver_outside(result.clone()).await?
        };
        if status.is_success() {
            Ok(())
        } else {
            Err(Failure::Temporary(message!(
                "queue.callback-status",
                "the server returned {status}",
                status
            )))
        }
    }

    async fn deliver_outside(&self, result: CallResult) -> Result<StatusCode, Failure> {
        let CallResult {
            url,
            headers,
            body,
            caller,
            ..
        } = result;
        let rules = egress::rules(&self.bramble.state(), caller.as_ref());
        let response = match rules.way_to(&url).await.map_err(Failure::Blocked)? {
            egress::Way::Proxy => open(&Method::POST, &url, headers, body).await,
            egress::Way::Direct(addresses) if addresses.is_empty() => Err(message!(
                "queue.callback-host-not-found",
                "the host name could not be resolved"
            )),
            egress::Way::Direct(addresses) => open_at(&addresses, &Method::POST, &url, headers, body).await,
        };
        response
            .map(|response| response.status())
            .map_err(Failure::Temporary)
    }

    /// Delivers a result by queueing a call to another function. The original call is not repeated, even if the new one
    /// fails.
    async fn deliver_inside(&self, result: CallResult) -> Result<StatusCode, Message> {
        let CallResult {
            url,
            mut headers,
            body,
            function,
            admitted,
            ..
        } = result;
        // Record the function as the caller, because it chose these headers, and they may include another
        // `X-Callback-Url`.
        let caller = HeaderValue::try_from(function.to_string());
        headers.insert(EGRESS_OWNER, caller.unwrap_or(super::UNKNOWN_CALLER));
        let callers = Callers {
            caller: admitted,
            callback_caller: target(&url)
                .and_then(|(receiver, _)| self.admit_chained(&function, &receiver, &headers)),
        };
        let (function, path) = target(&url).ok_or_else(|| {
            message!(
                "queue.callback-invalid-path",
                "the gateway only accepts results at /function/NAME"
            )
        })?;
        let call =
            QueuedCall::new(super::http::call_id(&headers), function).with_origin(CallOrigin::Callback);
        let request = StoredRequest {
            path,
            headers,
            body,
            callers,
        };
        let queued = self.queue_call(call, request, None).await;
        queued
            .map(|()| StatusCode::ACCEPTED)
            .map_err(|error| error.message())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callback_request_has_the_standard_openfaas_headers() {
        let response_headers = [
            (header::CONTENT_TYPE, HeaderValue::from_static("text/plain")),
            (header::CONNECTION, HeaderValue::from_static("close")),
            (header::CONTENT_LENGTH, HeaderValue::from_static("5")),
        ];
        let call = [(START_TIME, HeaderValue::from_static("17"))];
        let headers = headers(
            response_headers.into_iter().collect(),
            StatusCode::CREATED,
            "env",
            Context::new(&call.into_iter().collect(), "7"),
            Duration::from_millis(1500),
        );
        let headers: Vec<_> = headers
            .iter()
            .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
            .collect();
        let expected = [
            "content-type: text/plain",
            "x-start-time: 17",
            "x-duration-seconds: 1.500000",
            "x-function-status: 201",
            "x-function-name: env",
            "x-call-id: 7",
        ];
        assert_eq!(headers, expected);
    }

    #[test]
    fn invalid_callback_url_is_refused() {
        let read = |url: &'static str| read_url(&HeaderValue::from_static(url));
        assert!(read("http://gateway:8080/function/next").is_ok());
        for wrong in ["", "/function/next", "ftp://host/x", "next", "http://"] {
            assert!(read(wrong).unwrap_err().contains("X-Callback-Url"), "{wrong}");
        }
    }
}
