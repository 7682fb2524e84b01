//! Sends and receives hops. A hop is a call that one node's gateway forwards to another.
//!
//! The path is `/v1/invoke/{replica}/{name.namespace}{path and query for the function}`, and the headers are already
//! prepared for the function. The receiving gateway uses a local replica or refuses the call. It forwards the call
//! again only if the replica cannot be loaded, because the sender may no longer have the body.

use std::sync::Arc;

use api::{NodeId, ReplicaId};
use http::{Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use tokio::time::timeout_at;
use tracing::debug;
use transport::Peer;

use crate::{
    accept::protection,
    attempts::Attempts,
    body::Body,
    connections::remote::Remote,
    count::counters::Demand,
    gateway::{Gateway, Inner},
    headers::{NODE, REFUSED, TIMELINE},
    path,
    request::{AttemptError, Outgoing},
    responses::{self, BoxedResponse},
    route::choose::{choose, choose_next},
    send::{deliver::report_delay, tunnel},
    table::{Entry, ReplicaLocation, Target},
    timeline::{Step, Trace},
};

/// The reason for refusing a forwarded call when this node has no reachable replica of the function.
const REPLICA_GONE: &str = "replica-gone";

/// The reason for refusing a forwarded call when the replica is at its concurrency limit.
const REPLICA_BUSY: &str = "replica-busy";

/// The reason for refusing a forwarded call when the function is protected but the sending gateway has not checked the
/// caller.
const CALLER_UNCHECKED: &str = "caller-unchecked";

impl Gateway {
    /// Serves an invocation forwarded by the gateway of `peer`.
    ///
    /// Uses the requested replica, or another local replica of the same function. If neither exists, responds with 503
    /// and `X-Bramble-Refused`.
    pub async fn invoke_hop(&self, peer: NodeId, request: Request<Incoming>) -> Response<Body> {
        (*self.0.invoke_hop(peer, request.into()).await).into()
    }
}

impl Inner {
    /// Implements [`Gateway::invoke_hop`] for requests from both hyper and the fast path.
    pub(crate) async fn invoke_hop(&self, peer: NodeId, mut outgoing: Outgoing) -> BoxedResponse {
        outgoing.headers.remove_hop_by_hop();
        outgoing.attempts = Attempts::read(&outgoing.headers);
        self.job_limit.set_header(&mut outgoing.headers);
        if outgoing.headers.contains(TIMELINE) {
            outgoing.trace = Trace::for_hop(self, &mut outgoing.headers);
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
            let Some(target) =
                self.local_replica(replica, &outgoing.target.as_str()[name_at..rest_at], refused)
            else {
                break;
            };
            let mut outcome = self.deliver(&target, None, rest_at, outgoing).await;
            while matches!(outcome, Err(AttemptError::Moved)) {
                outcome = Box::pin(self.pass_on(name_at, rest_at, outgoing)).await;
            }
            let function = &outgoing.target.as_str()[name_at..rest_at];
            match outcome {
                Ok(response) if response.status == StatusCode::SWITCHING_PROTOCOLS => {
                    let upgraded = tunnel::open(outgoing.upgrade.take(), response, ());
                    return upgraded.unwrap_or_else(|| self.broken_response(function));
                }
                Ok(response) => {
                    outgoing.source.settle();
                    return response;
                }
                Err(AttemptError::Busy | AttemptError::Moved) => return responses::refused(REPLICA_BUSY),
                Err(AttemptError::Refused) => {
                    target.load.avoid(self.now_ms());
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
        let find = || self.table.load().find(&path[name_at..rest_at]).cloned();
        if let Some(entry) = find().filter(|entry| entry.targets.is_empty())
            && let Some(deadline) = outgoing.attempts.as_ref().and_then(|attempts| attempts.deadline)
        {
            let _demand = Demand::new(entry.counts.clone());
            self.wake.notify_one();
            _ = timeout_at(deadline, self.routed(&entry)).await;
        }
        let entry = find();
        // The function may have become protected while the call was waiting.
        let entry =
            entry.filter(|entry| entry.policy.is_none() || path.starts_with(path::CHECKED_HOP_PREFIX));
        let entry = entry.ok_or(AttemptError::Refused)?;
        let attempts = outgoing.attempts.get_or_insert_default();
        let target =
            choose_next(&entry.targets, Some(attempts), None, self.now_ms()).ok_or(AttemptError::Refused)?;
        let outcome = match &target.location {
            ReplicaLocation::Local(_) => self.deliver(target, None, rest_at, outgoing).await,
            ReplicaLocation::Remote(remote) => {
                self.forward_to_node(remote, target, &entry, rest_at, outgoing)
                    .await
            }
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

    /// Returns the requested replica if it is local, or else another local replica of the same function.
    fn local_replica(
        &self,
        requested: ReplicaId,
        function: &str,
        refused: Option<ReplicaId>,
    ) -> Option<Target> {
        let table = self.table.load();
        if Some(requested) != refused
            && let Some(target) = table.local_replica(requested)
        {
            return Some(target.clone());
        }
        let targets = &table.find(function)?.targets;
        let local_targets: Vec<Target> = targets
            .iter()
            .filter(|target| matches!(target.location, ReplicaLocation::Local(_)))
            .cloned()
            .collect();
        choose(&local_targets, refused, self.now_ms()).cloned()
    }

    /// Returns the error response for a broken connection to a local replica.
    fn broken_response(&self, function: &str) -> BoxedResponse {
        let mut response = responses::connection_closed(function.split('.').next().unwrap_or(function));
        self.add_node_header(&mut response.headers);
        response
    }

    /// Forwards a client's request to the replica `target` on the node `remote`.
    pub(crate) async fn forward_to_node(
        &self,
        remote: &Arc<Remote>,
        target: &Target,
        entry: &Entry,
        rest_at: usize,
        outgoing: &mut Outgoing,
    ) -> Result<BoxedResponse, AttemptError> {
        outgoing.enter(Step::Remote);
        if let Some(attempts) = &outgoing.attempts {
            attempts.write(&mut outgoing.headers);
        }
        let rest = &outgoing.target.as_str()[rest_at..];
        let path = path::to_hop(target.replica, &entry.function, rest, entry.policy.is_some());
        let sent_ms = self.now_ms();
        let is_prompt = target.load.is_prompt(sent_ms);
        let mut response = match remote.send(&self.client, outgoing, &path, is_prompt).await {
            Some(sent) => sent?,
            // Boxed, so that other calls do not pay for the size of this future.
            None => Box::pin(self.request(remote.peer, path, outgoing)).await?,
        };
        target.load.record_response(sent_ms, self.now_ms());
        // Gateways always add their node's name. A response without it means that the peer no longer accepts this node,
        // and rejected the request before it reached the gateway.
        match response.headers.get(REFUSED) {
            Some(reason) if reason == REPLICA_BUSY.as_bytes() => return Err(AttemptError::Busy),
            None if response.headers.contains(NODE) => {}
            _ => return Err(AttemptError::Refused),
        }
        if response.status != StatusCode::SWITCHING_PROTOCOLS {
            response.headers.remove_hop_by_hop();
        }
        if let Some(trace) = &outgoing.trace {
            trace.take_remote(&mut response.headers);
        }
        report_delay(outgoing, &mut response);
        Ok(response)
    }

    /// Forwards a call to `peer` over HTTP/2, or on a dedicated connection if the call is a protocol upgrade.
    async fn request(
        &self,
        peer: Peer,
        path: String,
        outgoing: &Outgoing,
    ) -> Result<BoxedResponse, AttemptError> {
        let Ok(uri) = Uri::try_from(path) else {
            let mut response = responses::path_too_long();
            self.add_node_header(&mut response.headers);
            return Ok(response);
        };
        let request = outgoing.to_gateway(uri).ok_or(AttemptError::Broken)?;
        let sent = if outgoing.upgrade.is_some() {
            Box::pin(self.client.upgrade(peer, request)).await
        } else {
            self.client.request(peer, request).await
        };
        let response = sent.map_err(|error| {
            debug!(error = &error as &dyn std::error::Error, "a hop failed");
            if error.is_safe_to_retry() {
                AttemptError::Refused
            } else {
                AttemptError::Broken
            }
        })?;
        Ok(Box::new(response.map(Body::from).into()))
    }
}
