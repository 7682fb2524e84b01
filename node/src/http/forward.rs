//! Forwards management API and portal requests to a controller, over the node-to-node port.

use std::{net::IpAddr, sync::Arc, time::Duration};

use agent::{LeaderNotice, Members};
use api::{NodeId, message, nodes::sensors::Warning};
use cluster::nodes::standstill::SILENCE_THRESHOLD;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use gateway::{Body, DrainedBody, RequestBody, RequestSource, message_response};
use http::{HeaderName, HeaderValue, Request, Response, StatusCode, Uri, request::Parts, uri::PathAndQuery};
use hyper::upgrade::OnUpgrade;
use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};
use transport::{Client, ClientError, Peer, frames};
use web::meanwhile::Unavailable;

use crate::{
    control::warnings,
    http::{election::find_leader, meanwhile, no_controller::NoController},
};

/// Time between checks for a new leader.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long to keep waiting for a response from a leader that has been replaced.
const OLD_LEADER_GRACE: Duration = Duration::from_millis(500);

/// While there is no leader, how long to wait for one controller before also asking the next.
const HEAD_START: Duration = Duration::from_millis(300);

/// How long write requests wait for an election to finish, counted from the last contact with a leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(12);

/// Prefix of the path of a forwarded request.
pub(crate) const PREFIX: &str = "/v1/http";

/// The status that a node returns if it currently runs no controller. The sender can then try another node.
pub(crate) const NO_CONTROLLER: StatusCode = StatusCode::MISDIRECTED_REQUEST;

/// The header in which the forwarding node passes on the client's address.
pub(crate) const VISITOR: HeaderName = HeaderName::from_static("x-bramble-visitor");

/// Chooses a controller and forwards requests to it.
#[derive(Clone, Debug)]
pub(crate) struct Forwarder {
    /// The bramble's name, as configured on the SD cards.
    bramble: Arc<str>,
    client: Client,
    members: Members,
    /// The problem that prevents this node's controller from running.
    controller_warning: watch::Receiver<Option<Warning>>,
    /// The latest notice that this node's agent received from a leader.
    leader_notice: watch::Receiver<LeaderNotice>,
    /// The controller that responded most recently. It is preferred while there is no leader, because a session created
    /// without a leader is valid only on the controller that created it.
    last_responder: Arc<Mutex<Option<NodeId>>>,
}

impl Forwarder {
    pub(crate) fn new(
        bramble: &str,
        client: Client,
        members: Members,
        controller_warning: watch::Receiver<Option<Warning>>,
        leader_notice: watch::Receiver<LeaderNotice>,
    ) -> Self {
        Self {
            bramble: bramble.into(),
            client,
            members,
            controller_warning,
            leader_notice,
            last_responder: Arc::default(),
        }
    }

    /// Returns the controllers to try, excluding this node. The leader comes first. If there is no leader, the
    /// controller that responded most recently comes first.
    fn candidates(&self) -> Vec<Peer> {
        let me = self.client.id();
        let mut all = self.members.controllers();
        all.retain(|(id, _)| *id != me);
        if self.leader().is_none() {
            let last = *self.last_responder.lock();
            all.sort_by_key(|(id, _)| Some(*id) != last);
        }
        all.into_iter()
            .map(|(id, address)| Peer { id, address })
            .collect()
    }

    /// Returns the leader, if it is another node and was heard from recently.
    pub(crate) fn leader(&self) -> Option<Peer> {
        let leader = self
            .members
            .leader()
            .filter(|_| self.since_leader_contact() < SILENCE_THRESHOLD);
        let id = leader.filter(|leader| *leader != self.client.id())?;
        let address = self.members.address(id)?;
        Some(Peer { id, address })
    }

    /// Returns the leader once it has responded to a probe, waiting for an election if necessary. The leader may be
    /// this node.
    pub(crate) async fn confirmed_leader(&self) -> Option<Peer> {
        find_leader(
            &self.client,
            &self.members,
            ELECTION_TIMEOUT.checked_sub(self.since_leader_contact())?,
        )
        .await
    }

    /// Returns the time since this node's last contact with a leader.
    fn since_leader_contact(&self) -> Duration {
        self.leader_notice.borrow().last_contact.elapsed()
    }

    /// Forwards a request from `visitor` to `leader`. If `any` is set, falls back to the other controllers. Gives the
    /// request back in `Err` if it definitely was not processed.
    pub(crate) async fn send(
        &self,
        request: Request<DrainedBody>,
        visitor: IpAddr,
        leader: Option<Peer>,
        any: bool,
    ) -> Result<Response<Body>, Box<Request<RequestBody>>> {
        let (original, body) = request.into_parts();
        // Without a leader, serve the portal's static files locally. Otherwise, each file request would wait for every
        // offline controller.
        if self.leader().is_none()
            && let Some(file) = meanwhile::file(&original).await
        {
            return Ok(file);
        }
        let mut parts = original.clone();
        let path = parts.uri.path_and_query().map_or("/", PathAndQuery::as_str);
        match format!("{PREFIX}{path}").parse::<Uri>() {
            Ok(uri) => parts.uri = uri,
            Err(_) => {
                return Ok(message_response(
                    StatusCode::BAD_REQUEST,
                    &message!("http.invalid-url", "the URL is not valid"),
                ));
            }
        }
        // Nodes communicate over HTTP/2, which does not allow hop-by-hop headers.
        gateway::remove_hop_by_hop(&mut parts.headers);
        let visitor = visitor.to_string();
        let visitor = HeaderValue::try_from(visitor).expect("an address is a valid header value");
        parts.headers.insert(VISITOR, visitor);
        let upgrade = parts.extensions.remove::<OnUpgrade>();
        parts.extensions.clear();
        if let Some(upgrade) = upgrade.filter(|_| frames::is_requested(&original.headers)) {
            parts.headers.extend(frames::upgrade_headers());
            parts.extensions.insert(upgrade);
        }
        let source = RequestSource::new(body);
        // Read-only requests are safe to retry.
        let is_read_only = parts.method.is_safe() && matches!(source, RequestSource::Empty);
        let response = if is_read_only {
            self.send_read(&parts, leader, any).await
        } else {
            self.send_write(&parts, &source, leader, any).await
        };
        if let Some(response) = response {
            return Ok(response);
        }
        match source.reader() {
            Some(body) => Err(Box::new(Request::from_parts(original, body))),
            // The request cannot be retried, because the start of its body has already been consumed.
            None => Ok(self.respond_without_controller(original).await),
        }
    }

