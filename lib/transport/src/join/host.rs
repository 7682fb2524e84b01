//! Runs the host's side of the join protocol over a socket.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use api::{Message, NodeId, ToMessage, message, nodes::join::Announcement};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls_pki_types::CertificateDer;
use tokio::{
    io::AsyncWriteExt as _,
    net::TcpListener,
    sync::Semaphore,
    time::{Instant, sleep, timeout},
};
use tokio_rustls::{StartHandshake, server::TlsStream};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::debug;

use super::{
    JoinRequest, JoinSecret, Refusal,
    attempt::nonce,
    frame,
    limits::Limits,
    protocol::{Host, HostStep},
    tls,
};
use crate::{
    Identity, IdentityError, NodeKey,
    hello::{HANDSHAKE_TIMEOUT, HELLO_TIMEOUT, Hello},
    pending::Pending,
    read_ahead::ReadAhead,
};

/// The timeout for each message from a joiner. It need not allow for slow key stretching, which joiners do before they
/// connect.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for deciding on a join request. It allows for a leader election and one round of Raft.
const DECISION_TIMEOUT: Duration = Duration::from_secs(8);

/// The maximum number of open join sessions, excluding nodes that are waiting for a user to admit them.
const MAX_SESSIONS: usize = 64;

/// The maximum number of nodes waiting for a user to admit them. Each uses a connection and about 40 kB.
const MAX_WAITING: usize = 128;

/// How often to check whether a waiting node has been admitted or refused.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How often to send a keep-alive message to a waiting node.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The host's current state.
#[derive(Clone, Debug)]
pub struct HostInfo {
    /// The host's announcement.
    pub announcement: Announcement,
    /// The authority's certificate as DER, or `None` if the host is not in a bramble yet.
    pub authority: Option<CertificateDer<'static>>,
    /// The join key, if the host has one.
    pub secret: Option<Arc<JoinSecret>>,
}

/// The decision on a join request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The node is admitted.
    Admitted(Grant),
    /// A user has to admit the node. The decision is polled every second until it changes.
    Waiting {
        /// When the node should stop identifying itself.
        identify_until: Option<Instant>,
    },
    /// This host is not in a bramble yet.
    NotYet,
    /// This host is not a controller. Holds the controllers to try instead.
    Elsewhere(Vec<(NodeId, SocketAddr)>),
    /// The request is refused.
    Refused(Refusal),
}

/// The data that an admitted node receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The node's certificate, from [`JoinRequest::certify`].
    pub certificate: CertificateDer<'static>,
    /// The bramble's name.
    pub name: String,
    /// The nodes that run a controller, and their addresses.
    pub controllers: Vec<(NodeId, SocketAddr)>,
}

/// A rejected connection or join attempt, as shown in the activity list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The sender's address.
    pub from: SocketAddr,
    /// The sender's id, if it was verified.
    pub node: Option<NodeId>,
    /// Whether the sender has a certificate from this bramble but is not a member, according to this node.
    pub certified: bool,
    /// Why the attempt was rejected, worded to fit inside a longer sentence.
    pub reason: Message,
}

/// Decides on join requests. Implemented by controllers and by candidates (nodes that are not in a bramble yet).
pub trait Admission: Send + Sync + 'static {
    /// Returns this node's current state.
    fn host(&self) -> HostInfo;

    /// Decides whether to admit a node. Called every second while the result is [`Decision::Waiting`], so it must be
    /// cheap and idempotent. Anyone can send a request. The sender holds the join key only if `proved` is set, and even
    /// then it may be a removed node.
    fn decide<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Decision>;

    /// Records that a peer was refused, or disconnected before sending its proof. Also called for each attempt over the
    /// rate limit, so it must be cheap and must not block.
    fn on_refused(&self, attempt: &Attempt);

    /// Called when a waiting node disconnects or receives its decision.
    fn on_wait_ended(&self, node: NodeId);
}

/// The part of a listener that handles nodes outside the bramble. Cheap to clone.
#[derive(Clone)]
pub struct JoinHost(Arc<Inner>);

struct Inner {
    config: Arc<ServerConfig>,
    certificate: CertificateDer<'static>,
    admission: Arc<dyn Admission>,
    limits: Mutex<Limits>,
    started: Instant,
    sessions: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
}

impl std::fmt::Debug for JoinHost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinHost").finish_non_exhaustive()
    }
}

/// Counts an open session against its address's limit until dropped.
struct SessionSlot<'a> {
    host: &'a JoinHost,
    from: IpAddr,
}

impl Drop for SessionSlot<'_> {
    fn drop(&mut self) {
        self.host.with_limits(|limits, _| limits.end(self.from));
    }
}

impl JoinHost {
    /// Creates the join host for a node that is not in a bramble.
    ///
    /// # Errors
    /// [`IdentityError`] if the key cannot be used.
    pub fn for_candidate(key: &NodeKey, admission: Arc<dyn Admission>) -> Result<Self, IdentityError> {
        Ok(Self::new(
            tls::candidate_config(key)?,
            key.self_signed()?,
            admission,
        ))
    }

