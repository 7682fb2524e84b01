//! Calls a function for a scheduled run, asks the nodes about lost runs, and serves the history of runs.

use std::{io::ErrorKind, time::Duration};

use api::{
    FunctionName, NodeId, Timestamp,
    encoding::versioned::encode,
    leader::sync::CallError,
    message,
    queue::{
        runs::{LIMIT_GRACE, MAX_OUTPUT_BYTES, PROGRESS_PATH, ProgressRequest, log_tag},
        schedule::{CRON, local_time},
    },
    v1::ScheduledRun,
};
use axum::{
    Extension, Json,
    extract::{Path, State},
};
use bytes::Bytes;
use cluster::{
    access::{permissions::Permission::ViewFunctions, visibility::manages_namespace},
    queue::runs::{Attempt, Call, Ending, Finding, Reply, Search},
};
use futures_util::future::join_all;
use gateway::{Admitted, Mask, ScheduledCall};
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use http_body_util::BodyExt as _;
use outbound::retry_after;
use tokio::time::{Instant, timeout};
use transport::{ClientError, ConnectError, Peer, read_value};

use super::{
    Queue,
    triggers::{event_headers, triggered_call},
};
use crate::http::{ApiError, Route, SignedIn, Tag, V1Error, get};

/// How long a node may take to report on a run. It waits a few seconds for the end of the log.
const REPORT_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_REPORT_BYTES: usize = 64 << 10;

/// Nodes accept only small requests, so a request names at most this many replicas.
const MAX_NAMED_REPLICAS: usize = 128;

/// The amount of a response that is held. It is more than is stored, so that secrets are masked before the cut.
const HELD_BYTES: usize = 4 * MAX_OUTPUT_BYTES;

/// The part of that which is dropped again after masking, because it may begin with the rest of a secret.
const MARGIN_BYTES: usize = 512;

pub(super) fn routes() -> Vec<Route<Queue>> {
    vec![
        get(
            "/api/v1/functions/{namespace}/{name}/scheduled-runs",
            ViewFunctions,
            list,
        )
        .doc(
            Tag::Functions,
            "List a function's last scheduled runs, newest first",
        ),
    ]
}

async fn list(
    State(queue): State<Queue>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path((namespace, name)): Path<(String, String)>,
) -> Result<Json<Vec<ScheduledRun>>, V1Error> {
    let state = queue.bramble.state();
    let is_owner = manages_namespace(&state, &user, &namespace);
    let found = FunctionName::new(&name, &namespace).ok().and_then(|function| {
        let runs = queue.runner.lock().history(&state, &function, is_owner)?;
        Some((runs, queue.vault.mask_of(&state, &function)))
    });
    let (mut runs, mask) = found.ok_or_else(|| {
        let name = format!("{name}.{namespace}");
        ApiError::not_found(message!("functions.not-found", "function {name} not found", name))
    })?;
    let zone = queue.bramble.clock.zone(&state);
    for run in &mut runs {
        // A value may have become a secret after it was printed.
        for text in [&mut run.log, &mut run.response] {
            *text = mask.apply(text).into_owned();
        }
        for time in [&mut run.due]
            .into_iter()
            .chain(&mut run.last_due)
            .chain(&mut run.started)
        {
            *time = local_time(Timestamp::from_rfc3339(time).unwrap_or_default(), &zone);
        }
    }
    Ok(Json(runs))
}

/// Makes one attempt, and passes its outcome to the runner. The call is dropped if the function is removed.
pub(super) async fn make(queue: Queue, call: Call) {
    let mut states = queue.bramble.raft.watch();
    let removed = async {
        let created =
            |state: &cluster::State| state.function(&call.function).map(|function| function.created);
        _ = states
            .wait_for(|state| created(state) != Some(call.created))
            .await;
    };
    let attempt = tokio::select! {
        attempt = attempt(&queue, &call) => attempt,
        () = removed => return,
    };
    let (state, now) = (queue.bramble.state(), queue.bramble.clock.now());
    queue.runner.lock().finish(&state, &call, &attempt, now);
}

