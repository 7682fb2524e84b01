//! The leader's loop that runs queued calls through the gateway, in the order that `cluster::queue` chooses.
//!
//! A call is marked as done after the function has responded. If the leader fails before then, the next leader repeats
//! the call. Each call therefore runs at least once. Apart from retries of failed attempts, it runs twice only if it
//! was in progress when a leader failed.

use std::{future::pending, time::Duration};

use api::{Message, leader::sync::CallError, message};
use bytes::Bytes;
use cluster::queue::{AttemptResponse, CallbackSlot, Settled, Verdict};
use gateway::Admitted;
use http::{HeaderName, Request, StatusCode};
use http_body_util::BodyExt;
use outbound::retry_after;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    EGRESS_OWNER, Queue,
    callback::{self, CallResult},
    calls::request_lost,
    results::ResultError,
};

/// How long a function may take to start its response, unless its own time limit is longer. The timeout is generous,
/// because queued calls are meant for slow work.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3600);

/// The pause after a failed state change, or when no majority of the controllers responds.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Marks responses that the gateway generated.
const BY_GATEWAY: HeaderName = HeaderName::from_static("x-openfaas-internal");

/// The result of a finished task.
enum TaskResult {
    /// A finished call attempt. Includes the error to record if the attempt failed, and the result to deliver if the
    /// call has a callback.
    Call(u64, AttemptResponse, Box<CallError>, Option<Box<CallResult>>),
    /// The outcome of sending a result to its callback URL.
    Callback(u64, Option<CallbackSlot>, Result<(), Message>),
    /// A state change, and whether it succeeded.
    Settled(Settled, bool),
}

/// Runs calls while this controller is the leader. After `stop` is cancelled, starts no new calls, and returns once the
/// outcomes of the running calls are recorded.
pub(super) async fn run(queue: &Queue, stop: &CancellationToken) {
    let mut state = queue.bramble.raft.watch();
    let mut leadership = queue.bramble.raft.leadership();
    let mut tasks = JoinSet::new();
    let (mut settled, mut settling) = (Settled::default(), false);
    let mut led_in_term = None;
    loop {
        let is_stopping = stop.is_cancelled();
        if is_stopping && tasks.is_empty() && settled.is_empty() {
            return;
        }
        let term = {
            let leadership = leadership.borrow_and_update();
            leadership.is_me.then_some(leadership.term)
        };
        let dispatcher = || queue.dispatcher();
        // Require a majority, because a leader that is cut off may already have been replaced, and both leaders would
        // make the same calls.
        let may_dispatch = !is_stopping && term.is_some() && queue.bramble.raft.has_majority();
        if may_dispatch && led_in_term != term {
            dispatcher().reload();
        }
        if may_dispatch {
            let next = dispatcher().next(&state.borrow_and_update(), queue.bramble.clock.now());
            for number in next {
                let queue = queue.clone();
                tasks.spawn(async move { make_call(&queue, number).await });
            }
        }
        led_in_term = term.filter(|_| may_dispatch);
        if !settling && !settled.is_empty() {
            settling = true;
            let (queue, settled) = (queue.clone(), std::mem::take(&mut settled));
            tasks.spawn(async move { settle(&queue, settled).await });
        }
        let wakes_at = dispatcher().next_retry().filter(|_| may_dispatch);
        let pause = if term.is_some() && !may_dispatch {
            Some(RETRY_DELAY)
        } else {
            wakes_at.map(|at| at.since(queue.bramble.clock.now()))
        };
        let ended = tokio::select! {
            () = stop.cancelled(), if !is_stopping => continue,
            changed = state.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
            changed = leadership.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
            () = async { match pause { Some(pause) => sleep(pause).await, None => pending().await } } => continue,
            () = queue.delays_ended.notified() => continue,
            Some(ended) = tasks.join_next() => ended,
        };
        let now = queue.bramble.clock.now();
        match ended {
            Ok(TaskResult::Call(number, response, error, result)) => {
                let verdict = dispatcher().record_response(&state.borrow(), number, response, now);
                dispatcher().record_error(number, (verdict != Verdict::Done).then_some(*error));
                match (verdict, result) {
                    (Verdict::Retry(_), _) => {}
                    (Verdict::Failed(reason), None) => _ = settled.failed.insert(number, reason),
                    (Verdict::Done, None) => _ = settled.done.insert(number),
                    (verdict, Some(result)) => {
                        let slot =
                            dispatcher().reserve_callback(&state.borrow(), number, result.body.len() as u64);
                        let may_retry = slot.as_ref().is_some_and(|slot| slot.may_retry);
                        let queue = queue.clone();
                        tasks.spawn(async move {
                            let called_back = queue.call_back(number, *result, may_retry).await;
                            let outcome = match verdict {
                                Verdict::Failed(reason) => Err(reason),
                                _ => called_back,
                            };
                            TaskResult::Callback(number, slot, outcome)
                        });
                    }
                }
            }
            Ok(TaskResult::Callback(number, slot, outcome)) => {
                if let Some(slot) = slot {
                    dispatcher().release_callback(&slot);
                }
                match outcome {
                    Ok(()) => _ = settled.done.insert(number),
                    Err(reason) => _ = settled.failed.insert(number, reason),
                }
            }
            Ok(TaskResult::Settled(ended, is_committed)) => {
                settling = false;
                if is_committed {
                    dispatcher().settled(&ended);
                } else {
                    settled.done.extend(ended.done);
                    settled.failed.extend(ended.failed);
                }
            }
            Err(error) => warn!(%error, "the task for a queued call failed"),
        }
    }
}