    /// Creates the join host for a member of a bramble, for use with [`serve_with`](crate::serve_with).
    ///
    /// # Errors
    /// [`IdentityError`] if the key cannot be used.
    pub fn for_member(identity: &Identity, admission: Arc<dyn Admission>) -> Result<Self, IdentityError> {
        let certificate = identity.certificate().clone();
        Ok(Self::new(tls::member_config(identity)?, certificate, admission))
    }

    fn new(
        config: Arc<ServerConfig>,
        certificate: CertificateDer<'static>,
        admission: Arc<dyn Admission>,
    ) -> Self {
        Self(Arc::new(Inner {
            config,
            certificate,
            admission,
            limits: Mutex::new(Limits::new(Duration::ZERO)),
            started: Instant::now(),
            sessions: Arc::new(Semaphore::new(MAX_SESSIONS)),
            waiting: Arc::new(Semaphore::new(MAX_WAITING)),
        }))
    }

    fn with_limits<T>(&self, action: impl FnOnce(&mut Limits, Duration) -> T) -> T {
        let now = self.0.started.elapsed();
        action(&mut self.0.limits.lock(), now)
    }

    /// Handles a connection that requested the join protocol. Checks the limits before the expensive TLS handshake.
    pub(crate) async fn handle_connection(&self, start: StartHandshake<ReadAhead>, from: SocketAddr) {
        if !self.with_limits(|limits, now| limits.try_start(from.ip(), now)) {
            self.reject_unverified(
                from,
                message!("joining.too-many-attempts", "it made too many join attempts"),
            );
            return;
        }
        let _slot = SessionSlot {
            host: self,
            from: from.ip(),
        };
        let Ok(permit) = Arc::clone(&self.0.sessions).try_acquire_owned() else {
            debug!(%from, "too many concurrent join attempts");
            return;
        };
        let handshake = start.into_stream(Arc::clone(&self.0.config));
        let Ok(Ok(mut stream)) = timeout(HANDSHAKE_TIMEOUT, handshake).await else {
            debug!(%from, "the TLS handshake with a joining node failed");
            return;
        };
        let (node, host) = match self.open(&stream, from) {
            Ok(opened) => opened,
            Err(error) => {
                debug!(%from, error, "failed to respond to a joining node");
                return;
            }
        };
        if let Some(request) = self.receive_request(host, node, &mut stream, from).await {
            self.respond(&request, &mut stream, permit).await;
        }
        // Closes the connection properly, so that the last message does not look truncated.
        _ = timeout(MESSAGE_TIMEOUT, stream.shutdown()).await;
    }

    fn open(
        &self,
        stream: &TlsStream<ReadAhead>,
        from: SocketAddr,
    ) -> Result<(NodeId, Host), crate::BoxError> {
        let connection = stream.get_ref().1;
        let (node, certificate) = tls::peer_identity(connection)?;
        let channel = tls::channel(connection, &self.0.certificate, &certificate)?;
        Ok((
            node,
            Host::new(self.0.admission.host(), channel, node, from, nonce()?),
        ))
    }

    /// Runs the protocol until the joiner has sent its request.
    async fn receive_request(
        &self,
        mut host: Host,
        node: NodeId,
        stream: &mut TlsStream<ReadAhead>,
        from: SocketAddr,
    ) -> Option<Box<JoinRequest>> {
        let mut max_bytes = frame::MAX_HELLO_BYTES;
        loop {
            let message = match timeout(MESSAGE_TIMEOUT, frame::read(stream, max_bytes)).await {
                Ok(Ok(message)) => message,
                failure => {
                    // A joiner that disconnects after the greeting either has a different join key, or is an attacker
                    // collecting the host's proofs of the key.
                    if max_bytes == frame::MAX_MESSAGE_BYTES {
                        let reason = match failure {
                            Ok(_) => {
                                message!(
                                    "joining.disconnected-early",
                                    "it disconnected before identifying itself, so it may have a different join key"
                                )
                            }
                            Err(_) => message!(
                                "joining.stopped-responding",
                                "it stopped responding before identifying itself"
                            ),
                        };
                        self.record_refusal(from, node, reason);
                    }
                    return None;
                }
            };
            match host.handle(&message) {
                HostStep::Send(response) => {
                    max_bytes = frame::MAX_MESSAGE_BYTES;
                    frame::write(stream, &response).await.ok()?;
                }
                HostStep::SendAndEnd(response) => {
                    frame::write(stream, &response).await.ok()?;
                    return None;
                }
                HostStep::End => return None,
                HostStep::Decide(request) => return Some(request),
                HostStep::Refuse(refusal) => {
                    self.record_refusal(from, node, refusal.message());
                    let response = Host::encode_decision(&Decision::Refused(refusal));
                    frame::write(stream, &response).await.ok()?;
                    return None;
                }
            }
        }
    }

    /// Rejects a peer that has not proved its identity.
    pub(crate) fn reject_unverified(&self, from: SocketAddr, reason: Message) {
        debug!(%from, why = %reason, "refused an attempt to join");
        self.0.admission.on_refused(&Attempt {
            from,
            node: None,
            certified: false,
            reason,
        });
    }

