//! Handles a client's invocation: finds the function, chooses a replica, forwards the request and returns the response.

use std::{
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    time::{Duration, SystemTime},
};

use api::{memory::Obstacle, protection::Denial};
use arc_swap::Guard;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http1::{Headers, name::HOST};
use hyper::body::Incoming;
use tokio::time::{Instant, timeout};

use crate::{
    accept::{
        confine, prepare, private_errors,
        protection::{self, Admitted, Origin, Recognise},
    },
    body::{Body, capture, request_body::Source},
    caller::{Caller, FromFunction, FromOutside, OverHttps},
    count::counters::Call,
    delay::{DELAY, Delay},
    gateway::{Gateway, Inner},
    headers, path,
    request::{AttemptError, Outgoing},
    responses::{self, BoxedResponse},
    route::{
        choose::choose_next,
        retry::{Attempt, Failure, Next, Retry, Verdict, Wait},
    },
    send::tunnel,
    table::{Entry, ReplicaLocation, Table, Target},
    timeline::{Step, Trace},
    wake::{nested, waiting::RouteChanges},
};

/// How long a call waits for new replicas after every existing replica has refused it. This allows 4.5 s for the leader
/// to mark a node as down, and a few seconds for a replica to start.
const REFUSED_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before retrying a replica that refused a call, even if the routes have not changed. The replica may have
/// restarted before the leader noticed the failure.
const REFUSED_RETRY_DELAY: Duration = Duration::from_millis(500);

impl Gateway {
    /// Forwards a client's request for `/function/{name}[.{namespace}][/path]` to a replica, and returns the response.
    ///
    /// Errors are returned as responses. Dropping the response body early cancels the call.
    pub async fn invoke(&self, request: Request<Incoming>, client: SocketAddr) -> Response<Body> {
        self.invoke_from(request, client, &|| None).await
    }

    /// Like [`Self::invoke`], for a client that may itself be a function on this node. `recognise` identifies that
    /// calling function, and is used only if the called function is protected.
    pub async fn invoke_from(
        &self,
        request: Request<Incoming>,
        client: SocketAddr,
        recognise: Recognise<'_>,
    ) -> Response<Body> {
        let extensions = request.extensions();
        let mut caller = Caller::new(client, extensions.get::<OverHttps>().is_some())
            .outside(extensions.get::<FromOutside>().is_some());
        let function = extensions.get::<FromFunction>().map(|from| from.0.clone());
        caller.function.clone_from(&function);
        let recognise = || function.clone().or_else(recognise);
        let authority = request.uri().authority().cloned();
        let mut outgoing = Outgoing::from(request);
        if let Some(authority) = authority.filter(|_| !outgoing.headers.contains(HOST)) {
            outgoing.headers.append(HOST, authority.as_str());
        }
        (*self.0.invoke(outgoing, &caller, &recognise).await).into()
    }

    /// Returns whether the function that `path` invokes is served on the public port.
    pub fn is_public(&self, path: &str) -> bool {
        let table = self.0.table.load();
        let called = path::parse_public(path).and_then(|called| table.find(called.function));
        called.is_some_and(|entry| entry.is_public)
    }

    /// Like [`Self::is_public`], but waits for pending routes before returning `false`. Private and unknown functions
    /// are treated alike, so that outsiders cannot distinguish them.
    ///
    /// # Errors
    /// Returns the response for the client if this node cannot confirm that its routes are current.
    pub async fn confirm_public(&self, path: &str) -> Result<bool, Box<Response<Body>>> {
        let Some(called) = path::parse_public(path) else {
            return Ok(false);
        };
        match self
            .0
            .wait_for_function(called.function, |entry| entry.is_public)
            .await
        {
            Ok(entry) => Ok(entry.is_some()),
            Err(response) => Err(Box::new((*response).into())),
        }
    }

    /// Prepares a request's headers for [`Gateway::invoke_queued`]. Returns the response headers that confirm to the
    /// client that the call was queued. The caller must already have checked the forwarding headers.
    pub fn sign_queued(&self, headers: &mut HeaderMap, client: SocketAddr) -> HeaderMap {
        let (mut request, mut response) = (Headers::from(&*headers), Headers::default());
        self.0.prepare(&mut request, &Caller::new(client, false), true);
        prepare::add_response_headers(&request, &mut response, &self.0.served_by);
        *headers = request.into();
        response.into()
    }

