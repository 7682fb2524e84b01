//! Hosts the console runs of this node's replicas. The controller has authorised each request.
//!
//! | Module | Purpose |
//! | --- | --- |
//! | `lifecycle` | takes a run from its start to its result |
//! | `run`, `backlog` | serve its client |
//! | `session`, `check_files` | talk to its replica's watchdog |
//! | `call_files` | keeps the files of an ordinary call in the same way |

mod backlog;
mod call_files;
mod check_files;
mod lifecycle;
mod run;
mod session;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use api::{
    Message, Reason, ReplicaId,
    encoding::versioned::decode,
    message,
    runs::{CheckRun, MAX_REQUEST_BYTES, NewRun, NodeRequest, Operation, RunKey, RunLimits, not_found},
};
use bytes::Bytes;
use gateway::{Body, Gateway};
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use transport::{Client, frames, read_body};

use crate::{
    files::{RunFileSaver, sources::SourceCode},
    replicas::{handles::SharedReplicas, runs::SetPriority},
};
use lifecycle::Lifecycle;
use run::{CLIENT_TIMEOUT, Run};

/// The maximum number of runs on one node, including finished runs whose clients may still reconnect.
const MAX_RUNS: usize = 64;

/// How long one attempt to start a console run waits for a sleeping replica to wake. This is shorter than the leader's
/// reservation for the run.
const WAKE_TIMEOUT: Duration = Duration::from_secs(8);

type Refusal = (StatusCode, Message);

/// The parts of the agent that console runs depend on.
pub(crate) struct Host {
    pub(crate) gateway: Gateway,
    pub(crate) client: Client,
    pub(crate) bulk: Client,
    pub(crate) keeper: RunFileSaver,
    pub(crate) source_code: SourceCode,
    pub(crate) replicas: SharedReplicas,
    pub(crate) set_priority: SetPriority,
    pub(crate) stop: CancellationToken,
}

/// This node's console runs. Clones share them.
#[derive(Clone, Default)]
pub struct Runs {
    host: Arc<OnceLock<Arc<Host>>>,
    all: Arc<Mutex<BTreeMap<RunKey, Arc<Run>>>>,
}

impl fmt::Debug for Runs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runs").finish_non_exhaustive()
    }
}

impl Runs {
    pub(crate) fn set_host(&self, host: Host) {
        _ = self.host.set(Arc::new(host));
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<RunKey, Arc<Run>>> {
        self.all.lock()
    }

    /// Handles a controller's [`NodeRequest`].
    pub async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        self.handle(request).await.unwrap_or_else(|(status, message)| {
            let json = serde_json::to_vec(&Reason::from(message)).unwrap_or_default();
            let mut response = Response::new(Body::from(Bytes::from(json)));
            *response.status_mut() = status;
            response
        })
    }

    async fn handle(&self, mut request: Request<Incoming>) -> Result<Response<Body>, Refusal> {
        let upgrade = hyper::upgrade::on(&mut request);
        let body = read_body(request.into_body(), 2 * MAX_REQUEST_BYTES).await;
        let body = body.unwrap_or_default();
        let (head, input) = body.split_at(
            body.iter()
                .position(|byte| *byte == b'\n')
                .map_or(0, |end| end + 1),
        );
        let NodeRequest { key, operation } =
            decode(head).map_err(|error| (StatusCode::BAD_REQUEST, Message::from(error.to_string())))?;
        let found = self
            .all()
            .get(&key)
            .cloned()
            .ok_or_else(|| (StatusCode::NOT_FOUND, not_found()));
        match operation {
            Operation::Start {
                replica,
                run,
                limits,
                check,
            } => self.start(key, replica, run, limits, check).await?,
            Operation::Input { sequence } => found?.input(sequence, input).await?,
            Operation::Stop => found?.stop(None),
            Operation::Follow { from } => {
                let run = found?;
                tokio::spawn(async move {
                    if let Ok(client) = upgrade.await {
                        run.follow(from, TokioIo::new(client)).await;
                    }
                });
                return Ok(frames::accept(Body::empty()));
            }
        }
        Ok(Response::new(Body::empty()))
    }

    async fn start(
        &self,
        key: RunKey,
        replica: ReplicaId,
        request: NewRun,
        limits: RunLimits,
        check: Option<Box<CheckRun>>,
    ) -> Result<(), Refusal> {
        // The controller retries the request when it receives 425 Too Early.
        let not_ready = || (StatusCode::TOO_EARLY, Message::default());
        let host = self.host.get().ok_or_else(not_ready)?.clone();
        let opened = timeout(
            WAKE_TIMEOUT,
            host.gateway.open_run(
                &key.function,
                replica,
                request.version.unwrap_or_default(),
                WAKE_TIMEOUT,
            ),
        )
        .await;
        let (watchdog, call) = opened.ok().flatten().ok_or_else(not_ready)?;
        let (run, input) = Run::new();
        let (run, runs) = (Arc::new(run), self.clone());
        self.insert(&key, &run)?;
        tokio::spawn(host.stop.clone().run_until_cancelled_owned(async move {
            let lifecycle = Lifecycle {
                host,
                run,
                key: key.clone(),
                replica,
                request,
                limits,
                check,
            };
            Box::pin(lifecycle.execute(watchdog, call, input)).await;
            drop(lifecycle);
            sleep(CLIENT_TIMEOUT).await;
            remove_run(&mut runs.all(), &key);
        }));
        Ok(())
    }

    fn insert(&self, key: &RunKey, run: &Arc<Run>) -> Result<(), Refusal> {
        let mut all = self.all();
        if all.len() >= MAX_RUNS {
            let ended = all.iter().filter(|(_, run)| run.has_ended());
            let Some((oldest, _)) = ended.min_by_key(|(_, run)| run.state.borrow().last_contact) else {
                let text = message!(
                    "runs.node-full",
                    "the function's Pi is already running {limit} programs; try again when one has finished",
                    limit = MAX_RUNS
                );
                return Err((StatusCode::TOO_MANY_REQUESTS, text));
            };
            let oldest = oldest.clone();
            remove_run(&mut all, &oldest);
        }
        all.insert(key.clone(), run.clone());
        Ok(())
    }
}

fn remove_run(all: &mut BTreeMap<RunKey, Arc<Run>>, key: &RunKey) {
    if let Some(run) = all.remove(key) {
        run.state.borrow().follower.cancel();
    }
}
