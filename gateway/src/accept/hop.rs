//! Receives hops. A hop is a call that one node's gateway forwards to another.
//!
//! The path is `/v1/invoke/{replica}/{name.namespace}{path and query for the function}`, and the headers are already
//! prepared for the function. The receiving gateway uses a local replica or refuses the call. It forwards the call
//! again only if the replica cannot be loaded, because the sender may no longer have the body.

use std::{future::pending, sync::Arc};

use api::{NodeId, ReplicaId};
use http::StatusCode;
use http1::Headers;
use tokio::time::timeout_at;
use tracing::debug;

use crate::{
    accept::{credentials, protection},
    attempts::Attempts,
    headers::{TASK, TIMELINE, requested_version},
    job_times::JobTimes,
    path,
    request::{AttemptError, Outgoing},
    responses::{self, BoxedResponse, CALLER_UNCHECKED, REPLICA_BUSY, REPLICA_GONE},
    route::choose::{choose, choose_next},
    send::{Sender, tunnel},
    table::{ReplicaLocation, Target, shared::SharedTable},
    this_node::ThisNode,
    timeline::Traces,
    wake::waiting::ReplicaWaits,
};

/// Takes the calls that other nodes forward.
#[derive(Debug)]
pub(crate) struct Hops {
    table: Arc<SharedTable>,
    node: Arc<ThisNode>,
    traces: Arc<Traces>,
    job_times: Arc<JobTimes>,
    replicas: Arc<ReplicaWaits>,
    sender: Arc<Sender>,
}

impl Hops {
    pub(crate) fn new(
        table: Arc<SharedTable>,
        node: Arc<ThisNode>,
        traces: Arc<Traces>,
        job_times: Arc<JobTimes>,
        replicas: Arc<ReplicaWaits>,
        sender: Arc<Sender>,
    ) -> Self {
        Self {
            table,
            node,
            traces,
            job_times,
            replicas,
            sender,
        }
    }

    /// Whether the routes list `peer`.
    pub(crate) fn is_member(&self, peer: NodeId) -> bool {
        self.table.load().routes.nodes.contains_key(&peer)
    }

    /// Serves a call from `peer`, whether hyper or the fast path has parsed it.
    pub(crate) async fn invoke(&self, peer: NodeId, mut outgoing: Outgoing) -> BoxedResponse {
        outgoing.headers.remove_hop_by_hop();
        // Gateways of the previous release forward the tokens that are sent to an open function.
        credentials::withhold(&mut outgoing.headers);
        outgoing.attempts = Attempts::read(&outgoing.headers);
        self.job_times.set_header(&mut outgoing.headers);
        if let Some(run) = outgoing.scheduled() {
            run.write(&mut outgoing.headers);
        }
        if outgoing.headers.contains(TIMELINE) {
            outgoing.trace = self.traces.for_hop(&mut outgoing.headers);
        }
        let mut response = self.serve_hop(peer, &mut outgoing).await;
        if let Some(trace) = &outgoing.trace {
            trace.report_to_node(&mut response);
        }
        response
    }

