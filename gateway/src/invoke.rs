//! Invocations by clients: finds the function, chooses a replica, forwards the request and returns the response.

use std::{
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    time::{Duration, SystemTime},
};

use arc_swap::Guard;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http1::{Headers, name::HOST};
use hyper::body::Incoming;
use tokio::time::{Instant, timeout};

use crate::{
    Body, Caller, Gateway, OverHttps,
    answers::{self, Answer},
    choose::choose,
    counters::Call,
    gateway::Inner,
    headers, last_error, path,
    request::{AttemptError, Outgoing},
    request_body::Source,
    sandbox,
    table::{Entry, ReplicaLocation, Table},
    tunnel,
    waiting::RouteChanges,
};

/// How long a call that every replica refused waits for the leader to notice and to place others: nodes are marked
/// down after 4.5 s, and a replica starts in a few.
const REFUSED_LIMIT: Duration = Duration::from_secs(10);

/// Replicas that are tried before a call waits for new routes: one, and one other.
const ATTEMPTS: u32 = 2;

/// Pause before a replica that refused is tried again although no new routes came: it may have been restarted in
/// place before its absence was noticed.
const REFUSED_PAUSE: Duration = Duration::from_millis(500);

impl Gateway {
    /// Forwards a client's request to a replica and returns its response: `/function/{name}[.{namespace}][/path]`.
    ///
    /// Never fails: errors are responses. The response's body stands for the invocation: dropping it early cancels
    /// the call.
    pub async fn invoke(&self, request: Request<Incoming>, client: SocketAddr) -> Response<Body> {
        let caller = Caller::new(client, request.extensions().get::<OverHttps>().is_some());
        let authority = request.uri().authority().cloned();
        let mut outgoing = Outgoing::from(request);
        if let Some(authority) = authority.filter(|_| !outgoing.headers.contains(HOST)) {
            outgoing.headers.append(HOST, authority.as_str());
        }
        (*self.0.invoke(outgoing, &caller).await).into()
    }

    /// Whether the function in the path of an invocation is served at the port for public functions.
    pub fn is_public(&self, path: &str) -> bool {
        let table = self.0.table.load();
        let called = path::public(path).and_then(|called| table.find(called.function));
        called.is_some_and(|entry| entry.is_public)
    }

    /// Like [`Self::is_public`], but before it says no, it waits for any routes that are on their way. It does so for private and
    /// unknown functions alike, so that outsiders cannot tell them apart.
    ///
    /// # Errors
    /// The response for the client, if this node cannot tell whether its routes are current.
    pub async fn confirm_public(&self, path: &str) -> Result<bool, Box<Response<Body>>> {
        let Some(called) = path::public(path) else {
            return Ok(false);
        };
        match self.0.arrives(called.function, |entry| entry.is_public).await {
            Ok(entry) => Ok(entry.is_some()),
            Err(answer) => Err(Box::new((*answer).into())),
        }
    }

    /// Prepares the headers of a request that is to be invoked later, by [`Gateway::invoke_queued`]; returns those for the
    /// answer that it is queued. What these headers say of other addresses was checked.
    pub fn sign_queued(&self, headers: &mut HeaderMap, client: SocketAddr) -> HeaderMap {
        let (mut request, mut answer) = (Headers::from(&*headers), Headers::default());
        self.0.prepare(&mut request, &Caller::new(client, false), true);
        headers::sign(&request, &mut answer, &self.0.served_by);
        *headers = request.into();
        answer.into()
    }

    /// Forwards a request that was queued to a replica: `/function/{name}[.{namespace}][/path]`. The response has to begin
    /// within `least`, or the function's own limit if that is longer.
    pub async fn invoke_queued(&self, request: Request<Bytes>, least: Duration) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let mut outgoing = Outgoing::new(&parts, Source::Whole(body));
        let answer = self.0.dispatch(self.0.table.load(), &mut outgoing, least);
        (*answer.await).into()
    }
}

