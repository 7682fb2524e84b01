//! Carries out the decisions of [`Retry`]: chooses replicas, sends the request and does the waiting.

use std::{
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use api::{memory::Obstacle, protection::Denial, queue::runs::LIMIT_GRACE};
use http::StatusCode;
use tokio::{
    sync::watch,
    time::{Instant, timeout, timeout_at},
};

use crate::{
    count::counters::Call,
    delay::{DELAY, Delay},
    headers,
    job_times::JobTimes,
    request::{AttemptError, Outgoing},
    responses::{self, BoxedResponse},
    route::{
        choose::choose_next,
        retry::{Attempt, Failure, Next, Retry, Verdict, Wait},
    },
    send::Sender,
    table::{Entry, Target, shared::SharedTable},
    this_node::ThisNode,
    timeline::Step,
    wake::waiting::ReplicaWaits,
};

/// How long a call waits for new replicas after every existing replica has refused it. This allows 4.5 s for the leader
/// to mark a node as down, and a few seconds for a replica to start.
const REFUSED_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before retrying a replica that refused a call, even if the routes have not changed. The replica may have
/// restarted before the leader noticed the failure.
const REFUSED_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Takes a client's call to a replica that responds to it.
#[derive(Debug)]
pub(crate) struct Router {
    table: Arc<SharedTable>,
    node: Arc<ThisNode>,
    job_times: Arc<JobTimes>,
    replicas: Arc<ReplicaWaits>,
    sender: Arc<Sender>,
}

impl Router {
    pub(crate) fn new(
        table: Arc<SharedTable>,
        node: Arc<ThisNode>,
        job_times: Arc<JobTimes>,
        replicas: Arc<ReplicaWaits>,
        sender: Arc<Sender>,
    ) -> Self {
        Self {
            table,
            node,
            job_times,
            replicas,
            sender,
        }
    }

    /// Sends the call to replicas until one accepts it or [`Retry`] gives up. `rest_at` is the offset in the request
    /// target just after the function's name.
    pub(crate) async fn send_with_retries(
        &self,
        call: &mut Call,
        mut entry: Arc<Entry>,
        rest_at: usize,
        outgoing: &mut Outgoing,
        min_timeout: Duration,
    ) -> BoxedResponse {
        let mut retry = Retry::default();
        let mut changes = None;
        loop {
            // A scheduled run skips the callers that wait here, and takes the replica's next turn.
            let has_turn = !entry.is_limited || outgoing.scheduled().is_some() || call.has_turn();
            let pick = |skip| {
                choose_next(
                    &entry.targets,
                    outgoing.attempts.as_deref(),
                    skip,
                    self.node.now_ms(),
                )
            };
            let target = match retry.next(has_turn, pick) {
                Next::Attempt(target) => target,
                Next::Wait(wait) => {
                    // Boxed, so that calls that never wait do not pay for the size of this future.
                    let waiting =
                        Box::pin(self.wait_for(wait, call, &entry, outgoing, &mut changes, min_timeout));
                    entry = match waiting.await {
                        Ok(entry) => entry,
                        Err(response) => return response,
                    };
                    retry.routes_loaded(entry.targets.len());
                    continue;
                }
            };
            call.stop_waiting();
            call.assign_to(&target.load);
            let least = outgoing
                .scheduled()
                .map_or(min_timeout, |run| run.limit + LIMIT_GRACE);
            let limit = entry.invoke_limit().max(least);
            let outcome = {
                let is_uploading = outgoing.source.progress();
                let response = pin!(self.sender.send(target, &entry, rest_at, outgoing));
                let is_progressing = || {
                    is_uploading()
                        || self.job_times.has_job(&entry.function)
                        || self.has_longer_limit(&entry, call.started.elapsed())
                };
                timeout_unless_progressing(is_progressing, response, limit).await
            };
            let Some(outcome) = outcome else {
                return match outgoing
                    .attempts
                    .as_ref()
                    .and_then(|attempts| attempts.delay.as_ref())
                {
                    Some(delay) if delay.waited > limit / 2 => {
                        responses::platform_error(StatusCode::GATEWAY_TIMEOUT, &delay.timeout_message())
                    }
                    _ => responses::timed_out(entry.function.name(), limit),
                };
            };
            if let Some(failure) = classify_failure(&outcome, &entry, min_timeout) {
                let attempt = Attempt {
                    replica: target.replica,
                    replicas: entry.targets.len(),
                    is_short: outgoing.source.is_short(),
                    is_repeatable: outgoing.is_repeatable(),
                };
                if retry.failed(failure, attempt) == Verdict::Retry {
                    target.load.avoid(self.node.now_ms());
                    if let Some(trace) = &outgoing.trace {
                        trace.discard_attempt(match failure {
                            Failure::Refused | Failure::Broken => Step::Retry,
                            Failure::Throttled | Failure::Busy { .. } => Step::Queue,
                            Failure::Moved => Step::Wake,
                        });
                    }
                    continue;
                }
            }
            let name = entry.function.name();
            return match outcome {
                Ok(mut response) => {
                    if let Some(delay) = Delay::take(&mut response.headers) {
                        let has_moved = outgoing
                            .attempts
                            .as_ref()
                            .is_some_and(|attempts| !attempts.tried.is_empty());
                        self.record_delay(&delay, call, &entry, (!has_moved).then_some(target));
                    }
                    outgoing.source.settle();
                    response
                }
                Err(AttemptError::Busy) => responses::all_busy(name, turn_timeout(&entry, min_timeout)),
                Err(AttemptError::Broken) => responses::connection_closed(name),
                Err(AttemptError::Refused | AttemptError::Moved) => responses::unreachable(name),
            };
        }
    }

    /// Whether the function's time limit has grown beyond `elapsed` since `entry` was loaded. An image's limit is known
    /// only once a call has started it.
    #[cold]
    fn has_longer_limit(&self, entry: &Entry, elapsed: Duration) -> bool {
        let table = self.table.load();
        let current = table.find(&entry.function.to_string());
        current.is_some_and(|current| current.invoke_limit() > entry.invoke_limit().max(elapsed))
    }

    /// Credits a wait to the calling function, and steers later calls away from a replica that was blocked.
    fn record_delay(&self, delay: &Delay, call: &Call, entry: &Entry, blocked: Option<&Target>) {
        if let Some(nested) = &call.nested {
            nested.load.work.delays.record(call.started.into(), delay);
        }
        if let Some(target) = blocked
            && delay.obstacle != Obstacle::Starts
            && delay.function == entry.function.name()
        {
            target.load.avoid(self.node.now_ms());
        }
    }

    /// Waits for the event that `wait` describes, then returns the function's current route.
    ///
    /// # Errors
    /// Returns the error response for the client if the wait times out, the client disconnects or the function was
    /// removed.
    async fn wait_for(
        &self,
        wait: Wait,
        call: &mut Call,
        entry: &Entry,
        outgoing: &mut Outgoing,
        changes: &mut Option<Box<Subscription>>,
        min_timeout: Duration,
    ) -> Result<Arc<Entry>, BoxedResponse> {
        let started = Instant::now();
        match wait {
            Wait::Nothing => {}
            Wait::Turn => {
                outgoing.enter(Step::Queue);
                call.stop_waiting();
                let limit = turn_timeout(entry, min_timeout);
                tokio::select! {
                    has_turn = call.wait_for_turn(limit) => if !has_turn {
                        return Err(responses::all_busy(entry.function.name(), limit));
                    },
                    () = outgoing.source.client_left() => return Err(responses::client_disconnected()),
                }
            }
            Wait::Subscribe { was_refused } => {
                let limit = if was_refused {
                    REFUSED_TIMEOUT
                } else {
                    entry.wait_limit()
                };
                *changes = Some(Box::new(Subscription::new(self.table.changes(), limit)));
            }
            Wait::Replica | Wait::AfterRefusal => {
                outgoing.enter(Step::Wait);
                let changes = changes.as_mut().expect("a call subscribes before it waits");
                if wait == Wait::Replica {
                    if let Some(nested) = call.nested.clone() {
                        let deadline = outgoing.attempts.as_ref().and_then(|attempts| attempts.deadline);
                        self.replicas
                            .wait_as_nested(call, &nested, deadline.unwrap_or(changes.deadline), entry)
                            .await?;
                    } else {
                        Box::pin(self.replicas.wait_for_replica(call, changes.deadline, entry)).await?;
                    }
                } else {
                    self.replicas.request_replica(call);
                    let may_retry = changes.changed_or_elapsed(REFUSED_RETRY_DELAY).await;
                    // A failing replica of the latest version stays in the route, even if it has stopped.
                    if entry.since.is_some()
                        && let Some(problem) = self.replicas.ask_problem(entry, started).await
                    {
                        return Err(responses::cannot_run(entry.function.name(), &problem));
                    }
                    if !may_retry {
                        return Err(responses::unreachable(entry.function.name()));
                    }
                }
            }
        }
        headers::deduct_time_left(&mut outgoing.headers, started.elapsed());
        let name = entry.function.to_string();
        let version = headers::requested_version(&outgoing.headers);
        let current = self.table.load().find_for(&name, version).cloned();
        let current = current.ok_or_else(|| responses::unknown_function(&name))?;
        if current.policy.is_some() && current.policy != entry.policy {
            return Err(responses::denied(&entry.function, &Denial::RulesChanged));
        }
        Ok(current)
    }
}

/// Notifies a waiting call when the routes change.
struct Subscription {
    changes: watch::Receiver<()>,
    deadline: Instant,
}

impl Subscription {
    fn new(changes: watch::Receiver<()>, limit: Duration) -> Self {
        Self {
            changes,
            deadline: Instant::now() + limit,
        }
    }

    /// Waits for the next change, for at most `pause`. Returns `false` once the deadline has passed.
    async fn changed_or_elapsed(&mut self, pause: Duration) -> bool {
        let wake_at = self.deadline.min(Instant::now() + pause);
        match timeout_at(wake_at, self.changes.changed()).await {
            Ok(change) => change.is_ok(),
            Err(_) => Instant::now() < self.deadline,
        }
    }
}

/// Returns how long a call may wait while the function is at its concurrency limit. This is the same timeout as for
/// waiting for a replica, regardless of the function's own time limit.
fn turn_timeout(entry: &Entry, min_timeout: Duration) -> Duration {
    entry.wait_limit().max(min_timeout)
}

/// Classifies the outcome of an attempt. Returns `None` if the replica handled the call.
fn classify_failure(
    outcome: &Result<BoxedResponse, AttemptError>,
    entry: &Entry,
    min_timeout: Duration,
) -> Option<Failure> {
    match outcome {
        // A call that has given up waiting for a load has already tried the other replicas.
        Ok(response) if response.headers.contains(DELAY) && response.headers.contains(headers::I18N) => None,
        Err(AttemptError::Moved) => Some(Failure::Moved),
        Ok(response) => responses::is_busy(response).then_some(Failure::Throttled),
        Err(AttemptError::Refused) => Some(Failure::Refused),
        Err(AttemptError::Broken) => Some(Failure::Broken),
        Err(AttemptError::Busy) => Some(Failure::Busy {
            now: Instant::now(),
            limit: turn_timeout(entry, min_timeout),
        }),
    }
}

/// Waits for a response. The time limit restarts if the call is still making progress.
async fn timeout_unless_progressing<F: Future>(
    is_progressing: impl Fn() -> bool,
    mut response: Pin<&mut F>,
    limit: Duration,
) -> Option<F::Output> {
    loop {
        match timeout(limit, response.as_mut()).await {
            Ok(response) => return Some(response),
            Err(_) if is_progressing() => {}
            Err(_) => return None,
        }
    }
}
