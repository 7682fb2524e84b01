//! Forwards invocations from gateway to gateway: an invocation takes at most one such hop. This file has both ends.
//!
//! The path is `/v1/invoke/{replica}/{name.namespace}{path and query for the function}`, the headers are those for
//! the function. The receiving gateway serves it with a replica of its own or refuses it; it never forwards it again.

use http::{Request, Response, StatusCode, Uri, Version};
use hyper::body::Incoming;
use tracing::debug;
use transport::Peer;

use api::{NodeId, ReplicaId};

use crate::{
    Body, Gateway, answers,
    choose::choose,
    gateway::Inner,
    headers::{self, NODE, REFUSED},
    path,
    request::{AttemptError, Outgoing},
    request_body::Source,
    table::{Entry, ReplicaLocation, Target},
    tunnel,
};

/// Reason for refusing a hop: neither that replica nor another one of its function is here.
const REPLICA_GONE: &str = "replica-gone";

/// Reason for refusing a hop: the replica has as many calls as it takes at once.
const REPLICA_BUSY: &str = "replica-busy";

impl Gateway {
    /// Serves an invocation forwarded by the gateway of `peer`: with the requested replica, else with another one of
    /// the same function on this node, else not at all (503 with `X-Bramble-Refused`).
    pub async fn invoke_hop(&self, peer: NodeId, mut request: Request<Incoming>) -> Response<Body> {
        let upgrade = tunnel::wanted(&mut request);
        let (mut parts, body) = request.into_parts();
        let uri = std::mem::take(&mut parts.uri);
        let path = uri.path_and_query().map_or("", |path| path.as_str());
        let Some((replica, called)) = path::hop(path) else {
            return answers::no_such_path();
        };
        // HTTP/2 has none.
        if parts.version != Version::HTTP_2 {
            headers::remove_hop_by_hop(&mut parts.headers);
        }
        let mut outgoing = Outgoing::new(parts, Source::new(body), upgrade);
        let mut refused = None;
        // Two attempts, since the first replica may have died just now.
        for _ in 0..2 {
            let Some(target) = self.0.own_replica(replica, called.function, refused) else {
                break;
            };
            let ReplicaLocation::Here(local) = &target.place else {
                break;
            };
            match self
                .0
                .deliver(&target, local.as_ref(), called.rest, &outgoing)
                .await
            {
                Ok(answer) if answer.status() == StatusCode::SWITCHING_PROTOCOLS => {
                    let dug = tunnel::dig(outgoing.upgrade.take(), answer, ());
                    return dug.unwrap_or_else(|| self.0.broken_off(called.function));
                }
                Ok(answer) => {
                    outgoing.source.settle();
                    return answer;
                }
                Err(AttemptError::Busy) => return answers::refused(REPLICA_BUSY),
                Err(AttemptError::Refused) => {
                    target.load.avoid(self.0.now_ms());
                    refused = Some(target.replica);
                }
                Err(AttemptError::Broken) => return self.0.broken_off(called.function),
            }
        }
        debug!(%peer, %replica, "refused a hop: the replica is gone");
        answers::refused(REPLICA_GONE)
    }
}

impl Inner {
    /// The replica that another gateway requested if it is here, else one of the same function.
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

    /// The response when a replica of this node broke off its own.
    fn broken_off(&self, function: &str) -> Response<Body> {
        let mut answer = answers::broken(function.split('.').next().unwrap_or(function));
        answer.headers_mut().insert(NODE, self.node_name());
        answer
    }

    /// Forwards a client's request to `target`, which is on `peer`.
    pub(crate) async fn hand_on(
        &self,
        peer: Peer,
        target: &Target,
        entry: &Entry,
        rest: &str,
        outgoing: &Outgoing,
    ) -> Result<Response<Body>, AttemptError> {
        let uri = path::to_hop(target.replica, &entry.function, rest);
        let uri = Uri::try_from(uri).expect("a path in front of the end of another is a path");
        let request = outgoing.to_gateway(uri).ok_or(AttemptError::Broken)?;
        let sent = if outgoing.upgrade.is_some() {
            Box::pin(self.client.upgrade(peer, request)).await
        } else {
            self.client.request(peer, request).await
        };
        let mut answer = sent.map_err(|error| {
            debug!(error = &error as &dyn std::error::Error, "a hop failed");
            if error.nothing_was_begun() {
                AttemptError::Refused
            } else {
                AttemptError::Broken
            }
        })?;
        // Without a node's name, the response is not from a gateway: that node no longer accepts us.
        match answer.headers().get(REFUSED) {
            Some(why) if why == REPLICA_BUSY => return Err(AttemptError::Busy),
            None if answer.headers().contains_key(NODE) => {}
            _ => return Err(AttemptError::Refused),
        }
        if answer.version() != Version::HTTP_2 && answer.status() != StatusCode::SWITCHING_PROTOCOLS {
            headers::remove_hop_by_hop(answer.headers_mut());
        }
        Ok(answer.map(Body::from))
    }
}