    /// Sends a read-only request to the leader. If `any` is set, falls back to whichever controller responds first.
    async fn send_read(&self, parts: &Parts, leader: Option<Peer>, any: bool) -> Option<Response<Body>> {
        if let Some(leader) = leader {
            tokio::select! {
                response = self.attempt(leader, parts, transport::Body::empty()) => if let Ok(Some(response)) = response {
                    return Some(response);
                },
                () = self.leader_lost(leader) => {}
            }
        }
        if !any {
            return None;
        }
        let mut others = self.candidates();
        others.retain(|peer| leader.is_none_or(|leader| leader.id != peer.id));
        let mut attempts = FuturesUnordered::new();
        for (index, peer) in (0..).zip(others) {
            attempts.push(async move {
                sleep(HEAD_START * index).await;
                self.attempt(peer, parts, transport::Body::empty()).await
            });
        }
        while let Some(response) = attempts.next().await {
            if let Ok(Some(response)) = response {
                return Some(response);
            }
        }
        None
    }

    /// Sends a request that may change state, and must therefore not be processed twice.
    async fn send_write(
        &self,
        parts: &Parts,
        source: &RequestSource,
        leader: Option<Peer>,
        any: bool,
    ) -> Option<Response<Body>> {
        let mut others = self.candidates();
        others.retain(|peer| any && Some(*peer) != leader);
        for peer in leader.into_iter().chain(others) {
            let body = source.reader()?;
            match self.attempt(peer, parts, body.into()).await {
                Ok(Some(response)) => {
                    source.settle();
                    return Some(response);
                }
                Ok(None) => {}
                // Try the next controller instead of failing. A follower can wait for a new leader on the client's
                // behalf.
                Err(error) if error.is_safe_to_retry() => {}
                Err(_) => {
                    return Some(message_response(
                        StatusCode::SERVICE_UNAVAILABLE,
                        &message!(
                            "http.forward-outcome-unknown",
                            "the controller stopped responding, so the change may or may not have been made; check before \
                             you try again"
                        ),
                    ));
                }
            }
        }
        None
    }

    /// Sends a request to `peer`. The response is `None` if no controller runs there.
    async fn attempt(
        &self,
        peer: Peer,
        parts: &Parts,
        body: transport::Body,
    ) -> Result<Option<Response<Body>>, ClientError> {
        let mut request = Request::new(body);
        *request.method_mut() = parts.method.clone();
        *request.uri_mut() = parts.uri.clone();
        *request.headers_mut() = parts.headers.clone();
        let response = match parts.extensions.get::<OnUpgrade>() {
            Some(visitor) => {
                let mut response = Box::pin(self.client.upgrade(peer, request)).await?;
                if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                    tokio::spawn(frames::splice(visitor.clone(), hyper::upgrade::on(&mut response)));
                }
                response
            }
            None => self.client.request(peer, request).await?,
        };
        if response.status() == NO_CONTROLLER {
            return Ok(None);
        }
        *self.last_responder.lock() = Some(peer.id);
        Ok(Some(response.map(Body::from)))
    }

    /// Returns whether this node's controller lacks a complete copy of the state, with no leader to send one.
    pub(crate) fn is_lost(&self) -> bool {
        self.controller_warning
            .borrow()
            .as_ref()
            .is_some_and(warnings::is_lost)
    }

    /// Responds with this node's own view of the bramble when no controller is available.
    pub(crate) async fn respond_without_controller(&self, request: Parts) -> Response<Body> {
        if let Some(file) = meanwhile::file(&request).await {
            return file;
        }
        let routes = self.members.gateway().routes();
        let mut probes = FuturesUnordered::new();
        for (id, address) in routes.nodes.iter().filter(|(id, _)| **id != self.client.id()) {
            let peer = Peer {
                id: *id,
                address: *address,
            };
            probes.push(async move { (peer, self.client.is_reachable(peer).await) });
        }
        let mut status = NoController {
            me: self.client.id(),
            reachable: [self.client.id()].into(),
            http_ports: [].into(),
            controller_warning: self.controller_warning.borrow().clone(),
            silence: self.since_leader_contact(),
            routes: &routes,
        };
        while let Some((peer, is_there)) = probes.next().await {
            if is_there {
                status.reachable.insert(peer.id);
                if status.controller_warning.is_some() {
                    let port = self.client.http_port(peer).await;
                    status.http_ports.extend(port.map(|port| (peer.id, port)));
                }
            }
        }
        meanwhile::respond(
            request,
            &self.bramble,
            Unavailable::Alone(status.page()),
            status.reason(),
        )
        .await
    }

    /// Completes shortly after `leader` is replaced or stops responding.
    async fn leader_lost(&self, leader: Peer) {
        while self.leader().is_some_and(|current| current.id == leader.id) {
            sleep(POLL_INTERVAL).await;
        }
        sleep(OLD_LEADER_GRACE).await;
    }
}