async fn attempt(queue: &Queue, call: &Call) -> Attempt {
    let mask = || queue.vault.mask_of(&queue.bramble.state(), &call.function);
    // A secret may be changed during the run.
    let earlier_mask = mask();
    let started = Instant::now();
    let response = queue.gateway.invoke_queued(request(queue, call), Duration::ZERO);
    let (head, body) = response.await.into_parts();
    let (until_head, status) = (started.elapsed(), head.status);
    let mut received = Received::default();
    let read = timeout(
        call.limit.saturating_sub(until_head) + LIMIT_GRACE,
        received.read(body),
    )
    .await;
    let is_from_gateway = head.headers.contains_key(message::HEADER);
    let ending = match read {
        _ if gateway::was_not_run(status, &head.headers) => Ending::NotStarted,
        _ if is_from_gateway && status == StatusCode::GATEWAY_TIMEOUT => Ending::Overdue,
        Ok(true) if !is_from_gateway => Ending::Responded(status.as_u16()),
        Ok(_) => Ending::Lost,
        Err(_) => Ending::Overdue,
    };
    // Prefer the watchdog's figure, which leaves out the wait for a replica.
    let reported = text(&head.headers, "x-duration-seconds")
        .and_then(|seconds| Duration::try_from_secs_f64(seconds.parse().ok()?).ok());
    let waited = reported.map_or(Duration::ZERO, |reported| until_head.saturating_sub(reported));
    let mut attempt = Attempt::new(ending, started.elapsed().saturating_sub(waited));
    queue.runner.lock().note_answer(call, ending);

    attempt.retry_after = retry_after(&head.headers);
    let explanation = gateway::describe_failure(status, &head.headers, &received.start).text;
    if status.as_u16() >= 400 && explanation != CallError::status_message(status.as_u16()) {
        attempt.error = Some(explanation);
    } else {
        attempt.response = received.text(&[earlier_mask, mask()]);
    }
    // The log of any other attempt comes with the search for it.
    if matches!(ending, Ending::Responded(_))
        && let Some(node) = responder(queue, &head.headers)
        && let Reply::Report(report) = ask(queue, node, call).await
    {
        attempt.log = report.log;
    }
    attempt
}

/// Returns the request that OpenFaaS's cron connector would send.
fn request(queue: &Queue, call: &Call) -> Request<Bytes> {
    let mut headers = event_headers("cron-connector", CRON);
    let tag = call.has_source.then(|| log_tag(call.key));
    for (name, value) in [("x-call-id", Some(call.id.clone())), ("x-function-run", tag)] {
        if let Some(value) = value.and_then(|value| HeaderValue::try_from(value).ok()) {
            headers.insert(name, value);
        }
    }
    let (_, stored) = triggered_call(queue, &call.function, headers, &Bytes::new());
    let mut request = Request::post(stored.path)
        .extension(ScheduledCall {
            key: call.key,
            limit: call.limit,
            has_watchdog: call.has_watchdog,
        })
        .body(stored.body)
        .expect("a function's name is valid in a path");
    *request.headers_mut() = stored.headers;
    if let Some(caller) = stored.callers.caller {
        request.extensions_mut().insert(Admitted(caller));
    }
    request
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    str::from_utf8(headers.get(name)?.as_bytes()).ok()
}

/// Returns the node whose replica sent a response.
fn responder(queue: &Queue, headers: &HeaderMap) -> Option<NodeId> {
    let (name, state) = (text(headers, "x-bramble-node")?, queue.bramble.state());
    let mut nodes = state.nodes().iter();
    nodes.find_map(|(id, node)| (node.facts.name == name).then_some(*id))
}

/// The two ends of a response's body.
#[derive(Default)]
struct Received {
    start: Bytes,
    end: Vec<u8>,
    is_cut: bool,
}

