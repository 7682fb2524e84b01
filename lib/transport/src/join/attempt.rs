//! Runs the joiner's side of the join protocol over a socket.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use api::{
    Message, NodeId, ToMessage,
    encoding::versioned::DecodeError,
    message,
    nodes::join::{Announcement, BrambleId, Role, Sighting, Standing},
    updates::Version,
};
use rustls_pki_types::CertificateDer;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    Fingerprint, Introduction, JoinSecret, Refusal, frame,
    proof::Bytes32,
    protocol::{self, HostResponse, Joiner, VerifiedHost},
    tls,
};
use crate::{IdentityError, NodeKey, reach, verify::server_name};

/// The timeout for connecting to a host, including the TLS handshake. It allows for a host that is busy with a hundred
/// other joiners.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout for each message from the host.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(15);

/// While a joiner waits for admission, it considers the connection dead after this much silence (three missed
/// keep-alive messages).
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a join request failed.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum JoinError {
    /// This node's own key cannot be used.
    OwnKey(#[source] IdentityError),
    /// The system provides no random numbers.
    NoRandomness,
    /// The host cannot be reached.
    Unreachable(SocketAddr, #[source] io::Error),
    /// The host does not support TLS, is not the expected node, or rejected this node.
    Tls(SocketAddr, #[source] io::Error),
    /// The connection was lost.
    ConnectionLost(SocketAddr, #[source] io::Error),
    /// The host did not respond in time.
    TimedOut(SocketAddr),
    /// The host sent a refusal instead of a greeting.
    Refused(#[source] Refusal),
    /// The host does not hold a join key.
    HostHasNoKey,
    /// The host's proof of the join key is invalid. Either the host has a different key, or there is a man in the
    /// middle.
    WrongKey,
    /// The host's certificate is not from the bramble that it announced, or the host issued a certificate for a
    /// different node.
    InvalidCertificate,
    /// The host sent an unreadable message.
    InvalidMessage(#[source] DecodeError),
    /// The host sent a message that is not valid at this point.
    UnexpectedMessage,
}

impl ToMessage for JoinError {
    fn message(&self) -> Message {
        match self {
            Self::OwnKey(_) => message!("joining.own-key", "failed to prepare this node's key for joining"),
            Self::NoRandomness => message!(
                "joining.no-randomness",
                "the system's random number generator is unavailable"
            ),
            Self::Unreachable(address, _) => {
                message!("joining.host-unreachable", "failed to reach {address}", address)
            }
            Self::Tls(address, _) => message!(
                "joining.handshake-failed",
                "the TLS handshake with {address} failed",
                address
            ),
            Self::ConnectionLost(address, _) => message!(
                "joining.connection-lost",
                "the connection to {address} was lost",
                address
            ),
            Self::TimedOut(address) => message!(
                "joining.host-timed-out",
                "{address} took too long to respond",
                address
            ),
            Self::Refused(_) => message!(
                "joining.connection-refused",
                "the other node refused the connection"
            ),
            Self::HostHasNoKey => message!(
                "joining.host-has-no-key",
                "the other node has no join key, and this node only joins a bramble with the same key"
            ),
            Self::WrongKey => message!(
                "joining.host-has-other-key",
                "the other node has a different join key: compare `join_key` in bramble.toml on both cards"
            ),
            Self::InvalidCertificate => message!(
                "joining.host-not-member",
                "the other node does not belong to the bramble that it claims to be part of"
            ),
            Self::InvalidMessage(_) => message!(
                "joining.invalid-message",
                "the other node sent an invalid message"
            ),
            Self::UnexpectedMessage => message!(
                "joining.protocol-violation",
                "the other node violated the join protocol"
            ),
        }
    }
}

impl JoinError {
    /// Returns whether the host failed verification, as opposed to being unreachable or busy.
    pub fn is_untrusted_host(&self) -> bool {
        matches!(
            self,
            Self::WrongKey | Self::InvalidCertificate | Self::InvalidMessage(_) | Self::UnexpectedMessage
        )
    }
}

/// The parameters of a join request.
#[derive(Clone, Debug)]
pub struct JoinAttempt<'a> {
    /// This node's key.
    pub key: &'a NodeKey,
    /// The address of the host's node-to-node port.
    pub to: SocketAddr,
    /// The expected host, if known. The handshake fails with any other node.
    pub expected_host: Option<NodeId>,
    /// The join key. If set, nothing is revealed to a host that cannot prove that it has the same key.
    pub secret: Option<Arc<JoinSecret>>,
    /// This node's description of itself.
    pub introduction: &'a Introduction,
    /// Whether this node votes for the host as the founder of a new bramble. Applies only if the host is not in a
    /// bramble yet.
    pub vote: bool,
}

/// The host's response to a join request.
#[derive(Debug)]
pub enum JoinOutcome {
    /// This node was admitted.
    Admitted(Box<Admitted>),
    /// A user has to admit this node.
    Waiting(Box<PendingJoin>),
    /// The host is not in a bramble yet. Holds the host's announcement.
    NotYet(Announcement),
    /// The host is not a controller. Holds the controllers to try instead.
    Elsewhere(Vec<(NodeId, SocketAddr)>),
    /// The host refused the request.
    Refused(Refusal),
}

/// The data that an admitted node receives. Together with the node's key, it forms an [`Identity`](crate::Identity).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// The bramble's id.
    pub bramble: BrambleId,
    /// The bramble's name.
    pub name: String,
    /// The node's certificate as DER, already checked against the node's key and the authority.
    pub certificate: CertificateDer<'static>,
    /// The certificate of the bramble's authority, DER.
    pub authority: CertificateDer<'static>,
    /// The nodes that run a controller, and their addresses.
    pub controllers: Vec<(NodeId, SocketAddr)>,
}

/// The open connection of a node that is waiting for a user to admit it. Dropping it removes the node from the
/// bramble's waiting list.
#[derive(Debug)]
pub struct PendingJoin {
    connection: JoinConnection,
    host: VerifiedHost,
    bramble: BrambleId,
}

impl PendingJoin {
    /// The fingerprint that this node and the portal show.
    pub fn fingerprint(&self) -> Fingerprint {
        self.host.fingerprint
    }

    /// Returns the bramble that this node is waiting to join.
    pub fn bramble(&self) -> BrambleId {
        self.bramble
    }

    /// Waits for the decision, possibly for hours. Never returns [`JoinOutcome::Waiting`]. Calls `identify` with the
    /// remaining duration whenever a user asks this node to identify itself.
    ///
    /// # Errors
    /// [`JoinError::ConnectionLost`] or [`JoinError::TimedOut`] if the host is gone. The caller should retry with any
    /// host.
    pub async fn wait_for_decision(
        mut self,
        mut identify: impl FnMut(Duration),
    ) -> Result<JoinOutcome, JoinError> {
        loop {
            let message = self.connection.receive(KEEP_ALIVE_TIMEOUT).await?;
            match self.connection.joiner.parse_response(&self.host, &message)? {
                HostResponse::Waiting | HostResponse::Unknown => {}
                HostResponse::Identify(duration) => identify(duration),
                response => return self.connection.into_outcome(self.host, response),
            }
        }
    }
}

/// Sends a join request and returns the host's response. A leader that is too old is not asked.
///
/// # Errors
/// [`JoinError`]; see [`JoinError::is_untrusted_host`].
pub async fn request_join(attempt: JoinAttempt<'_>) -> Result<JoinOutcome, JoinError> {
    let certificate_request = attempt.key.request().map_err(JoinError::OwnKey)?;
    let (mut connection, host) =
        JoinConnection::greet(attempt.key, attempt.to, attempt.expected_host, attempt.secret).await?;
    // Other members only name their leader, which may be newer.
    let leads = matches!(
        host.announcement.standing,
        Standing::Member {
            role: Role::Leader(_),
            ..
        }
    );
    if leads && Version::parse_or_zero(&host.announcement.version).is_too_old() {
        if let Some(message) = connection.joiner.closing_message(&host) {
            connection.send(&message).await?;
        }
        return Ok(JoinOutcome::Refused(Refusal::HostTooOld));
    }
    let request = connection
        .joiner
        .request(&host, attempt.introduction, attempt.vote, certificate_request);
    connection.send(&request).await?;
    let message = connection.receive(MESSAGE_TIMEOUT).await?;
    let response = connection.joiner.parse_response(&host, &message)?;
    connection.into_outcome(host, response)
}

/// Verifies that the node at `to` holds the join key, and returns that node's announcement. Reveals no details of the
/// local node. A bramble uses this to verify another bramble before merging into it.
///
/// # Errors
/// [`JoinError`]; see [`JoinError::is_untrusted_host`].
pub async fn verify_host(
    key: &NodeKey,
    to: SocketAddr,
    expected_host: Option<NodeId>,
    secret: Arc<JoinSecret>,
) -> Result<Announcement, JoinError> {
    let (mut connection, host) = JoinConnection::greet(key, to, expected_host, Some(secret)).await?;
    if let Some(message) = connection.joiner.closing_message(&host) {
        connection.send(&message).await?;
    }
    Ok(host.announcement)
}

/// Fetches the announcement of the node at `to`, for networks that mDNS does not reach. Only the node's id is verified.
///
/// # Errors
/// [`JoinError`].
pub async fn fetch_announcement(key: &NodeKey, to: SocketAddr) -> Result<Sighting, JoinError> {
    let mut connection = JoinConnection::open(key, to, None, None).await?;
    connection.send(&protocol::announcement_request()).await?;
    let message = connection.receive(MESSAGE_TIMEOUT).await?;
    Ok(Sighting {
        announcement: protocol::parse_announcement(&message, connection.host)?,
        addresses: vec![to],
    })
}

/// An open connection in the join protocol.
#[derive(Debug)]
struct JoinConnection {
    stream: TlsStream<TcpStream>,
    to: SocketAddr,
    /// The node at the other end.
    host: NodeId,
    joiner: Joiner,
}

impl JoinConnection {
    async fn open(
        key: &NodeKey,
        to: SocketAddr,
        expected_host: Option<NodeId>,
        secret: Option<Arc<JoinSecret>>,
    ) -> Result<Self, JoinError> {
        let config = tls::joiner_config(key, expected_host).map_err(JoinError::OwnKey)?;
        let connect = async {
            let unreachable = |source| JoinError::Unreachable(to, source);
            let socket = reach::connect(to).await.map_err(unreachable)?;
            socket.set_nodelay(true).map_err(unreachable)?;
            // The verifier checks the node id and ignores this name.
            let name = server_name(expected_host.unwrap_or(key.id()));
            let stream = TlsConnector::from(config).connect(name, socket).await;
            stream.map_err(|source| JoinError::Tls(to, source))
        };
        let stream = timeout(CONNECT_TIMEOUT, connect)
            .await
            .map_err(|_| JoinError::TimedOut(to))??;
        let tls_error = |error: rustls::Error| JoinError::Tls(to, io::Error::other(error));
        let connection = stream.get_ref().1;
        let (host, certificate) = tls::peer_identity(connection).map_err(tls_error)?;
        let own_certificate = key.self_signed().map_err(JoinError::OwnKey)?;
        let channel = tls::channel(connection, &certificate, &own_certificate).map_err(tls_error)?;
        let joiner = Joiner::new(key.id(), channel, certificate, secret, nonce()?);
        Ok(Self {
            stream,
            to,
            host,
            joiner,
        })
    }

    async fn greet(
        key: &NodeKey,
        to: SocketAddr,
        expected_host: Option<NodeId>,
        secret: Option<Arc<JoinSecret>>,
    ) -> Result<(Self, VerifiedHost), JoinError> {
        let mut connection = Self::open(key, to, expected_host, secret).await?;
        let hello = connection.joiner.hello().to_vec();
        connection.send(&hello).await?;
        let message = connection.receive(MESSAGE_TIMEOUT).await?;
        let host = connection.joiner.verify_greeting(&message)?;
        Ok((connection, host))
    }

    async fn send(&mut self, message: &[u8]) -> Result<(), JoinError> {
        let result = frame::write(&mut self.stream, message).await;
        result.map_err(|source| JoinError::ConnectionLost(self.to, source))
    }

    async fn receive(&mut self, limit: Duration) -> Result<Vec<u8>, JoinError> {
        match timeout(limit, frame::read(&mut self.stream, frame::MAX_MESSAGE_BYTES)).await {
            Ok(result) => result.map_err(|source| JoinError::ConnectionLost(self.to, source)),
            Err(_) => Err(JoinError::TimedOut(self.to)),
        }
    }

    fn into_outcome(self, host: VerifiedHost, response: HostResponse) -> Result<JoinOutcome, JoinError> {
        Ok(match response {
            HostResponse::Admitted(admitted) => JoinOutcome::Admitted(admitted),
            HostResponse::Waiting => {
                let authority = host.authority.as_ref().ok_or(JoinError::UnexpectedMessage)?;
                JoinOutcome::Waiting(Box::new(PendingJoin {
                    bramble: BrambleId::from_authority(authority),
                    connection: self,
                    host,
                }))
            }
            HostResponse::Identify(_) => return Err(JoinError::UnexpectedMessage),
            HostResponse::NotYet => JoinOutcome::NotYet(host.announcement),
            HostResponse::Elsewhere(controllers) => JoinOutcome::Elsewhere(controllers),
            HostResponse::Refused(refusal) => JoinOutcome::Refused(refusal),
            HostResponse::Unknown => JoinOutcome::Refused(Refusal::Unknown),
        })
    }
}

/// Returns a cryptographically random nonce.
pub(super) fn nonce() -> Result<Bytes32, JoinError> {
    let mut nonce = [0; 32];
    getrandom::fill(&mut nonce).map_err(|_| JoinError::NoRandomness)?;
    Ok(nonce)
}
