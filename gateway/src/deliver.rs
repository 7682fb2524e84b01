//! Sends a request to a replica on this node, whether it came from a client or from another gateway.

use std::{fmt::Display, sync::Arc, time::Duration};

use http::StatusCode;
use http1::client::take_transfer_encoding;
use hyper::client::conn::http1::Builder;
use hyper_util::rt::TokioIo;
use tokio::time::sleep;
use tracing::debug;

use crate::{
    Body,
    counters::LocalCall,
    gateway::Inner,
    headers::{self, I18N, REFUSED, TIMELINE},
    local::{HEAD_LIMIT, Local, LocalError},
    path,
    request::{AttemptError, Outgoing},
    responses::{self, BoxedResponse},
    table::Target,
    timeline::Step,
};

/// How long a call waits for a replica that is at its concurrency limit, before trying another replica. A gateway can
/// pick such a replica because it cannot see other gateways' calls to a remote replica.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(250);

/// How long a call that cannot be resent waits for a replica that is at its concurrency limit.
const LONG_QUEUE_TIMEOUT: Duration = Duration::from_secs(50);

/// The delay before retrying when a watchdog reports that its function is still processing an abandoned call.
const BUSY_PAUSE: Duration = Duration::from_millis(50);

impl Inner {
    /// Sends the request to the local replica `target`, waking it if necessary. The response carries this node's name.
    pub(crate) async fn deliver(
        &self,
        target: &Target,
        mut local: Option<&Arc<Local>>,
        function: &(dyn Display + Sync),
        path: &str,
        outgoing: &Outgoing,
    ) -> Result<BoxedResponse, AttemptError> {
        let mut local_call = LocalCall::start(target.load.clone());
        let result = loop {
            let awake;
            let local = match local.take().filter(|_| !target.load.gate.is_closed()) {
                Some(local) => local,
                None => {
                    outgoing.enter(Step::Wake);
                    awake =
                        match Box::pin(self.wake_with_timeout(target, function, outgoing.source.is_short()))
                            .await
                        {
                            Ok(found) => found.ok_or(AttemptError::Refused)?,
                            Err(refusal) => return Ok(refusal),
                        };
                    &awake
                }
            };
            if target.load.limit().is_some() {
                outgoing.enter(Step::Queue);
                let is_short = outgoing.source.is_short();
                let max_wait = if is_short {
                    QUEUE_TIMEOUT
                } else {
                    LONG_QUEUE_TIMEOUT
                };
                if !Box::pin(local_call.wait_for_turn(max_wait)).await {
                    return Err(AttemptError::Busy);
                }
            }
            outgoing.enter(Step::Function);
            let result = if outgoing.upgrade.is_some() {
                Box::pin(upgrade(local, outgoing, path)).await
            } else {
                local.send(outgoing, path).await
            };
            if !matches!(result, Err(LocalError::Retired)) {
                break result;
            }
        };
        let result = result.inspect_err(|error| {
            debug!(
                error = error as &dyn std::error::Error,
                "a replica did not respond"
            );
        });
        let mut response = match result {
            Ok(response) => response,
            Err(LocalError::Encoded) => {
                let mut response = responses::unsupported_coding();
                self.add_node_header(&mut response.headers);
                return Ok(response);
            }
            Err(LocalError::Refused { .. } | LocalError::Retired) => return Err(AttemptError::Refused),
            Err(LocalError::Broken(_)) => return Err(AttemptError::Broken),
        };
        if target.load.limit().is_some() && headers::is_busy(&response) && outgoing.source.is_short() {
            Box::pin(sleep(BUSY_PAUSE)).await;
            return Err(AttemptError::Busy);
        }
        response.body.attach_local_call(local_call);
        self.rewrite_response_headers(&mut response);
        Ok(response)
    }

    /// Removes hop-by-hop and gateway-only headers from a function's response, and adds this node's name.
    fn rewrite_response_headers(&self, response: &mut BoxedResponse) {
        let is_tunnel = response.status == StatusCode::SWITCHING_PROTOCOLS;
        let headers = &mut response.headers;
        let protocol = is_tunnel.then(|| headers::upgrade_protocol(headers)).flatten();
        headers.remove_hop_by_hop();
        if let Some(protocol) = protocol {
            headers::set_upgrade(headers, &protocol);
        }
        headers.remove(&[REFUSED, I18N, TIMELINE]);
        self.add_node_header(headers);
    }
}

/// Sends an upgrade request on a dedicated connection.
async fn upgrade(local: &Local, outgoing: &Outgoing, path: &str) -> Result<BoxedResponse, LocalError> {
    let broken = |error: hyper::Error| LocalError::Broken(error.into());
    let request = outgoing.to_replica(path::to_replica(path), &local.host);
    let request = request.ok_or_else(|| LocalError::Broken("the body cannot be sent again".into()))?;
    let stream = local.connect().await?;
    let (mut sender, connection) = Builder::new()
        .max_headers(HEAD_LIMIT.headers)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(broken)?;
    // The task finishes when the connection closes or is upgraded.
    tokio::spawn(connection.with_upgrades());
    let response = sender.send_request(request).await.map_err(broken)?;
    let mut response: BoxedResponse = Box::new(response.map(Body::from).into());
    take_transfer_encoding(&mut response.headers, &outgoing.method, response.status)
        .map_err(|_| LocalError::Encoded)?;
    Ok(response)
}
