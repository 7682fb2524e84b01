//! Sends a request to a replica on this node, whether it came from a client or from another gateway.

use std::{sync::Arc, time::Duration};

use api::{FunctionName, memory::tuning::PATIENCE};
use bytes::Bytes;
use http::StatusCode;
use http1::client::take_transfer_encoding;
use hyper::client::conn::http1::Builder;
use hyper_util::rt::TokioIo;
use tokio::time::sleep;
use tracing::debug;

use crate::{
    attempts::Attempts,
    body::{Body, read_start},
    connections::local::{HEAD_LIMIT, Local, LocalError},
    count::activity::LocalCall,
    delay::DELAY,
    headers::{self, I18N, REFUSED, TIMELINE},
    mask::{Mask, Masks},
    path,
    request::{AttemptError, Outgoing},
    responses::{self, BoxedResponse},
    scheduled::ScheduledRuns,
    table::Target,
    this_node::ThisNode,
    timeline::Step,
    wake::loading::{LoadWaits, NotLoaded},
};

/// How long a call waits for a replica that is at its concurrency limit, before trying another replica. A gateway can
/// pick such a replica because it cannot see other gateways' calls to a remote replica.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(250);

/// How long a scheduled run, or a call that cannot be resent, waits for a replica that is at its concurrency limit.
const LONG_QUEUE_TIMEOUT: Duration = Duration::from_secs(50);

/// The delay before retrying when a watchdog reports that its function is still processing an abandoned call.
const BUSY_PAUSE: Duration = Duration::from_millis(50);

/// Sends requests to local replicas.
#[derive(Debug)]
pub(crate) struct Delivery {
    node: Arc<ThisNode>,
    loads: Arc<LoadWaits>,
    masks: Masks,
    scheduled: Arc<ScheduledRuns>,
}

impl Delivery {
    pub(crate) fn new(
        node: Arc<ThisNode>,
        loads: Arc<LoadWaits>,
        masks: Masks,
        scheduled: Arc<ScheduledRuns>,
    ) -> Self {
        Self {
            node,
            loads,
            masks,
            scheduled,
        }
    }

    /// Sends the request to the local replica `target`, once that is loaded. The response carries this node's name.
    ///
    /// The function's path starts at `rest_at` in the request target. `function` is `None` for a hop, whose target
    /// names it.
    pub(crate) async fn deliver(
        &self,
        target: &Target,
        function: Option<&FunctionName>,
        rest_at: usize,
        outgoing: &mut Outgoing,
    ) -> Result<BoxedResponse, AttemptError> {
        let mut local_call = LocalCall::start(target.load.clone(), outgoing.depth());
        let mut known = target.loaded();
        let delays = &target.load.work.delays;
        Attempts::erase(&mut outgoing.headers);
        let (result, sent, earlier_ms, run) = loop {
            let loaded;
            let local = match known.take() {
                Some(local) if !target.load.gate.is_closed() => local,
                _ => {
                    loaded = match Box::pin(self.loads.wake(target, function, outgoing)).await {
                        Ok(local) => local,
                        Err(NotLoaded::Gone) => return Err(AttemptError::Refused),
                        Err(NotLoaded::Moved) => return Err(AttemptError::Moved),
                        Err(NotLoaded::Failed(response)) => return Ok(response),
                    };
                    &loaded
                }
            };
            if target.load.limit().is_some() {
                outgoing.enter(Step::Queue);
                let may_move = outgoing.source.is_short() && outgoing.scheduled().is_none();
                let max_wait = if may_move {
                    QUEUE_TIMEOUT
                } else {
                    LONG_QUEUE_TIMEOUT
                };
                if !Box::pin(local_call.wait_for_turn(max_wait)).await {
                    return Err(AttemptError::Busy);
                }
            }
            outgoing.enter(Step::Function);
            let sent = local_call.run();
            let earlier_ms = delays.total_ms();
            let path = &outgoing.target.as_str()[rest_at..];
            let mut run = outgoing.scheduled().map(|call| {
                local_call.leave_unwatched();
                self.scheduled.follow(call, target, local)
            });
            let mut result = if outgoing.upgrade.is_some() {
                Box::pin(upgrade(local, outgoing, path)).await
            } else {
                local.send(outgoing, path).await
            };
            if let Some(run) = &mut run {
                run.record(&mut result);
            }
            if !matches!(result, Err(LocalError::Retired)) {
                break (result, sent, earlier_ms, run);
            }
            local_call.wait_again();
        };
        match &result {
            Ok(response) => local_call.respond(response.status),
            Err(_) => local_call.finish(),
        }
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
                self.node.add_header(&mut response.headers);
                return Ok(response);
            }
            Err(LocalError::Refused { .. } | LocalError::Retired) => return Err(AttemptError::Refused),
            Err(LocalError::Broken(_)) => return Err(AttemptError::Broken),
        };
        if target.load.limit().is_some() && responses::is_busy(&response) && outgoing.source.is_short() {
            Box::pin(sleep(BUSY_PAUSE)).await;
            return Err(AttemptError::Busy);
        }
        self.rewrite_response_headers(&mut response);
        if response.status.is_server_error()
            && let Some(text) =
                delays.explain_failure(response.status, &mut response.headers, earlier_ms, sent.elapsed())
        {
            response.body = text.into();
        }
        if headers::is_explained(response.status, &response.headers)
            && let Some(mask) = self.mask(function, outgoing)
        {
            let body = Box::pin(read_start(std::mem::take(&mut response.body))).await;
            response.body = Bytes::from(mask.error(&mut response.headers, &body)).into();
        }
        if outgoing.depth() > 0
            && let Some(delay) = delays.since(earlier_ms)
        {
            delay.add_to(&mut response.headers);
        }
        report_delay(outgoing, &mut response);
        if let Some(run) = run {
            response.body = run.attach(std::mem::take(&mut response.body));
        }
        response.body.attach_local_call(local_call);
        Ok(response)
    }

    /// Returns the mask for the secrets of the called function, if it has any.
    #[cold]
    fn mask(&self, function: Option<&FunctionName>, outgoing: &Outgoing) -> Option<Arc<Mask>> {
        let of_hop = || path::parse_hop(outgoing.target.as_str())?.1.function.parse().ok();
        self.masks.get(&function.cloned().or_else(of_hop)?)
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
        headers.remove(&[REFUSED, I18N, TIMELINE, DELAY]);
        self.node.add_header(headers);
    }
}

/// Tells the client's gateway about the call's wait on this node, if that matters to its caller or to later calls.
pub(crate) fn report_delay(outgoing: &mut Outgoing, response: &mut BoxedResponse) {
    if let Some(attempts) = &mut outgoing.attempts
        && let Some(delay) = attempts.delay.take()
        && (attempts.depth > 0 || !attempts.tried.is_empty() || delay.waited >= PATIENCE)
    {
        delay.add_to(&mut response.headers);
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
