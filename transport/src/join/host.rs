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
    pending::Pending,
    read_ahead::ReadAhead,
    server::{HANDSHAKE_LIMIT, HELLO_LIMIT, Hello},
};

/// The timeout for each message from a joiner. Joiners stretch their key before connecting, so that needs no extra
/// time.
const MESSAGE_LIMIT: Duration = Duration::from_secs(5);

/// The timeout for a decision. It allows for a leader election and one round of Raft.
const DECIDE_LIMIT: Duration = Duration::from_secs(8);

/// The maximum number of open join sessions, excluding nodes that are waiting for a user.
const CONVERSATIONS: usize = 64;

/// The maximum number of nodes waiting for a user. Each uses a connection and about 40 kB.
const WAITING: usize = 128;

/// How often to check for a decision on a waiting node.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// How often to send a keep-alive message to a waiting node.
const SIGN_OF_LIFE: Duration = Duration::from_secs(10);

/// The host's current state.
#[derive(Clone, Debug)]
pub struct HostSelf {
    /// The host's announcement.
    pub announcement: Announcement,
    /// The authority's certificate as DER, or `None` for a candidate.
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
    /// This host has not joined a bramble either.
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

/// A rejected attempt, for the activity list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The sender's address.
    pub from: SocketAddr,
    /// The sender's id, if it was verified.
    pub node: Option<NodeId>,
    /// Whether the sender has a certificate from this bramble but is not a member, according to this node.
    pub certified: bool,
    /// The reason, as a clause.
    pub why: Message,
}

/// Decides on join requests. Both controllers and candidates implement it.
pub trait Admission: Send + Sync + 'static {
    /// Returns this node's current state.
    fn host(&self) -> HostSelf;

    /// Decides whether to admit a node. Called every second while the result is [`Decision::Waiting`], so it must be
    /// cheap and idempotent. Anyone can send a request. The sender holds the join key only if `proved` is set, and even
    /// then it may be a removed node.
    fn decide<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Decision>;

    /// Records an attempt that was refused, or that disconnected before sending its proof. Calls are bounded by the
    /// session limits. Must not block.
    fn refused(&self, attempt: &Attempt);

    /// Called when a waiting node disconnects or receives its decision.
    fn waits_no_longer(&self, node: NodeId);
}

/// The part of a listener that handles nodes outside the bramble. Cheap to clone.
#[derive(Clone)]
pub struct JoinHost(Arc<Inner>);

struct Inner {
    config: Arc<ServerConfig>,
    certificate: CertificateDer<'static>,
    admission: Arc<dyn Admission>,
    limits: Mutex<Limits>,
    began: Instant,
    conversations: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
}

impl std::fmt::Debug for JoinHost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinHost").finish_non_exhaustive()
    }
}

/// Counts an open session against its address's limit until dropped.
struct ConversationSlot<'a> {
    host: &'a JoinHost,
    from: IpAddr,
}

impl Drop for ConversationSlot<'_> {
    fn drop(&mut self) {
        self.host.limits(|limits, _| limits.end(self.from));
    }
}

impl JoinHost {
    /// Creates the join host for a node that is not in a bramble.
    ///
    /// # Errors
    /// [`IdentityError`] if the key cannot be used.
    pub fn of_candidate(key: &NodeKey, admission: Arc<dyn Admission>) -> Result<Self, IdentityError> {
        Ok(Self::new(tls::candidate(key)?, key.self_signed()?, admission))
    }