impl Inner {
    /// [`Gateway::invoke`], however the request was read.
    pub(crate) async fn invoke(&self, mut outgoing: Outgoing, caller: &Caller) -> Answer {
        let service_worker = sandbox::wants_service_worker(&outgoing.headers);
        // It sends no body, so that few requests are looked at.
        let cron_connector = outgoing.method == Method::POST
            && matches!(outgoing.source, Source::Empty)
            && headers::names_cron_connector(&outgoing.headers);
        let table = self.table.load();
        let is_proxy = table.routes.gateway.trusts(caller.ip);
        self.prepare(&mut outgoing.headers, caller, is_proxy);
        let mut answer = if service_worker {
            answers::no_service_worker()
        } else if cron_connector {
            answers::runs_by_itself()
        } else {
            self.dispatch(table, &mut outgoing, Duration::ZERO).await
        };
        // The type of a 304 would replace that of the cached response.
        if !matches!(
            answer.status,
            StatusCode::SWITCHING_PROTOCOLS | StatusCode::NOT_MODIFIED
        ) {
            headers::give_type(&outgoing.headers, &mut answer.headers);
        }
        sandbox::confine(&mut answer.headers);
        headers::sign(&outgoing.headers, &mut answer.headers, &self.served_by);
        answer
    }

    /// [`headers::prepare`], now.
    fn prepare(&self, request: &mut Headers, caller: &Caller, is_proxy: bool) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let (now, call_id) = (now.unwrap_or_default(), fastrand::u128(..));
        headers::prepare(request, caller, is_proxy, now, call_id, &self.user_agent);
    }

    /// `table` is the present one; `least` is how long the response is waited for in any case.
    async fn dispatch(&self, table: Guard<Arc<Table>>, outgoing: &mut Outgoing, least: Duration) -> Answer {
        let Some(called) = path::public(outgoing.target.as_str()) else {
            return answers::no_such_path();
        };
        let known = table.find(called.function).cloned();
        drop(table);
        let entry = match known {
            Some(entry) => entry,
            None => match Box::pin(self.arrives(called.function, |_| true)).await {
                Ok(Some(entry)) => entry,
                Ok(None) => return answers::unknown_function(called.function),
                Err(answer) => return answer,
            },
        };
        if !is_allowed(&outgoing.method) {
            return answers::method_not_allowed();
        }
        let mut call = Call::begin(entry.counts.clone());
        let most = self.config.max_calls;
        let mut answer = match call.together() > most {
            true => answers::too_many(entry.function.name(), most),
            false => self.carry(&mut call, entry, called.rest, outgoing, least).await,
        };
        call.answered(answer.status);
        if answer.status == StatusCode::SWITCHING_PROTOCOLS {
            let upgrade = outgoing.upgrade.take();
            return tunnel::dig(upgrade, answer, call).unwrap_or_else(|| answers::broken(called.function));
        }
        last_error::overhear(&mut answer, call.counts());
        answer.body.ends_call(call);
        answer
    }

    /// How long a call waits for its turn: as long as for a replica, however long the function's calls may take.
    fn turn_limit(&self, entry: &Entry, least: Duration) -> Duration {
        entry.wait_limit(self.config.wait_limit).max(least)
    }

    /// Tries replicas until one accepts the call; waits for its turn if they take only so many at once, and for a replica
    /// if there is none.
    async fn carry(
        &self,
        call: &mut Call,
        mut entry: Arc<Entry>,
        rest: &str,
        outgoing: &Outgoing,
        least: Duration,
    ) -> Answer {
        let mut refused_by = None;
        let mut refusals = 0;
        let mut news: Option<Box<RouteChanges>> = None;
        // Until when to try replicas that other gateways keep busy.
        let mut busy_until: Option<Instant> = None;
        let mut was_busy = false;
        loop {
            let limit = entry.invoke_limit(self.config.invoke_limit).max(least);
            let has_turn = !entry.is_limited || call.has_turn();
            let found = if has_turn && !was_busy {
                choose(&entry.targets, refused_by, self.now_ms(), |below| {
                    fastrand::usize(..below)
                })
            } else {
                None
            };
            let Some(target) = found.filter(|_| refusals < ATTEMPTS) else {
                match &mut news {
                    _ if std::mem::take(&mut was_busy) => {}
                    _ if !has_turn => {
                        call.wait_no_more();
                        let turn = async {
                            tokio::select! {
                                has_turn = call.wait_for_turn(self.turn_limit(&entry, least)) => Some(has_turn),
                                () = outgoing.source.client_left() => None,
                            }
                        };
                        match Box::pin(turn).await {
                            Some(true) => {}
                            Some(false) => {
                                let limit = self.turn_limit(&entry, least);
                                return answers::all_busy(entry.function.name(), limit);
                            }
                            None => return answers::client_left(),
                        }
                    }
                    // Checks once more after subscribing and before waiting, so that no change is missed in between.
                    None => {
                        let limit = if refusals > 0 {
                            REFUSED_LIMIT
                        } else {
                            entry.wait_limit(self.config.wait_limit)
                        };
                        news = Some(Box::new(RouteChanges::listen(&self.changed, limit)));
                    }
                    Some(news) => {
                        if call.wait() {
                            self.wake.notify_one();
                        }
                        if refusals == 0
                            && let Some(answer) = Box::pin(self.wait(news, &entry)).await
                        {
                            return answer;
                        }
                        if refusals > 0 && !Box::pin(news.came_or_passes(REFUSED_PAUSE)).await {
                            return answers::unreachable(entry.function.name());
                        }
                        refused_by = None;
                        refusals = refusals.min(ATTEMPTS - 1);
                    }
                }
                let name = entry.function.to_string();
                entry = match self.table.load().find(&name) {
                    Some(entry) => entry.clone(),
                    None => return answers::unknown_function(&name),
                };
                if refusals == 0 && entry.targets.len() == 1 {
                    // It was only busy, and there is no other any more.
                    refused_by = None;
                }
                if refusals > 0 && entry.targets.is_empty() {
                    // The leader has noticed as well: from now on the call waits as any other for another replica.
                    (refusals, news) = (0, None);
                }
                continue;
            };
            call.wait_no_more();
            call.go_to(&target.load);
            let answer = pin!(async {
                match &target.place {
                    ReplicaLocation::Here(local) => {
                        self.deliver(target, local.as_ref(), rest, outgoing).await
                    }
                    ReplicaLocation::There(remote) => {
                        self.hand_on(remote, target, &entry, rest, outgoing).await
                    }
                }
            });
            let is_other_left = refusals == 0 && entry.targets.len() > 1;
            match in_time(outgoing, answer, limit).await {
                None => return answers::timed_out(entry.function.name(), limit),
                Some(Ok(answer))
                    if !(headers::is_busy(&answer) && is_other_left && outgoing.source.is_short()) =>
                {
                    outgoing.source.settle();
                    return answer;
                }
                Some(Err(AttemptError::Broken)) if refusals > 0 || !outgoing.is_repeatable() => {
                    return answers::broken(entry.function.name());
                }
                Some(Err(AttemptError::Busy)) => {
                    let (now, limit) = (Instant::now(), self.turn_limit(&entry, least));
                    let is_late = now >= *busy_until.get_or_insert(now + limit);
                    if is_late || !outgoing.source.is_short() {
                        return answers::all_busy(entry.function.name(), limit);
                    }
                    target.load.avoid(self.now_ms());
                    refused_by = Some(target.replica).filter(|_| entry.targets.len() > 1);
                    was_busy = true;
                }
                Some(Ok(_) | Err(AttemptError::Refused | AttemptError::Broken)) => {
                    target.load.avoid(self.now_ms());
                    refused_by = Some(target.replica);
                    refusals += 1;
                }
            }
        }
    }
}

/// Waits for a response up to the time limit, which begins anew with every piece of the request that is sent.
async fn in_time<F: Future>(
    outgoing: &Outgoing,
    mut answer: Pin<&mut F>,
    limit: Duration,
) -> Option<F::Output> {
    loop {
        match timeout(limit, answer.as_mut()).await {
            Ok(answer) => return Some(answer),
            Err(_) if outgoing.source.moved() => {}
            Err(_) => return None,
        }
    }
}

/// Whether functions support this method.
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
    #[expect(unreachable_code, reason = "only the types are looked at")]
    fn what_an_invocation_keeps_while_it_waits_stays_small() {
        fn gateway() -> &'static Gateway {
            unreachable!("only its type is looked at")
        }
        // Such a value is moved several times per call, and each call under way has one. Rare cases belong in a box.
        let sizes = [
            size_of_result(|| gateway().0.invoke(unreachable!(), unreachable!())),
            size_of_result(|| gateway().0.invoke_hop(unreachable!(), unreachable!())),
        ];
        assert!(sizes.iter().all(|size| *size < 2_000), "{sizes:?}");
    }
}