/// Records the outcomes of calls in the state.
async fn settle(queue: &Queue, settled: Settled) -> TaskResult {
    let action = settled.action(&queue.bramble.state());
    let is_committed = queue.bramble.propose(action).await.is_ok();
    if !is_committed {
        sleep(RETRY_DELAY).await;
    }
    TaskResult::Settled(settled, is_committed)
}

/// Makes one call.
async fn make_call(queue: &Queue, number: u64) -> TaskResult {
    let found = {
        let state = queue.bramble.state();
        let call = state.queue().call(number);
        call.map(|(call, batch, index)| (call.clone(), batch.file.clone(), index))
    };
    let lost = || {
        let outcome = AttemptResponse {
            status: 410,
            by_gateway: true,
            retry_after: None,
        };
        TaskResult::Call(number, outcome, internal_error(queue, request_lost()), None)
    };
    let Some((call, file, index)) = found else {
        return lost();
    };
    let Some(stored) = queue.queued_request(&file, index).await else {
        return lost();
    };
    let context = callback::Context::new(&stored.headers, &super::http::call_id(&stored.headers));
    let url = stored.headers.get(callback::URL);
    let url = url.and_then(|url| callback::read_url(url).ok());
    let name = super::http::name_in(&stored.path).to_owned();
    let Ok(mut request) = Request::post(&stored.path).body(stored.body) else {
        return lost();
    };
    *request.headers_mut() = stored.headers;
    let caller = request.headers_mut().remove(EGRESS_OWNER);
    let is_scheduled = stored.callers.caller.as_deref() == Some("trigger:cron");
    if let Some(admitted) = stored.callers.caller {
        request.extensions_mut().insert(Admitted(admitted));
    }
    let started = Instant::now();
    let response = queue.gateway.invoke_queued(request, RESPONSE_TIMEOUT).await;
    if is_scheduled && !gateway::was_not_run(response.status(), response.headers()) {
        queue.dispatcher().record_scheduled_run(number);
    }
    let outcome = AttemptResponse {
        status: response.status().as_u16(),
        by_gateway: response.headers().contains_key(BY_GATEWAY),
        retry_after: retry_after(response.headers()),
    };
    let (parts, body) = response.into_parts();
    let describe = |start: &[u8]| Box::new(gateway::describe_failure(parts.status, &parts.headers, start));
    let interrupted = || {
        internal_error(
            queue,
            message!("queue.response-interrupted", "the response was interrupted"),
        )
    };
    match url {
        None => match timeout(RESPONSE_TIMEOUT, read_to_end(body)).await {
            Ok(Some(start)) => TaskResult::Call(number, outcome, describe(&start), None),
            Ok(None) => TaskResult::Call(number, interrupted_outcome(outcome), interrupted(), None),
            Err(_) => TaskResult::Call(number, outcome, describe(&[]), None),
        },
        Some(url) => {
            let read = timeout(RESPONSE_TIMEOUT, queue.read_result(&call.function, body)).await;
            let (outcome, error, status, body) = match read {
                Ok(Ok(body)) => (outcome, describe(&body), parts.status, body),
                // A retry would not make the result any smaller.
                Ok(Err(ResultError::TooLong)) => {
                    let status = StatusCode::PAYLOAD_TOO_LARGE;
                    (function_status(status), describe(&[]), status, Bytes::new())
                }
                _ => (
                    interrupted_outcome(outcome),
                    interrupted(),
                    StatusCode::BAD_GATEWAY,
                    Bytes::new(),
                ),
            };
            let (headers, body) = callback::visible(queue, &call.function, &context, parts, body);
            let headers = callback::headers(headers, status, &name, context, started.elapsed());
            TaskResult::Call(
                number,
                outcome,
                error,
                Some(Box::new(CallResult {
                    url,
                    headers,
                    body,
                    function: call.function,
                    caller,
                    admitted: stored.callers.callback_caller,
                })),
            )
        }
    }
}

/// Reads a response body to the end and returns its first chunk, or `None` if the body was interrupted. The whole body
/// must be read, because the function keeps working until the body ends.
async fn read_to_end(mut body: gateway::Body) -> Option<Bytes> {
    let mut start = None;
    while let Some(frame) = body.frame().await {
        start = start.or(frame.ok()?.into_data().ok());
    }
    Some(start.unwrap_or_default())
}

/// Returns the error for an attempt that failed without a usable response.
fn internal_error(queue: &Queue, message: Message) -> Box<CallError> {
    Box::new(CallError {
        at: queue.bramble.clock.wall(),
        text: message,
        response: None,
        in_a_row: 1,
    })
}

fn function_status(status: StatusCode) -> AttemptResponse {
    AttemptResponse {
        status: status.as_u16(),
        by_gateway: false,
        retry_after: None,
    }
}

/// Returns the outcome for an interrupted response.
const fn interrupted_outcome(outcome: AttemptResponse) -> AttemptResponse {
    AttemptResponse {
        status: 502,
        by_gateway: true,
        ..outcome
    }
}
