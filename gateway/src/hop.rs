//! Implements both sides of a hop between gateways. An invocation takes at most one hop.
//!
//! The path is `/v1/invoke/{replica}/{name.namespace}{path and query for the function}`, and the headers are those for
//! the function. The receiving gateway uses a local replica or refuses the call, and never forwards it again.

use std::sync::Arc;

use http::{Request, Response, StatusCode, Uri};
use hyper::body::Incoming;
use tracing::debug;
use transport::Peer;

use api::{NodeId, ReplicaId};

use crate::{
    Body, Gateway,
    choose::choose,
    gateway::Inner,
    headers::{NODE, REFUSED, TIMELINE},
    path, protection,
    remote::Remote,
    request::{AttemptError, Outgoing},
    responses::{self, Answer},
    table::{Entry, ReplicaLocation, Target},
    timeline::{Step, Trace},
    tunnel,
};

/// Reason for refusing a hop when this node has no replica of the function.
const REPLICA_GONE: &str = "replica-gone";

/// Reason for refusing a hop when the replica is at its concurrency limit.
const REPLICA_BUSY: &str = "replica-busy";

/// Reason for refusing a hop when the function is protected but the sender has not checked the caller.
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
    /// Implements [`Gateway::invoke_hop`] for requests from either HTTP parser.
    pub(crate) async fn invoke_hop(&self, peer: NodeId, mut outgoing: Outgoing) -> Answer {
        outgoing.headers.remove_hop_by_hop();
        self.job_limit.announce(&mut outgoing.headers);
        if outgoing.headers.contains(TIMELINE) {
            outgoing.trace = Trace::of_hop(self, &mut outgoing.headers);
        }
        let mut answer = self.serve_hop(peer, &mut outgoing).await;
        if let Some(trace) = &outgoing.trace {
            trace.report_to_node(&mut answer);
        }
        answer
    }

    async fn serve_hop(&self, peer: NodeId, outgoing: &mut Outgoing) -> Answer {
        let Some((replica, called)) = path::hop(outgoing.target.as_str()) else {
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
        let mut refused = None;
        // Try twice, because the first replica may have just died.
        for _ in 0..2 {
            let Some(target) = self.own_replica(replica, called.function, refused) else {
                break;
            };
            let ReplicaLocation::Here(local) = &target.place else {
                break;
            };
            match self
                .deliver(&target, local.as_ref(), &called.function, called.rest, outgoing)
                .await
            {
                Ok(answer) if answer.status == StatusCode::SWITCHING_PROTOCOLS => {
                    let dug = tunnel::open(outgoing.upgrade.take(), answer, ());
                    return dug.unwrap_or_else(|| self.broken_off(called.function));
                }
                Ok(answer) => {
                    outgoing.source.settle();
                    return answer;
                }
                Err(AttemptError::Busy) => return responses::refused(REPLICA_BUSY),
                Err(AttemptError::Refused) => {
                    target.load.avoid(self.now_ms());
                    refused = Some(target.replica);
                }
                Err(AttemptError::Broken) => return self.broken_off(called.function),
            }
        }
        debug!(%peer, %replica, "refused a hop: the replica is gone");
        responses::refused(REPLICA_GONE)
    }

    /// Returns the requested replica if it is local, or else another local replica of the same function.
    fn own_replica(&self, wanted: ReplicaId, function: &str, refused: Option<ReplicaId>) -> Option<Target> {
        let table = self.table.load();
        if Some(wanted) != refused
            && let Some(target) = table.here(wanted)
        {
            return Some(target.clone());
        }
        let targets = &table.find(function)?.targets;
        let here: Vec<Target> = targets
            .iter()
            .filter(|target| matches!(target.place, ReplicaLocation::Here(_)))
            .cloned()
            .collect();
        choose(&here, refused, self.now_ms(), |below| fastrand::usize(..below)).cloned()
    }

    /// Returns the error response for a broken connection to a local replica.
    fn broken_off(&self, function: &str) -> Answer {
        let mut answer = responses::broken(function.split('.').next().unwrap_or(function));
        self.name_node(&mut answer.headers);
        answer
    }

    /// Forwards a client's request to `target`, which is on `remote`.
    pub(crate) async fn forward_to_node(
        &self,
        remote: &Arc<Remote>,
        target: &Target,
        entry: &Entry,
        rest: &str,
        outgoing: &Outgoing,
    ) -> Result<Answer, AttemptError> {
        outgoing.enter(Step::Remote);
        let path = path::to_hop(target.replica, &entry.function, rest, entry.policy.is_some());
        let mut answer = match remote.send(&self.client, outgoing, &path).await {
            Some(sent) => sent?,
            // Boxed, so that other calls do not pay for the size of this future.
            None => Box::pin(self.request(remote.peer, path, outgoing)).await?,
        };
        // A response without a node name is not from a gateway, which means that the peer no longer accepts this node.
        match answer.headers.get(REFUSED) {
            Some(why) if why == REPLICA_BUSY.as_bytes() => return Err(AttemptError::Busy),
            None if answer.headers.contains(NODE) => {}
            _ => return Err(AttemptError::Refused),
        }
        if answer.status != StatusCode::SWITCHING_PROTOCOLS {
            answer.headers.remove_hop_by_hop();
        }
        if let Some(trace) = &outgoing.trace {
            trace.take_remote(&mut answer.headers);
        }
        Ok(answer)
    }

    /// Sends a hop over HTTP/2, or on a dedicated connection if it is an upgrade.
    async fn request(&self, peer: Peer, path: String, outgoing: &Outgoing) -> Result<Answer, AttemptError> {
        let Ok(uri) = Uri::try_from(path) else {
            let mut answer = responses::path_too_long();
            self.name_node(&mut answer.headers);
            return Ok(answer);
        };
        let request = outgoing.to_gateway(uri).ok_or(AttemptError::Broken)?;
        let sent = if outgoing.upgrade.is_some() {
            Box::pin(self.client.upgrade(peer, request)).await
        } else {
            self.client.request(peer, request).await
        };
        let answer = sent.map_err(|error| {
            debug!(error = &error as &dyn std::error::Error, "a hop failed");
            if error.nothing_was_begun() {
                AttemptError::Refused
            } else {
                AttemptError::Broken
            }
        })?;
        Ok(Box::new(answer.map(Body::from).into()))
    }
}
