//! Connects a console run to a local replica. The run counts as a call, which keeps its function awake.
//!
//! A trial only needs its replica loaded, and does not count.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use api::{FunctionName, ReplicaId};
use http::{HeaderMap, Request, StatusCode, header};
use hyper::{client::conn::http1::handshake, upgrade::Upgraded};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

use crate::{
    attempts::Attempts,
    body::{Body, read_start, request_body::Source},
    connections::local::LocalError,
    count::{activity::LocalCall, counters::Call, last_error::describe_failure},
    headers::TASK,
    request::Outgoing,
    send::Sender,
    table::shared::SharedTable,
    wake::loading::LoadWaits,
};

/// The HTTP upgrade protocol that a watchdog switches to for a console run.
const PROTOCOL: &str = "bramble-run";

/// The path at which a watchdog responds without running any code.
const HEALTH_PATH: &str = "/_/health";

/// A console run in progress.
#[derive(Debug)]
pub struct RunCall {
    call: Call,
    local_call: LocalCall,
}

impl RunCall {
    /// Records the run's result. A `failure` has the headers and body that a failed call would have had.
    pub fn finish(mut self, failure: Option<(HeaderMap, String)>) {
        let Some((headers, body)) = failure else {
            return self.call.set_status(StatusCode::OK);
        };
        let (status, counts) = (StatusCode::INTERNAL_SERVER_ERROR, self.call.counts());
        let error = describe_failure(status, &headers, body.as_bytes());
        counts.last_error.record(error, counts.succeeded());
        self.call.set_status(status);
    }
}

impl Drop for RunCall {
    fn drop(&mut self) {
        self.local_call.load.work.runs.fetch_sub(1, Relaxed);
    }
}

/// Wakes the local `replica` and opens the connection for a run.
pub(crate) async fn open(
    table: &SharedTable,
    loads: &LoadWaits,
    function: &FunctionName,
    replica: ReplicaId,
    version: u64,
    wake_timeout: Duration,
) -> Option<(TokioIo<Upgraded>, RunCall)> {
    let counts = table.load().find(&function.to_string())?.counts.clone();
    let target = table.load().local_replica(replica)?.clone();
    let mut local_call = LocalCall::start(target.load.clone(), 0);
    let mut attempts = Attempts {
        version: Some(version),
        ..Attempts::default()
    };
    let (stream, local) = loop {
        let local = timeout(
            wake_timeout,
            loads.wait_for_load(&target, function, &mut attempts, false),
        )
        .await
        .ok()?
        .ok()?;
        match local.connect().await {
            Err(LocalError::Retired) => {}
            connected => break (connected.ok()?, local),
        }
    };
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await.ok()?;
    tokio::spawn(connection.with_upgrades());
    // Clients cannot forge this request, because they cannot send the task header. The health path is used so that
    // a watchdog without consoles responds without running any code.
    let request = Request::get(HEALTH_PATH)
        .header(header::HOST, &local.host)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, PROTOCOL)
        .header(TASK.as_str(), version)
        .body(Body::empty());
    let response = sender.send_request(request.ok()?).await.ok()?;
    let upgraded = hyper::upgrade::on(response).await.ok()?;
    // The watchdog stops a run when its connection closes.
    local_call.finish();
    target.load.work.runs.fetch_add(1, Relaxed);
    let mut call = Call::start(counts);
    call.assign_to(&target.load);
    Some((TokioIo::new(upgraded), RunCall { call, local_call }))
}

/// Has `replica` loaded or thawed, on whichever node, by asking its watchdog for its health.
pub(crate) async fn load(
    table: &SharedTable,
    sender: &Sender,
    function: &FunctionName,
    replica: ReplicaId,
) -> Option<()> {
    let entry = table
        .load()
        .find_for(&function.to_string(), Some(u64::MAX))?
        .clone();
    let target = entry.targets.iter().find(|target| target.replica == replica)?;
    let (parts, ()) = Request::get(HEALTH_PATH).body(()).ok()?.into_parts();
    let mut outgoing = Outgoing::new(&parts, Source::Empty);
    let response = sender.send(target, &entry, 0, &mut outgoing).await.ok()?;
    // An unread response would count as an abandoned call.
    read_start(response.body).await;
    Some(())
}