impl Received {
    /// Reads the whole body, because the function keeps working until that ends. Returns whether it was complete.
    async fn read(&mut self, mut body: gateway::Body) -> bool {
        while let Some(frame) = body.frame().await {
            let Ok(frame) = frame else { return false };
            let data = frame.into_data().unwrap_or_default();
            self.end.extend_from_slice(&data);
            let excess = self.end.len().saturating_sub(HELD_BYTES);
            self.end.drain(..excess);
            self.is_cut |= excess > 0;
            if self.start.is_empty() {
                self.start = data;
            }
        }
        true
    }

    /// Returns the masked end of the body, or nothing if it is not text.
    fn text(&self, masks: &[Mask]) -> String {
        let text = String::from_utf8_lossy(&self.end).into_owned();
        let text = masks
            .iter()
            .fold(text, |text, mask| mask.apply(&text).into_owned());
        let text = &text[text.ceil_char_boundary(if self.is_cut { MARGIN_BYTES } else { 0 })..];
        if text.contains(['\0', char::REPLACEMENT_CHARACTER]) {
            String::new()
        } else {
            text.to_owned()
        }
    }
}

/// Asks the nodes about a lost attempt, and passes the finding to the runner.
pub(super) async fn search(queue: Queue, search: Search) {
    let replies = join_all(search.nodes.iter().map(|node| ask(&queue, *node, &search.call))).await;
    let (state, clock) = (queue.bramble.state(), queue.bramble.clock);
    let finding = Finding::of(
        &state,
        queue.bramble.id,
        search.nodes.iter().copied().zip(replies),
    );
    queue
        .runner
        .lock()
        .note_finding(&state, &search.call, finding, (clock.now(), clock.wall()));
}

async fn ask(queue: &Queue, id: NodeId, call: &Call) -> Reply {
    let Some(address) = queue.bramble.address(id) else {
        return Reply::Missing;
    };
    let question = {
        let state = queue.bramble.state();
        let replicas = state
            .replicas_of(&call.function)
            .filter(|(_, replica)| replica.node == id);
        ProgressRequest {
            function: call.function.clone(),
            created: call.created,
            key: call.key,
            replicas: replicas.map(|(id, _)| id).take(MAX_NAMED_REPLICAS).collect(),
            has_watchdog: call.has_watchdog,
            has_source: call.has_source,
        }
    };
    let request = Request::post(PROGRESS_PATH).body(transport::Body::from(Bytes::from(encode(&question))));
    let request = request.expect("a constant path");
    let exchange = async {
        match queue.bulk.request(Peer { id, address }, request).await {
            Ok(response) if response.status() == StatusCode::OK => {
                read_value(response.into_body(), MAX_REPORT_BYTES)
                    .await
                    .map(Reply::Report)
            }
            Err(ClientError::Connect { source, .. }) => {
                matches!(&*source, ConnectError::Tcp(error) if error.kind() == ErrorKind::ConnectionRefused)
                    .then_some(Reply::Stopped)
            }
            _ => None,
        }
    };
    timeout(REPORT_TIMEOUT, exchange)
        .await
        .ok()
        .flatten()
        .unwrap_or(Reply::Missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn text_of(body: Vec<u8>) -> String {
        let mut received = Received::default();
        assert!(received.read(Bytes::from(body).into()).await);
        received.text(&[Mask::new(["hunter-two"])])
    }

    #[tokio::test]
    async fn response_is_masked_even_where_it_is_cut() {
        assert_eq!(text_of(b"key: hunter-two".to_vec()).await, "key: ***");
        let long = format!("ä{}", "hunter-two".repeat(HELD_BYTES / 10 + 1));
        assert!(!text_of(long.into_bytes()).await.contains("two"));
        assert_eq!(text_of(vec![0x89, b'P', b'N', b'G', 0]).await, "");
    }
}
