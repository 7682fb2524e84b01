//! Forwards a request to a replica on another node, as a hop.

use std::sync::Arc;

use http::{StatusCode, Uri};
use tracing::debug;
use transport::{Client, Peer};

use crate::{
    body::Body,
    connections::remote::Remote,
    headers::{NODE, REFUSED},
    path,
    request::{AttemptError, Outgoing},
    responses::{self, BoxedResponse, REPLICA_BUSY},
    send::deliver::report_delay,
    table::{Entry, Target},
    this_node::ThisNode,
    timeline::Step,
};

/// Sends requests to other nodes' gateways.
#[derive(Debug)]
pub(crate) struct Forwarding {
    node: Arc<ThisNode>,
    client: Client,
}

impl Forwarding {
    pub(crate) fn new(node: Arc<ThisNode>, client: Client) -> Self {
        Self { node, client }
    }

    /// Forwards a client's request to the replica `target` on the node `remote`.
    pub(crate) async fn forward(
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
        let sent_ms = self.node.now_ms();
        let is_prompt = target.load.is_prompt(sent_ms);
        // A request is sent again if its serial connection is closed, which must never repeat a scheduled run.
        let serial = match outgoing.scheduled() {
            Some(_) => None,
            None => remote.send(&self.client, outgoing, &path, is_prompt).await,
        };
        let mut response = match serial {
            Some(sent) => sent?,
            // Boxed, so that other calls do not pay for the size of this future.
            None => Box::pin(self.request(remote.peer, path, outgoing)).await?,
        };
        target.load.record_response(sent_ms, self.node.now_ms());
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
            self.node.add_header(&mut response.headers);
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
