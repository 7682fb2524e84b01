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
    responses::{self, Answer},
    table::Target,
    timeline::Step,
};

/// How long a call waits at a full replica before trying another. This can happen because a gateway cannot see the
/// calls that other gateways send.
const TURN_LIMIT: Duration = Duration::from_millis(250);

/// How long a call waits at a full replica if it cannot be resent.
const LONG_TURN_LIMIT: Duration = Duration::from_secs(50);

/// The delay after a watchdog reports that its function is still processing an abandoned call.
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
    ) -> Result<Answer, AttemptError> {
        let mut here = LocalCall::begin(target.load.clone());
        let sent = loop {
            let awake;
            let local = match local.take().filter(|_| !target.load.gate.is_closed()) {
                Some(local) => local,
                None => {
                    outgoing.enter(Step::Wake);
                    awake = match Box::pin(self.awake_in_time(target, function, outgoing.source.is_short()))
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
                let patience = if is_short { TURN_LIMIT } else { LONG_TURN_LIMIT };
                if !Box::pin(here.wait_for_turn(patience)).await {
                    return Err(AttemptError::Busy);
                }
            }
            outgoing.enter(Step::Function);
            let sent = if outgoing.upgrade.is_some() {
                Box::pin(upgrade(local, outgoing, path)).await
            } else {
                local.send(outgoing, path).await
            };
            if !matches!(sent, Err(LocalError::Retired)) {
                break sent;
            }
        };
        let sent = sent.inspect_err(|error| {
            debug!(
                error = error as &dyn std::error::Error,
                "a replica did not respond"
            );
        });
        let mut answer = match sent {
            Ok(answer) => answer,
            Err(LocalError::Encoded) => {
                let mut answer = responses::unsupported_coding();
                self.name_node(&mut answer.headers);
                return Ok(answer);
            }
            Err(LocalError::Refused { .. } | LocalError::Retired) => return Err(AttemptError::Refused),
            Err(LocalError::Broken(_)) => return Err(AttemptError::Broken),
        };
        if target.load.limit().is_some() && headers::is_busy(&answer) && outgoing.source.is_short() {
            Box::pin(sleep(BUSY_PAUSE)).await;
            return Err(AttemptError::Busy);
        }
        answer.body.ends_here(here);
        self.mark(&mut answer);
        Ok(answer)
    }

    /// Removes hop-by-hop and gateway-only headers from a function's response, and adds this node's name.
    fn mark(&self, answer: &mut Answer) {
        let is_tunnel = answer.status == StatusCode::SWITCHING_PROTOCOLS;
        let headers = &mut answer.headers;
        let protocol = is_tunnel.then(|| headers::upgrade_of(headers)).flatten();
        headers.remove_hop_by_hop();
        if let Some(protocol) = protocol {
            headers::put_upgrade(headers, &protocol);
        }
        headers.remove(&[REFUSED, I18N, TIMELINE]);
        self.name_node(headers);
    }
}

/// Sends an upgrade request on a dedicated connection.
async fn upgrade(local: &Local, outgoing: &Outgoing, path: &str) -> Result<Answer, LocalError> {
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
    let answer = sender.send_request(request).await.map_err(broken)?;
    let mut answer: Answer = Box::new(answer.map(Body::from).into());
    take_transfer_encoding(&mut answer.headers, &outgoing.method, answer.status)
        .map_err(|_| LocalError::Encoded)?;
    Ok(answer)
}