    /// Forwards a queued request for `/function/{name}[.{namespace}][/path]` to a replica. The response must start
    /// within `min_timeout`, or within the function's own limit if that is longer.
    pub async fn invoke_queued(&self, request: Request<Bytes>, min_timeout: Duration) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let mut outgoing = Outgoing::new(&parts, Source::Whole(body));
        // A queued call outlives the call that queued it, so it does not inherit that call's deadline.
        outgoing.headers.remove(&[headers::TIME_LEFT]);
        let origin = Origin::Queue(
            parts
                .extensions
                .get::<Admitted>()
                .map(|admitted| admitted.0.as_str()),
        );
        let response = self
            .0
            .dispatch(self.0.table.load(), &mut outgoing, origin, min_timeout);
        (*response.await).into()
    }
}

impl Inner {
    /// Implements [`Gateway::invoke`] for requests from both hyper and the fast path.
    pub(crate) async fn invoke(
        &self,
        mut outgoing: Outgoing,
        caller: &Caller,
        recognise: Recognise<'_>,
    ) -> BoxedResponse {
        let service_worker = confine::wants_service_worker(&outgoing.headers);
        // The cron connector sends only empty POST requests. Checking for that first spares most requests the header
        // look-up.
        let cron_connector = outgoing.method == Method::POST
            && matches!(outgoing.source, Source::Empty)
            && headers::is_from_cron_connector(&outgoing.headers);
        let table = self.table.load();
        let is_proxy = table.routes.gateway.trusts(caller.ip);
        self.prepare(&mut outgoing.headers, caller, is_proxy);
        if outgoing.headers.contains(headers::TRACEPARENT) && !caller.is_outside {
            outgoing.trace = Trace::for_call(self, &mut outgoing.headers);
        }
        let error_key = private_errors::take_key(&mut outgoing.headers);
        let mut response = if service_worker {
            responses::no_service_worker()
        } else if cron_connector {
            responses::cron_connector_notice()
        } else {
            self.dispatch(
                table,
                &mut outgoing,
                Origin::Client(caller, recognise),
                Duration::ZERO,
            )
            .await
        };
        if private_errors::reveals_error(response.status, &response.headers) {
            response = Box::pin(self.hide_error(response, outgoing.target.as_str(), caller, error_key)).await;
        }
        // A content type on a 304 would replace the cached response's content type.
        if !matches!(
            response.status,
            StatusCode::SWITCHING_PROTOCOLS | StatusCode::NOT_MODIFIED
        ) {
            prepare::set_default_content_type(&outgoing.headers, &mut response.headers);
        }
        confine::confine_response(&mut response.headers);
        prepare::add_response_headers(&outgoing.headers, &mut response.headers, &self.served_by);
        if let Some(trace) = outgoing.trace.take() {
            trace.report_to_client(&mut response);
        }
        response
    }

