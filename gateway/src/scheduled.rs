//! Follows the scheduled runs on this node's replicas, so that a leader that has lost one can ask whether it is still
//! going.
//!
//! A run has ended when its response has. If the response is missing, incomplete or a timeout, the handler may continue.
//! Bramble's watchdog then reports when it ends, and any other server is allowed the run's time limit once more.

use std::{
    collections::{BTreeSet, VecDeque},
    pin::Pin,
    sync::{Arc, Weak, atomic::Ordering::SeqCst},
    task::{Context, Poll, ready},
    time::Duration,
};

use api::{
    ReplicaId,
    memory::tuning::HANDLER_POLL,
    queue::runs::{LIMIT_GRACE, Progress, ProgressRequest},
};
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use http_body::{Body as HttpBody, Frame, SizeHint};
use http1::Name;
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    time::{Instant, sleep},
};
use transport::BoxError;

use crate::{
    body::Body,
    connections::local::{Local, LocalError},
    count::activity::ReplicaLoad,
    headers::{I18N, INTERNAL},
    responses::{self, BoxedResponse},
    scheduled_call::ScheduledCall,
    table::{Target, shared::SharedTable},
};

/// The number of runs that are remembered after they have ended.
const MAX_ENDED: usize = 512;

/// Watchdogs add this header to the responses of their functions, and not to their own refusals.
const DURATION: Name = Name::new("x-duration-seconds");

/// Returns whether a response proves that the call never reached the function.
pub fn was_not_run(status: StatusCode, headers: &HeaderMap) -> bool {
    // Only gateways can set `I18N`, so a function that passes on the response to its own call cannot cause a repeat.
    if headers.contains_key(I18N.as_str()) {
        return !matches!(status, StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT);
    }
    let source = headers.get(INTERNAL.as_str());
    status == StatusCode::TOO_MANY_REQUESTS
        && source.is_some_and(|source| source.as_bytes() == responses::LIMITER)
        && !headers.contains_key(DURATION.as_str())
}

/// What this node knows about a scheduled run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunSighting {
    /// The run's progress on this node's replicas.
    pub progress: Progress,
    /// Whether this node's controller has started the run, and is going to record its result.
    pub is_claimed: bool,
    /// The replica that received the run, and how long ago.
    pub sent: Option<(ReplicaId, Duration)>,
}

/// The scheduled runs that have reached this node since it started.
#[derive(Debug)]
pub(crate) struct ScheduledRuns {
    table: Arc<SharedTable>,
    /// Oldest first.
    seen: Mutex<VecDeque<Seen>>,
    claims: Mutex<BTreeSet<u32>>,
}

#[derive(Debug)]
struct Seen {
    key: u32,
    replica: ReplicaId,
    at: Instant,
    going: Weak<Going>,
}

/// Keeps a replica busy for as long as a run is going.
#[derive(Debug)]
struct Going(Arc<ReplicaLoad>);

impl Going {
    fn start(load: &Arc<ReplicaLoad>) -> Arc<Self> {
        load.work.scheduled.fetch_add(1, SeqCst);
        Arc::new(Self(load.clone()))
    }
}

impl Drop for Going {
    fn drop(&mut self) {
        self.0.work.end_scheduled();
    }
}

impl ScheduledRuns {
    pub(crate) fn new(table: Arc<SharedTable>) -> Self {
        Self {
            table,
            seen: Mutex::default(),
            claims: Mutex::default(),
        }
    }

    pub(crate) fn set_claims(&self, keys: BTreeSet<u32>) {
        *self.claims.lock() = keys;
    }

    /// Starts to follow a run that is about to be sent to `local`.
    #[cold]
    pub(crate) fn follow(
        self: &Arc<Self>,
        call: ScheduledCall,
        target: &Target,
        local: &Arc<Local>,
    ) -> Box<Run> {
        let going = Going::start(&target.load);
        let mut seen = self.seen.lock();
        if seen.len() >= MAX_ENDED
            && let Some(oldest) = seen.iter().position(|run| run.going.strong_count() == 0)
        {
            seen.remove(oldest);
        }
        seen.push_back(Seen {
            key: call.key,
            replica: target.replica,
            at: Instant::now(),
            going: Arc::downgrade(&going),
        });
        Box::new(Run {
            runs: self.clone(),
            call,
            local: local.clone(),
            going,
            is_answered: false,
            is_over: false,
        })
    }

    pub(crate) async fn find(&self, request: &ProgressRequest) -> RunSighting {
        // Read the claim first, because it covers the time before the run arrives.
        let is_claimed = self.claims.lock().contains(&request.key);
        let found = {
            let seen = self.seen.lock();
            let run = seen.iter().rfind(|run| run.key == request.key);
            run.map(|run| (run.going.strong_count() > 0, (run.replica, run.at.elapsed())))
        };
        let progress = match found {
            Some((true, _)) => Progress::Going,
            Some((false, _)) => Progress::Ended,
            None => self.ask_replicas(request).await,
        };
        RunSighting {
            progress,
            is_claimed,
            sent: found.map(|(_, sent)| sent),
        }
    }