    /// Creates the join host for a member of a bramble, for use with [`serve_with`](crate::serve_with).
    ///
    /// # Errors
    /// [`IdentityError`] if the key cannot be used.
    pub fn of_member(identity: &Identity, admission: Arc<dyn Admission>) -> Result<Self, IdentityError> {
        let certificate = identity.certificate().clone();
        Ok(Self::new(tls::member(identity)?, certificate, admission))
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
            began: Instant::now(),
            conversations: Arc::new(Semaphore::new(CONVERSATIONS)),
            waiting: Arc::new(Semaphore::new(WAITING)),
        }))
    }

    fn limits<T>(&self, with: impl FnOnce(&mut Limits, Duration) -> T) -> T {
        let now = self.0.began.elapsed();
        with(&mut self.0.limits.lock(), now)
    }

    /// Handles a connection that requested the join protocol. Checks the limits before the expensive TLS handshake.
    pub(crate) async fn converse(&self, begun: StartHandshake<ReadAhead>, from: SocketAddr) {
        if !self.limits(|limits, now| limits.begin(from.ip(), now)) {
            self.turn_away(
                from,
                message!("joining.too-many-attempts", "it made too many join attempts"),
            );
            return;
        }
        let _place = ConversationSlot {
            host: self,
            from: from.ip(),
        };
        let Ok(conversation) = Arc::clone(&self.0.conversations).try_acquire_owned() else {
            debug!(%from, "too many concurrent join attempts");
            return;
        };
        let handshake = begun.into_stream(Arc::clone(&self.0.config));
        let Ok(Ok(mut stream)) = timeout(HANDSHAKE_LIMIT, handshake).await else {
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
        if let Some(request) = self.hear(host, node, &mut stream, from).await {
            self.settle(&request, &mut stream, conversation).await;
        }
        // Closes the connection properly, so that the last message does not look truncated.
        _ = timeout(MESSAGE_LIMIT, stream.shutdown()).await;
    }

    fn open(
        &self,
        stream: &TlsStream<ReadAhead>,
        from: SocketAddr,
    ) -> Result<(NodeId, Host), crate::BoxError> {
        let connection = stream.get_ref().1;
        let (node, certificate) = tls::other_end(connection)?;
        let channel = tls::channel(connection, &self.0.certificate, &certificate)?;
        Ok((
            node,
            Host::new(self.0.admission.host(), channel, node, from, nonce()?),
        ))
    }

    /// Runs the protocol until the joiner has sent its request.
    async fn hear(
        &self,
        mut host: Host,
        node: NodeId,
        stream: &mut TlsStream<ReadAhead>,
        from: SocketAddr,
    ) -> Option<Box<JoinRequest>> {
        let mut longest = frame::SHORT;
        loop {
            let message = match timeout(MESSAGE_LIMIT, frame::read(stream, longest)).await {
                Ok(Ok(message)) => message,
                went => {
                    // A joiner that disconnects after the greeting either has a different join key or is collecting
                    // proofs.
                    if longest == frame::LONG {
                        let why = match went {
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
                        self.refuse(from, node, why);
                    }
                    return None;
                }
            };
            match host.heard(&message) {
                HostStep::Say(answer) => {
                    longest = frame::LONG;
                    frame::write(stream, &answer).await.ok()?;
                }
                HostStep::SayAndEnd(answer) => {
                    frame::write(stream, &answer).await.ok()?;
                    return None;
                }
                HostStep::End => return None,
                HostStep::Decide(request) => return Some(request),
                HostStep::Refuse(refusal) => {
                    self.refuse(from, node, refusal.message());
                    let no = Host::say(&Decision::Refused(refusal));
                    frame::write(stream, &no).await.ok()?;
                    return None;
                }
            }
        }
    }

    /// Rejects a peer that has not proved its identity.
    pub(crate) fn turn_away(&self, from: SocketAddr, why: Message) {
        debug!(%from, %why, "refused an attempt to join");
        self.0.admission.refused(&Attempt {
            from,
            node: None,
            certified: false,
            why,
        });
    }

    /// Rejects a peer that has a certificate from this bramble but is not a member.
    pub(crate) fn turn_away_node(&self, from: SocketAddr, node: NodeId) {
        debug!(%from, %node, "the node has a certificate but is not a member");
        self.0.admission.refused(&Attempt {
            from,
            node: Some(node),
            certified: true,
            why: Refusal::Removed.message(),
        });
    }

    fn refuse(&self, from: SocketAddr, node: NodeId, why: Message) {
        self.0.admission.refused(&Attempt {
            from,
            node: Some(node),
            certified: false,
            why,
        });
    }

    async fn decide(&self, request: &JoinRequest) -> Decision {
        let decision = timeout(DECIDE_LIMIT, self.0.admission.decide(request)).await;
        decision.unwrap_or(Decision::Refused(Refusal::Busy))
    }

    /// Responds to a request, waiting indefinitely if a user has to decide.
    async fn settle(
        &self,
        request: &JoinRequest,
        stream: &mut TlsStream<ReadAhead>,
        conversation: tokio::sync::OwnedSemaphorePermit,
    ) {
        let mut decision = self.decide(request).await;
        if let Decision::Waiting { identify_until } = decision {
            match Arc::clone(&self.0.waiting).try_acquire_owned() {
                Ok(_waiting) => {
                    drop(conversation);
                    decision = self.wait(request, stream, identify_until).await;
                    self.0.admission.waits_no_longer(request.node);
                }
                Err(_) => decision = Decision::Refused(Refusal::Busy),
            }
        }
        if let Decision::Refused(refusal) = &decision
            && *refusal != Refusal::Busy
        {
            self.refuse(request.from, request.node, refusal.message());
        }
        _ = timeout(MESSAGE_LIMIT, frame::write(stream, &Host::say(&decision))).await;
    }

    /// Keeps the connection open until there is a decision, or the joiner disconnects.
    async fn wait(
        &self,
        request: &JoinRequest,
        stream: &mut TlsStream<ReadAhead>,
        mut identify_until: Option<Instant>,
    ) -> Decision {
        let (mut spoken, mut identifies_until) = (None::<Instant>, None);
        loop {
            let mut say = Vec::new();
            if spoken.is_none_or(|spoken| spoken.elapsed() >= SIGN_OF_LIFE) {
                say.push(Host::say(&Decision::Waiting { identify_until }));
            }
            if identify_until != identifies_until {
                say.push(Host::identify(identify_until.map_or(Duration::ZERO, |until| {
                    until.saturating_duration_since(Instant::now())
                })));
                identifies_until = identify_until;
            }
            for message in say {
                let said = timeout(MESSAGE_LIMIT, frame::write(stream, &message)).await;
                if !matches!(said, Ok(Ok(()))) {
                    return Decision::Refused(Refusal::Busy);
                }
                spoken = Some(Instant::now());
            }
            tokio::select! {
                () = sleep(ASK_AGAIN) => {}
                // A waiting joiner has nothing to send, so any message or EOF ends the session.
                _ = frame::read(stream, frame::SHORT) => return Decision::Refused(Refusal::Busy),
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
    let (conversations, pending) = (TaskTracker::new(), Pending::new());
    loop {
        let accepted = async {
            let room = pending.room().await;
            (listener.accept().await, room)
        };
        let (accepted, room) = tokio::select! {
            accepted = accepted => accepted,
            () = shutdown.cancelled() => break,
        };
        let Ok((socket, from)) = accepted else {
            // The process has probably run out of file descriptors, so wait for a session to end.
            sleep(Duration::from_millis(50)).await;
            continue;
        };
        let Some(place) = pending.place(room, from.ip()) else {
            continue;
        };
        let (host, shutdown) = (host.clone(), shutdown.clone());
        conversations.spawn(async move {
            let converse = async {
                if let Ok(Ok(Hello::Join(begun))) = timeout(HELLO_LIMIT, Hello::of(socket)).await {
                    drop(place);
                    host.converse(begun, from).await;
                }
            };
            tokio::select! {
                () = converse => {}
                () = shutdown.cancelled() => {}
            }
        });
    }
    conversations.close();
    conversations.wait().await;
    listener
}
