//! Recognises nested calls, which are those that a busy local replica makes.

use std::{
    net::IpAddr,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use api::FunctionName;
use http1::Name;
use tokio::time::Instant;

use crate::{
    count::nested_call::NestedCall,
    headers,
    job_times::JobTimes,
    policy::{call_depth, load_limit},
    request::Outgoing,
    table::{Entry, Table, shared::SharedTable},
};

/// The time that a watchdog adds to the deadline that it passes to nested calls.
const WATCHDOG_MARGIN: Duration = Duration::from_secs(1);

/// The length of a chain of `bramble.call`s. Any client can send it, so it may only lower a depth.
const CLAIMED_DEPTH: Name = Name::new("x-bramble-depth");

/// Returns a guard if `client`, or else `function`, is a busy local replica.
pub(crate) fn recognise(
    table: &Table,
    client: IpAddr,
    function: Option<&FunctionName>,
) -> Option<Arc<NestedCall>> {
    let caller = table.replica_at(client).or_else(|| {
        let function = function?;
        table
            .local_replicas()
            .find(|target| target.load.function.get() == Some(function) && target.load.local_in_flight() > 0)
    })?;
    let depth = call_depth(Some(&caller.load.work.activity()));
    (depth > 0).then(|| NestedCall::start(caller.replica, caller.load.clone(), depth))
}

/// Marks a call to `callee` as nested, and limits its waiting to the time that its caller has left.
pub(crate) async fn nest(
    table: &SharedTable,
    job_times: &JobTimes,
    nested: Arc<NestedCall>,
    callee: &Entry,
    outgoing: &mut Outgoing,
) {
    let load = &nested.load;
    let is_itself = load.function.get() == Some(&callee.function);
    // Otherwise, overlapping calls that each call their own function once would look like one ever longer chain.
    let depth = match headers::number::<u8>(&outgoing.headers, CLAIMED_DEPTH) {
        Some(claimed) if is_itself => claimed.clamp(1, nested.depth),
        _ => nested.depth,
    };
    load.work.delays.start_calling(&callee.function, depth, is_itself);
    let may_wait = callee.targets.is_empty() || callee.targets.iter().any(|target| target.loaded().is_none());
    let left = match headers::time_left(&outgoing.headers) {
        Some(left) => left.checked_sub(WATCHDOG_MARGIN),
        None if may_wait => time_left(table, job_times, &nested).await,
        None => None,
    };
    let attempts = outgoing.attempts.get_or_insert_default();
    if left.is_some() {
        attempts.deadline = Some(Instant::now() + load_limit(callee.wait_limit(), left));
    }
    attempts.depth = depth;
    attempts.nested = Some(nested);
}

/// Returns the time left for the caller's newest call, since a plain request does not say which call made it.
async fn time_left(table: &SharedTable, job_times: &JobTimes, nested: &NestedCall) -> Option<Duration> {
    let function = nested.load.function.get()?;
    let work = &nested.load.work;
    if work.runs.load(Relaxed) > 0 || work.scheduled.load(Relaxed) > 0 || job_times.has_job(function) {
        return None;
    }
    let configured = table.load().routes.functions.get(function)?.limit_s;
    let limit = match configured {
        Some(seconds) => Duration::from_secs(seconds.into()),
        None => {
            let local = table.load().local_replica(nested.caller)?.loaded()?.clone();
            local.time_limit().await?
        }
    };
    limit.checked_sub(work.last_sent.elapsed()?)
}