    /// Looks for a run that began before this gateway did.
    async fn ask_replicas(&self, request: &ProgressRequest) -> Progress {
        let mut progress = Progress::Absent;
        for replica in &request.replicas {
            let Some(target) = self.table.load().local_replica(*replica).cloned() else {
                progress = Progress::Unsure;
                continue;
            };
            // A replica is neither frozen nor unloaded while it may have a run from before the restart.
            let Some(local) = target.loaded().filter(|_| !target.load.gate.is_closed()) else {
                continue;
            };
            match is_running(local, request.has_watchdog).await {
                Some(false) => {}
                // The watchdog may be counting another run.
                Some(true) if target.load.work.scheduled.load(SeqCst) == 0 => return Progress::Going,
                _ => progress = Progress::Unsure,
            }
        }
        progress
    }
}

/// Returns whether a replica has a scheduled run, or `None` if it cannot tell.
async fn is_running(local: &Local, has_watchdog: bool) -> Option<bool> {
    if local.is_retired() {
        return Some(false);
    }
    if !has_watchdog {
        return None;
    }
    match local.scheduled_handlers().await {
        Ok(handlers) => handlers.map(|handlers| handlers > 0),
        Err(LocalError::Refused { source, .. }) if source.kind() == std::io::ErrorKind::ConnectionRefused => {
            Some(false)
        }
        Err(_) => None,
    }
}

/// A run that is being sent to a local replica. If this is dropped before the run is known to be over, the run counts as
/// going until it is.
#[derive(Debug)]
pub(crate) struct Run {
    runs: Arc<ScheduledRuns>,
    call: ScheduledCall,
    local: Arc<Local>,
    going: Arc<Going>,
    /// Whether the function is sending a response of its own.
    is_answered: bool,
    is_over: bool,
}

impl Run {
    /// Records how the replica has reacted.
    pub(crate) fn record(&mut self, result: &mut Result<BoxedResponse, LocalError>) {
        let was_refused = match result {
            Ok(response) => {
                // The function has run, even if it passes on a refusal that it has received.
                if response.status == StatusCode::TOO_MANY_REQUESTS && response.headers.contains(DURATION) {
                    response.headers.remove(&[INTERNAL]);
                }
                self.is_answered = response.status != StatusCode::GATEWAY_TIMEOUT;
                responses::is_busy(response)
            }
            Err(error) => matches!(error, LocalError::Refused { .. } | LocalError::Retired),
        };
        if was_refused {
            self.is_over = true;
            self.runs.seen.lock().retain(|run| run.key != self.call.key);
        }
    }

    /// Returns a body that ends the run when `body` ends.
    pub(crate) fn attach(mut self: Box<Self>, body: Body) -> Body {
        self.is_over |= self.is_answered && body.is_end_stream();
        Body::other(RunBody { body, run: self })
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let Some(runtime) = Handle::try_current().ok().filter(|_| !self.is_over) else {
            return;
        };
        let (table, local, going, call) = (
            self.runs.table.clone(),
            self.local.clone(),
            self.going.clone(),
            self.call,
        );
        runtime.spawn(async move {
            let (lost, function) = (Instant::now(), going.0.function.get());
            let is_removed =
                || function.is_some_and(|name| !table.load().routes.functions.contains_key(name));
            while lost.elapsed() < call.limit + LIMIT_GRACE
                && !is_removed()
                && is_running(&local, call.has_watchdog).await != Some(false)
            {
                sleep(HANDLER_POLL).await;
            }
        });
    }
}

struct RunBody {
    body: Body,
    run: Box<Run>,
}

impl HttpBody for RunBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if matches!(frame, Some(Err(_))) {
            self.run.is_answered = false;
        }
        if self.run.is_answered && (frame.is_none() || self.body.is_end_stream()) {
            self.run.is_over = true;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headers::tests::map;

    #[test]
    fn only_refusals_by_a_gateway_or_a_limiter_prove_that_a_call_did_not_run() {
        let proves = |response: BoxedResponse| was_not_run(response.status, &response.headers.clone().into());
        let second = Duration::from_secs(1);
        assert!(proves(responses::no_replica("env", second, None)));
        assert!(proves(responses::unreachable("env")));
        assert!(proves(responses::all_busy("env", second)));
        assert!(!proves(responses::connection_closed("env")));
        assert!(!proves(responses::timed_out("env", second)));

        let limiter = ("x-openfaas-internal", "faas-middleware");
        let busy = StatusCode::TOO_MANY_REQUESTS;
        assert!(was_not_run(busy, &map(&[limiter])));
        assert!(!was_not_run(busy, &map(&[])));
        assert!(!was_not_run(busy, &map(&[limiter, ("x-duration-seconds", "1")])));
        let passed_on = map(&[("x-openfaas-internal", "gateway")]);
        assert!(!was_not_run(StatusCode::SERVICE_UNAVAILABLE, &passed_on));
    }
}