    /// Calls [`prepare::prepare`] with the current time and a random call id.
    pub(crate) fn prepare(&self, request: &mut Headers, caller: &Caller, is_proxy: bool) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let (now, call_id) = (now.unwrap_or_default(), fastrand::u128(..));
        prepare::prepare(request, caller, is_proxy, now, call_id, &self.user_agent);
    }

    /// Routes a call using the current `table`, allowing at least `min_timeout` for the response.
    async fn dispatch(
        &self,
        table: Guard<Arc<Table>>,
        outgoing: &mut Outgoing,
        origin: Origin<'_>,
        min_timeout: Duration,
    ) -> BoxedResponse {
        self.job_limit.set_header(&mut outgoing.headers);
        let Some(called) = path::parse_public(outgoing.target.as_str()) else {
            return responses::no_such_path();
        };
        let known = table.find(called.function).cloned();
        let nested = match origin {
            Origin::Client(caller, _) => nested::recognise(&table, caller.ip, caller.function.as_ref()),
            Origin::Queue(_) => None,
        };
        drop(table);
        let mut entry = match known {
            Some(entry) => entry,
            None => match Box::pin(self.wait_for_function(called.function, |_| true)).await {
                Ok(Some(entry)) => entry,
                Ok(None) => return responses::unknown_function(called.function),
                Err(response) => return response,
            },
        };
        if let Some(trace) = &outgoing.trace {
            trace.set_function(&entry.function);
        }
        if entry.policy.is_none() {
            outgoing.headers.remove(&protection::RESERVED);
        } else if !self.admits_token(&entry, origin, &mut outgoing.headers) {
            entry = match Box::pin(self.admit(entry, origin, &mut outgoing.headers)).await {
                Ok(entry) => entry,
                Err(response) => return response,
            };
        }
        if !is_allowed(&outgoing.method) {
            return responses::method_not_allowed();
        }
        let mut call = Call::start(entry.counts.clone());
        let max_calls = self.config.max_calls;
        let mut response = if call.concurrent_calls() > max_calls {
            if nested.is_some_and(|nested| nested.load.work.delays.was_recursive(Duration::ZERO)) {
                responses::too_many_recursive_calls(entry.function.name(), max_calls)
            } else {
                responses::too_many_calls(entry.function.name(), max_calls)
            }
        } else {
            let rest_at = outgoing.target.as_str().len() - called.rest.len();
            if let Some(nested) = nested {
                call.nested = Some(nested.clone());
                Box::pin(self.nest(nested, &entry, outgoing)).await;
            }
            self.send_with_retries(&mut call, entry, rest_at, outgoing, min_timeout)
                .await
        };
        call.set_status(response.status);
        if response.status == StatusCode::SWITCHING_PROTOCOLS {
            let upgrade = outgoing.upgrade.take();
            return tunnel::open(upgrade, response, call).unwrap_or_else(|| {
                let called = path::parse_public(outgoing.target.as_str());
                responses::connection_closed(called.map_or("", |called| called.function))
            });
        }
        capture::capture(&mut response, call.counts());
        response.body.attach_call(call);
        response
    }

    /// Sends the call to replicas until one accepts it or [`Retry`] gives up. `rest_at` is the offset in the request
    /// target just after the function's name.
    async fn send_with_retries(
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
            let has_turn = !entry.is_limited || call.has_turn();
            let pick = |skip| choose_next(&entry.targets, outgoing.attempts.as_deref(), skip, self.now_ms());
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
            let limit = entry.invoke_limit().max(min_timeout);
            let outcome = {
                let is_uploading = outgoing.source.progress();
                let response = pin!(async {
                    match &target.location {
                        ReplicaLocation::Local(_) => {
                            self.deliver(target, Some(&entry.function), rest_at, outgoing)
                                .await
                        }
                        ReplicaLocation::Remote(remote) => {
                            self.forward_to_node(remote, target, &entry, rest_at, outgoing)
                                .await
                        }
                    }
                });
                let is_progressing = || {
                    is_uploading()
                        || self.job_callers.contains(&entry.function)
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
                    target.load.avoid(self.now_ms());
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
            target.load.avoid(self.now_ms());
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
        changes: &mut Option<Box<RouteChanges>>,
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
                *changes = Some(Box::new(RouteChanges::subscribe(&self.changed, limit)));
            }
            Wait::Replica | Wait::AfterRefusal => {
                outgoing.enter(Step::Wait);
                let changes = changes.as_mut().expect("a call subscribes before it waits");
                if wait == Wait::Replica {
                    if let Some(nested) = call.nested.clone() {
                        let deadline = outgoing.attempts.as_ref().and_then(|attempts| attempts.deadline);
                        self.wait_as_nested(call, &nested, deadline.unwrap_or(changes.deadline), entry)
                            .await?;
                    } else {
                        Box::pin(self.wait_for_replica(call, changes.deadline, entry)).await?;
                    }
                } else {
                    self.request_replica(call);
                    if !changes.changed_or_elapsed(REFUSED_RETRY_DELAY).await {
                        return Err(responses::unreachable(entry.function.name()));
                    }
                }
            }
        }
        headers::deduct_time_left(&mut outgoing.headers, started.elapsed());
        let name = entry.function.to_string();
        let current = self.table.load().find(&name).cloned();
        let current = current.ok_or_else(|| responses::unknown_function(&name))?;
        if current.policy.is_some() && current.policy != entry.policy {
            return Err(protection::refuse(&entry.function, &Denial::RulesChanged));
        }
        Ok(current)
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

/// Returns whether functions support this method.
fn is_allowed(method: &Method) -> bool {
    matches!(
        *method,
        Method::GET
            | Method::POST
            | Method::PUT
            | Method::PATCH
            | Method::DELETE
            | Method::OPTIONS
            | Method::HEAD
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size_of_result<T>(_: impl FnOnce() -> T) -> usize {
        size_of::<T>()
    }

    #[test]
    #[expect(unreachable_code, reason = "only the types are used")]
    fn invocation_futures_stay_small() {
        fn gateway() -> &'static Gateway {
            unreachable!("only the type is used")
        }
        // Each call in flight has one of these futures, and moves it several times. If a future grows too large, box
        // its rarely used branches.
        let sizes = [
            size_of_result(|| gateway().0.invoke(unreachable!(), unreachable!(), unreachable!())),
            size_of_result(|| gateway().0.invoke_hop(unreachable!(), unreachable!())),
        ];
        assert!(sizes.iter().all(|size| *size < 2_000), "{sizes:?}");
    }
}