    /// Rejects a peer that has a certificate from this bramble but is not a member.
    pub(crate) fn reject_non_member(&self, from: SocketAddr, node: NodeId) {
        debug!(%from, %node, "the node has a certificate but is not a member");
        self.0.admission.on_refused(&Attempt {
            from,
            node: Some(node),
            certified: true,
            reason: Refusal::Removed.message(),
        });
    }

    fn record_refusal(&self, from: SocketAddr, node: NodeId, reason: Message) {
        self.0.admission.on_refused(&Attempt {
            from,
            node: Some(node),
            certified: false,
            reason,
        });
    }

    async fn decide(&self, request: &JoinRequest) -> Decision {
        let decision = timeout(DECISION_TIMEOUT, self.0.admission.decide(request)).await;
        decision.unwrap_or(Decision::Refused(Refusal::Busy))
    }

    /// Responds to a request, waiting indefinitely if a user has to decide.
    async fn respond(
        &self,
        request: &JoinRequest,
        stream: &mut TlsStream<ReadAhead>,
        permit: tokio::sync::OwnedSemaphorePermit,
    ) {
        let mut decision = self.decide(request).await;
        if let Decision::Waiting { identify_until } = decision {
            match Arc::clone(&self.0.waiting).try_acquire_owned() {
                Ok(_waiting) => {
                    drop(permit);
                    decision = self.wait(request, stream, identify_until).await;
                    self.0.admission.on_wait_ended(request.node);
                }
                Err(_) => decision = Decision::Refused(Refusal::Busy),
            }
        }
        if let Decision::Refused(refusal) = &decision
            && *refusal != Refusal::Busy
        {
            self.record_refusal(request.from, request.node, refusal.message());
        }
        _ = timeout(
            MESSAGE_TIMEOUT,
            frame::write(stream, &Host::encode_decision(&decision)),
        )
        .await;
    }

    /// Keeps the connection open until there is a decision, or the joiner disconnects.
    async fn wait(
        &self,
        request: &JoinRequest,
        stream: &mut TlsStream<ReadAhead>,
        mut identify_until: Option<Instant>,
    ) -> Decision {
        let (mut last_sent, mut sent_identify_until) = (None::<Instant>, None);
        loop {
            let mut messages = Vec::new();
            if last_sent.is_none_or(|last_sent| last_sent.elapsed() >= KEEP_ALIVE_INTERVAL) {
                messages.push(Host::encode_decision(&Decision::Waiting { identify_until }));
            }
            if identify_until != sent_identify_until {
                messages.push(Host::encode_identify(
                    identify_until.map_or(Duration::ZERO, |until| {
                        until.saturating_duration_since(Instant::now())
                    }),
                ));
                sent_identify_until = identify_until;
            }
            for message in messages {
                let result = timeout(MESSAGE_TIMEOUT, frame::write(stream, &message)).await;
                if !matches!(result, Ok(Ok(()))) {
                    return Decision::Refused(Refusal::Busy);
                }
                last_sent = Some(Instant::now());
            }
            tokio::select! {
                () = sleep(POLL_INTERVAL) => {}
                // A waiting joiner has nothing to send, so any message or EOF ends the session.
                _ = frame::read(stream, frame::MAX_HELLO_BYTES) => return Decision::Refused(Refusal::Busy),
            }
            match self.decide(request).await {
                Decision::Waiting {
                    identify_until: until,
                } => identify_until = until,
                // Keep waiting nodes connected during an election.
                Decision::Refused(Refusal::Busy) => {}
                decision => return decision,
            }
        }
    }
}

/// Serves join requests on `listener` while this node is not in a bramble. Returns the listener after `shutdown`, so
/// that no other program can take the port before the node uses it as a member.
pub async fn serve_candidate(
    listener: TcpListener,
    host: JoinHost,
    shutdown: CancellationToken,
) -> TcpListener {
    let (sessions, pending) = (TaskTracker::new(), Pending::new());
    loop {
        let accepted = async {
            let permit = pending.acquire().await;
            (listener.accept().await, permit)
        };
        let (accepted, permit) = tokio::select! {
            accepted = accepted => accepted,
            () = shutdown.cancelled() => break,
        };
        let Ok((socket, from)) = accepted else {
            // The process has probably run out of file descriptors, so wait for a session to end.
            sleep(Duration::from_millis(50)).await;
            continue;
        };
        let Some(slot) = pending.register(permit, from.ip()) else {
            continue;
        };
        let (host, shutdown) = (host.clone(), shutdown.clone());
        sessions.spawn(async move {
            let session = async {
                if let Ok(Ok(Hello::Join(start))) = timeout(HELLO_TIMEOUT, Hello::read(socket)).await {
                    drop(slot);
                    host.handle_connection(start, from).await;
                }
            };
            tokio::select! {
                () = session => {}
                () = shutdown.cancelled() => {}
            }
        });
    }
    sessions.close();
    sessions.wait().await;
    listener
}