    async fn serve_hop(&self, peer: NodeId, outgoing: &mut Outgoing) -> BoxedResponse {
        let Some((replica, called)) = path::parse_hop(outgoing.target.as_str()) else {
            return responses::no_such_path();
        };
        if !outgoing.target.as_str().starts_with(path::CHECKED_HOP_PREFIX) {
            if self
                .table
                .load()
                .find(called.function)
                .is_some_and(|entry| entry.policy.is_some())
            {
                return responses::refused(CALLER_UNCHECKED);
            }
            outgoing.headers.remove(&protection::RESERVED);
        }
        let rest_at = outgoing.target.as_str().len() - called.rest.len();
        let name_at = rest_at - called.function.len();
        let mut refused = None;
        // Try twice, because the first replica may have just died.
        for _ in 0..2 {
            let function = &outgoing.target.as_str()[name_at..rest_at];
            let Some(target) = self.local_replica(replica, function, &outgoing.headers, refused) else {
                break;
            };
            let mut outcome = self.sender.deliver_hop(&target, rest_at, outgoing).await;
            while matches!(outcome, Err(AttemptError::Moved)) {
                outcome = Box::pin(self.pass_on(name_at, rest_at, outgoing)).await;
            }
            let function = &outgoing.target.as_str()[name_at..rest_at];
            match outcome {
                Ok(response) if response.status == StatusCode::SWITCHING_PROTOCOLS => {
                    let upgraded = tunnel::open(outgoing.upgrade.take(), response, (), pending());
                    return upgraded.unwrap_or_else(|| self.broken_response(function));
                }
                Ok(response) => {
                    outgoing.source.settle();
                    return response;
                }
                Err(AttemptError::Busy | AttemptError::Moved) => return responses::refused(REPLICA_BUSY),
                Err(AttemptError::Refused) => {
                    target.load.avoid(self.node.now_ms());
                    refused = Some(target.replica);
                }
                Err(AttemptError::Broken) => return self.broken_response(function),
            }
        }
        debug!(%peer, %replica, "refused a hop: the replica is gone");
        responses::refused(REPLICA_GONE)
    }

    /// Sends a forwarded call on to the next replica. The function's name is between the offsets in its target.
    async fn pass_on(
        &self,
        name_at: usize,
        rest_at: usize,
        outgoing: &mut Outgoing,
    ) -> Result<BoxedResponse, AttemptError> {
        let path = outgoing.target.as_str();
        let (function, version) = (&path[name_at..rest_at], requested_version(&outgoing.headers));
        let find = || self.table.load().find_for(function, version).cloned();
        if let Some(entry) = find().filter(|entry| entry.targets.is_empty())
            && let Some(deadline) = outgoing.attempts.as_ref().and_then(|attempts| attempts.deadline)
        {
            let _demand = self.replicas.demand(&entry);
            _ = timeout_at(deadline, self.replicas.routed(&entry)).await;
        }
        let entry = find();
        // The function may have become protected while the call was waiting.
        let entry =
            entry.filter(|entry| entry.policy.is_none() || path.starts_with(path::CHECKED_HOP_PREFIX));
        let entry = entry.ok_or(AttemptError::Refused)?;
        let attempts = outgoing.attempts.get_or_insert_default();
        let target = choose_next(&entry.targets, Some(attempts), None, self.node.now_ms())
            .ok_or(AttemptError::Refused)?;
        let outcome = match &target.location {
            ReplicaLocation::Local(_) => self.sender.deliver_hop(target, rest_at, outgoing).await,
            ReplicaLocation::Remote(_) => self.sender.send(target, &entry, rest_at, outgoing).await,
        };
        if matches!(outcome, Err(AttemptError::Refused)) {
            let tried = &mut outgoing.attempts.get_or_insert_default().tried;
            tried.push(target.replica);
            if entry.targets.iter().any(|other| !tried.contains(&other.replica)) {
                return Err(AttemptError::Moved);
            }
        }
        outcome
    }

    /// Returns the requested replica if it is local, or else another local replica that may take a call with
    /// these `headers`.
    fn local_replica(
        &self,
        requested: ReplicaId,
        function: &str,
        headers: &Headers,
        refused: Option<ReplicaId>,
    ) -> Option<Target> {
        let table = self.table.load();
        if Some(requested) != refused
            && let Some(target) = table.local_replica(requested)
        {
            return Some(target.clone());
        }
        // Only the leader knows which other replicas run the same version as the caller of `bramble.map`.
        if headers.contains(TASK) {
            return None;
        }
        let targets = &table.find_for(function, requested_version(headers))?.targets;
        let local_targets: Vec<Target> = targets
            .iter()
            .filter(|target| matches!(target.location, ReplicaLocation::Local(_)))
            .cloned()
            .collect();
        choose(&local_targets, refused, self.node.now_ms()).cloned()
    }

    /// Returns the error response for a broken connection to a local replica.
    fn broken_response(&self, function: &str) -> BoxedResponse {
        let mut response = responses::connection_closed(function.split('.').next().unwrap_or(function));
        self.node.add_header(&mut response.headers);
        response
    }
}
