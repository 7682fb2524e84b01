//! Authorises console runs, and forwards requests to the node that hosts each run. `cluster::runs` makes the decisions,
//! and `agent::runs` executes the programs.

mod checks;
mod http;
mod observe;
mod start;
mod trials;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use ::http::{Request, Response, StatusCode};
use api::{
    FunctionName, NodeId, Reason, ToMessage as _,
    encoding::versioned::{decode, encode},
    message,
    runs::{self, NODE_PATH, Operation, REPORT_PATH, Report, RunKey, Verdict},
};
use axum::body::{Body, Bytes, to_bytes};
use cluster::{nodes::NodePhase, runs::ActiveRuns};
use gateway::Gateway;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;
use transport::{Client, Peer, ResponseBody, frames};

use crate::{
    Auth,
    http::{ApiError, NodeRequest, NodeRoute, Route, bind},
    leader::Bramble,
};

pub(crate) use start::no_script;

/// The size limit for a node's report or error.
const MAX_MESSAGE_BYTES: usize = 16 << 10;

/// The shared state for managing console runs.
#[derive(Clone, Debug)]
pub(crate) struct Runs {
    bramble: Bramble,
    auth: Auth,
    client: Client,
    gateway: Gateway,
    active: Arc<Mutex<ActiveRuns>>,
    memos: Arc<checks::Memos>,
    /// The functions that are being kept awake for a trial.
    trials: Arc<Mutex<BTreeSet<FunctionName>>>,
}

impl Runs {
    pub(crate) fn new(bramble: &Bramble, auth: &Auth, client: &Client, gateway: &Gateway) -> Self {
        Self {
            bramble: bramble.clone(),
            auth: auth.clone(),
            client: client.clone(),
            gateway: gateway.clone(),
            active: Arc::default(),
            memos: Arc::default(),
            trials: Arc::default(),
        }
    }

    pub(crate) fn routes(&self) -> Vec<Route> {
        bind(self, [http::routes(), checks::routes(), trials::routes()])
    }

    pub(crate) fn node_routes(&self) -> Vec<NodeRoute> {
        vec![NodeRoute::exact(REPORT_PATH, self, report)]
    }

    fn active(&self) -> MutexGuard<'_, ActiveRuns> {
        self.active.lock()
    }

    /// Completes once `node` is down.
    async fn until_lost(&self, node: NodeId) {
        let phase = || self.bramble.state().node(node).map(|node| node.phase);
        while phase() == Some(NodePhase::Up) {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Sends a request to a run's node. An error response is returned with its original status.
    async fn relay(
        &self,
        key: RunKey,
        operation: Operation,
        input: &[u8],
    ) -> Result<Response<ResponseBody>, ApiError> {
        let id = node_of(&key)?;
        let address = self.bramble.address(id).ok_or_else(not_found)?;
        let (peer, name) = (Peer { id, address }, self.bramble.state().node_name(id));
        let not_responding = || {
            ApiError::unavailable(message!(
                "runs.node-unreachable",
                "{name} is not responding; check its power and network",
                name
            ))
        };
        let is_stream = matches!(operation, Operation::Follow { .. });
        let body = [&encode(&runs::NodeRequest { key, operation })[..], b"\n", input].concat();
        let request = Request::post(NODE_PATH).body(Bytes::from(body).into());
        let mut request = request.expect("the path is valid");
        let send = async {
            if !is_stream {
                return self.client.request(peer, request).await;
            }
            *request.headers_mut() = frames::upgrade_headers();
            self.client.upgrade(peer, request).await
        };
        let response = tokio::select! {
            biased;
            () = self.until_lost(id) => {
                let lost = message!(
                    "runs.node-lost",
                    "the program's Pi, {name}, was lost, along with any files that this run wrote; run the program again",
                    name
                );
                return Err(ApiError::with_status(StatusCode::GONE, lost));
            }
            response = Box::pin(send) => response.map_err(|_| not_responding())?,
        };
        let status = response.status();
        if status.is_success() || status.is_informational() {
            return Ok(response);
        }
        let error = to_bytes(Body::new(response.into_body()), MAX_MESSAGE_BYTES).await;
        let reason: Reason =
            serde_json::from_slice(&error.unwrap_or_default()).map_err(|_| not_responding())?;
        Err(ApiError::with_status(status, reason.message()))
    }
}

fn not_found() -> ApiError {
    ApiError::not_found(runs::not_found())
}

fn node_of(key: &RunKey) -> Result<NodeId, ApiError> {
    let node = key.id.split_once('-').and_then(|(node, _)| node.parse().ok());
    node.ok_or_else(not_found)
}

async fn report(runs: Runs, request: NodeRequest) -> Result<Vec<u8>, StatusCode> {
    if !runs.bramble.is_leader_with_quorum() {
        return Err(StatusCode::MISDIRECTED_REQUEST);
    }
    let from = request.from;
    let report: Report =
        decode(&request.bytes(MAX_MESSAGE_BYTES).await?).map_err(|_| StatusCode::BAD_REQUEST)?;
    if node_of(&report.key).ok() != Some(from) {
        return Err(StatusCode::FORBIDDEN);
    }
    let (state, now) = (runs.bramble.state(), runs.bramble.clock.now());
    if let Some(outcome) = report.outcome.clone() {
        let (RunKey { user, function, .. }, at) = (&report.key, runs.bramble.clock.wall());
        runs.bramble
            .unsaved_progress()
            .record_run(&state, user, function, outcome, at);
    }
    let stop = runs.active().report(&state, &report, now).map(Into::into);
    Ok(encode(&Verdict { stop }))
}
